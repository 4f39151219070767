"""Finds the obstacle that decides for a pod: that of the nodes which come nearest to taking it."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from springtide.base.resource_names import is_extended_resource
from springtide.engine.devices.reasons import NODE_UNREGISTERED
from springtide.engine.explain.changes import ObstacleKind
from springtide.engine.explain.tolerations import (
    has_condition_taint,
    missing_tolerations,
    tolerating_all,
)
from springtide.engine.explain.trial import PodTrial
from springtide.engine.placement.classes import PodClass
from springtide.engine.scaleup.device_causes import DeviceCauses
from springtide.engine.scheduler.framework.dynamic_resources import DynamicResources
from springtide.model.accelerators import accelerator_family
from springtide.model.ledger import Ledger
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

_TAINT_RULES: Final = frozenset({"TaintToleration", "NodeUnschedulable"})
_SELECTOR_RULES: Final = frozenset({"NodeAffinity", "NodeName", ""})


_RANKS: Final = {kind: rank for rank, kind in enumerate(ObstacleKind)}
UNSUITABLE: Final = frozenset(
    {
        ObstacleKind.WRONG_DEVICES,
        ObstacleKind.TOO_SMALL,
        ObstacleKind.NOT_OFFERED,
        ObstacleKind.SELECTOR,
    }
)
"""Such nodes are of the wrong kind, whatever their state."""


class RejectedRows(msgspec.Struct, frozen=True, kw_only=True):
    """Rows with the same rejection and kind of obstacle. `resources` are those that are short."""

    kind: ObstacleKind
    rejection: Rejection
    rows: Sequence[int]
    resources: tuple[str, ...] = ()


def by_obstacle(
    pod: Pod, trial: PodTrial, causes: DeviceCauses
) -> dict[ObstacleKind, list[RejectedRows]]:
    """Return the rows that reject a pod by their kind of obstacle, the nearest first."""
    by_kind = defaultdict(list)
    for item in _rejected(pod, trial, causes):
        if item.rows:
            by_kind[item.kind].append(item)
    return {kind: by_kind[kind] for kind in sorted(by_kind, key=_RANKS.__getitem__)}


def _rejected(pod: Pod, trial: PodTrial, causes: DeviceCauses) -> Iterator[RejectedRows]:
    ledger, tainted = trial.tables.ledger, dict[int, Rejection]()
    for item in _classified(pod, trial, causes):
        if item.kind is ObstacleKind.TAINT:
            tainted |= dict.fromkeys(item.rows, item.rejection)
        else:
            yield item
    if not tainted:
        return
    # Taints are checked first, and would hide that a node is of no use to the pod anyway.
    for item in _classified(tolerating_all(pod), trial, causes):
        if item.kind in UNSUITABLE:
            rows = [row for row in item.rows if tainted.pop(row, None)]
            yield replace(item, rows=rows)
    by_taints = defaultdict(list)
    taintsets, cordons = ledger.taintset.tolist(), ledger.unschedulable.tolist()
    for row in tainted:
        by_taints[taintsets[row], cordons[row]].append(row)
    for rows in by_taints.values():
        is_condition = has_condition_taint(missing_tolerations(pod, ledger.nodes[rows[0]]))
        kind = ObstacleKind.UNAVAILABLE if is_condition else ObstacleKind.TAINT
        yield RejectedRows(kind=kind, rejection=tainted[rows[0]], rows=rows)


def _classified(pod: Pod, trial: PodTrial, causes: DeviceCauses) -> Iterator[RejectedRows]:
    tables, nodes, cards = trial.tables, trial.tables.ledger.nodes, causes.cards
    pod_class = trial.class_of(pod)
    for rejection, rows in trial.rejections(pod).items():
        if rejection == pod_class.rejection:
            kind = ObstacleKind.INVALID
        elif rejection.rule in _TAINT_RULES:
            kind = ObstacleKind.TAINT
        elif rejection.rule in _SELECTOR_RULES:
            kind = ObstacleKind.SELECTOR
        elif rejection.rule == "NodeResourcesFit" and rejection.short_resources:
            yield from _shortages(pod_class, rejection, rows, tables.ledger, causes)
            continue
        elif NODE_UNREGISTERED in rejection.text:
            has_fault = causes.describe(rejection, rows)
            kind = ObstacleKind.DEVICE_FAULT if has_fault else ObstacleKind.NOT_OFFERED
        elif rejection.rule in tables.families and rejection.is_unresolvable:
            kind = ObstacleKind.WRONG_DEVICES
        else:
            kind = ObstacleKind.CONSTRAINT if rejection.is_unresolvable else ObstacleKind.CONFLICT
        suited = rows
        if rejection.rule == DynamicResources.name and kind is not ObstacleKind.INVALID:
            suited = [row for row in rows if nodes[row].name in cards or nodes[row].device_slices]
            others = sorted(set(rows).difference(suited))
            yield RejectedRows(kind=ObstacleKind.NOT_OFFERED, rejection=rejection, rows=others)
        yield RejectedRows(kind=kind, rejection=rejection, rows=suited)


def _shortages(
    pod_class: PodClass,
    rejection: Rejection,
    rows: Sequence[int],
    ledger: Ledger,
    causes: DeviceCauses,
) -> Iterator[RejectedRows]:
    """Split rows into those that lack a resource, have too little of it, or have it in use."""
    requested, remaining = dict(pod_class.amounts), np.array(rows)
    resources = sorted(rejection.short_resources, key=devices_first)
    for name in resources:
        needed = requested.get(name, 1)
        sizes = np.array(allocatable(ledger, name, remaining.tolist()), np.int64)
        is_short = sizes < needed
        faults = causes.faults(name) if accelerator_family(name) else {}
        by_kind = defaultdict(list)
        for row, size in zip(remaining[is_short].tolist(), sizes[is_short].tolist(), strict=True):
            if row in faults and not 0 < causes.repaired_size(row, name) < needed:
                by_kind[ObstacleKind.DEVICE_FAULT].append(row)
            else:
                by_kind[ObstacleKind.TOO_SMALL if size else ObstacleKind.NOT_OFFERED].append(row)
        for kind, short in by_kind.items():
            yield RejectedRows(kind=kind, rejection=rejection, rows=short, resources=(name,))
        remaining = remaining[~is_short]
    yield RejectedRows(
        kind=ObstacleKind.IN_USE,
        rejection=rejection,
        rows=remaining.tolist(),
        resources=tuple(resources),
    )


def devices_first(resource: str) -> tuple[bool, bool, str]:
    """Return a sort key: accelerators, then other devices, then CPU and memory."""
    return not accelerator_family(resource), not is_extended_resource(resource), resource


def allocatable(ledger: Ledger, resource: str, rows: Sequence[int]) -> list[int]:
    index = ledger.resources.find(resource)
    if index is None:
        return [0] * len(rows)
    amounts: list[int] = ledger.resources.allocatable[index, list(rows)].tolist()
    return amounts


def free(ledger: Ledger, resource: str, rows: Sequence[int]) -> list[int]:
    index = ledger.resources.find(resource)
    if index is None:
        return [0] * len(rows)
    sizes, used = ledger.resources.allocatable[index], ledger.resources.used[index]
    amounts: list[int] = np.maximum(sizes[list(rows)] - used[list(rows)], 0).tolist()
    return amounts
