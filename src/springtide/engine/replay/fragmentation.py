"""Fragmentation: the free device memory that typical pods cannot use.

A shape is a pod's requests and constraints. For one shape, free memory is unusable on infeasible
nodes, and on the rejected devices of feasible ones. A family's result is the mean over the shapes
that request it, weighted by pod count.

This adapts the measure of Weng et al. (USENIX ATC 2023) to device memory and all filters. Pods
without devices are excluded, because they add the same amount under every policy.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Final

import msgspec
import numpy as np

from springtide.engine.devices.family import ACCEPTED
from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.placement.tables import ClassTables
from springtide.model.columns import Int64
from springtide.model.device_columns import DeviceColumns
from springtide.model.pod import Pod

TYPICAL_PERCENT: Final = 95
SHAPES_MAX: Final = 256

_Key = tuple[object, ...]


class WeightedShape(msgspec.Struct, frozen=True, kw_only=True):
    """A representative pod and the number of pods with its shape."""

    pod: Pod
    count: int


class FamilyFragmentation(msgspec.Struct, frozen=True, kw_only=True):
    """A family's free memory on usable devices, and the mean unusable part of it."""

    family: str
    free_mib: int
    unusable_mib: float


def typical_shapes(pods: Iterable[Pod], classifier: PodClassifier) -> tuple[WeightedShape, ...]:
    """Return the most frequent shapes, covering 95% of device pods, up to `SHAPES_MAX`."""
    counts: Counter[_Key] = Counter()
    first: dict[_Key, Pod] = {}
    for pod in pods:
        pod_class = classifier.classify(pod)
        if pod_class.device_requests and pod_class.rejection is None:
            key = _key(pod_class)
            counts[key] += 1
            first.setdefault(key, pod)
    target = counts.total() * TYPICAL_PERCENT / 100
    shapes: list[WeightedShape] = []
    for key, count in counts.most_common(SHAPES_MAX):
        if sum(shape.count for shape in shapes) >= target:
            break
        shapes.append(WeightedShape(pod=first[key], count=count))
    return tuple(shapes)


def measure_fragmentation(
    typical: Sequence[WeightedShape], classifier: PodClassifier, tables: ClassTables
) -> tuple[FamilyFragmentation, ...]:
    """Return the fragmentation of each requested family, sorted by name."""
    ledger = tables.ledger
    weighted = [(classifier.classify(shape.pod), shape.count) for shape in typical]
    results = []
    for family, columns in sorted(ledger.devices.items()):
        requesting = [
            (pod_class, count)
            for pod_class, count in weighted
            if _requests_family(pod_class, family)
        ]
        free = _free(columns, ledger.count)
        total = sum(count for _, count in requesting)
        if total and free.size:
            unusable = sum(
                count * _unusable(pod_class, family, tables, free)
                for pod_class, count in requesting
            )
            results.append(
                FamilyFragmentation(
                    family=family, free_mib=int(free.sum()), unusable_mib=unusable / total
                )
            )
    return tuple(results)


def _key(pod_class: PodClass) -> _Key:
    # Per-pod details, such as claims and priority, are not part of a shape.
    spec = pod_class.info.spec
    return (
        pod_class.device_requests,
        pod_class.amounts,
        spec.node_selector,
        spec.required_node_terms,
        spec.tolerations,
    )


def _requests_family(pod_class: PodClass, family: str) -> bool:
    return any(request.family == family for request in pod_class.device_requests)


def _free(columns: DeviceColumns, count: int) -> Int64:
    """Return free memory [rows, devices], with 0 for unusable devices."""
    rows = slice(count)
    free = columns.memory_total[rows].astype(np.int64) - columns.memory_used[rows]
    is_usable = columns.healthy[rows] & ~columns.cordoned[rows] & (columns.opaque[rows] == 0)
    return np.where(is_usable, np.maximum(free, 0), 0)


def _unusable(pod_class: PodClass, family: str, tables: ClassTables, free: Int64) -> int:
    rows = tables.candidates(pod_class)
    unusable_mib = int(free.sum())
    for request in pod_class.device_requests:
        if request.family == family and len(rows):
            columns = tables.ledger.devices[family]
            codes = tables.families[family].evaluate(request, columns, rows).codes
            accepts = codes[:, : free.shape[1]] == ACCEPTED
            unusable_mib -= int(free[rows, : accepts.shape[1]][accepts].sum())
    return unusable_mib
