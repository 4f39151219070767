"""Compares the devices of two nodes for pods that request whole devices.

Such a request does not say how much memory the pod uses, so any smaller device may be too small.
"""

from collections.abc import Hashable, Iterable, Iterator, Sequence
from functools import lru_cache
from typing import Final

import msgspec
import numpy as np

from springtide.base.resource_names import is_extended_resource
from springtide.engine.placement.classes import PodClass
from springtide.engine.scaledown.inputs import ScaleDownInput, ScaleDownOptions
from springtide.engine.scaledown.results import BlockingReason, Unremovable, UnremovableReason
from springtide.engine.scheduler.dra.cards import idle_cards
from springtide.engine.scheduler.framework.requests import SPEC_CACHE_ENTRIES, resource_names
from springtide.model.accelerators import (
    accelerator_family,
    plain_accelerators,
)
from springtide.model.columns import Bool, Interner
from springtide.model.device import Inventory
from springtide.model.node import Node
from springtide.model.node_labels import INSTANCE_TYPE
from springtide.model.pod import Pod, PodSpec

_SAME_MODEL_RATIO: Final = 0.9
"""Drivers, ECC settings and catalogs report slightly different sizes for one model."""
_OTHER_MODEL_RATIO: Final = 0.99


class DeviceKind(msgspec.Struct, frozen=True, kw_only=True):
    """A node's smallest device, which `replicas` pods share. Unknown values are empty or 0."""

    model: str = ""
    memory_mib: int = 0
    replicas: int = 1
    instance_type: str = ""

    def is_worse_than(self, current: DeviceKind) -> bool:
        """Return whether this device has less memory, or is another model of unknown size."""
        is_same_model = self.model == current.model
        if (self.instance_type or current.instance_type) and not (self.model and current.model):
            is_same_model = self.instance_type == current.instance_type
        if not (self.memory_mib and current.memory_mib):
            return not is_same_model or self.replicas > current.replicas
        ratio = _SAME_MODEL_RATIO if is_same_model else _OTHER_MODEL_RATIO
        return self.memory_mib / self.replicas < ratio * current.memory_mib / current.replicas


class DeviceMemory:
    """Finds the moves that would downgrade a pod. Nodes are read when first needed."""

    def __init__(self, cluster: ScaleDownInput, options: ScaleDownOptions) -> None:
        self._cluster = cluster
        self._ledger = cluster.tables.ledger
        self._options = options
        self._kinds: Interner[DeviceKind | None] = Interner()
        self._codes: list[int] = []
        self._smaller: dict[DeviceKind | None, Bool] = {}

    def needed_by(self, pod: Pod) -> DeviceKind | None:
        """Return the device that a bound pod must keep, or None if any will do."""
        row = self._ledger.rows.get(pod.node_name)
        if row is None or not _takes_whole_devices(pod.spec):
            return None
        options = self._cluster.node_options.get(pod.node_name, self._options)
        if options.allows_smaller_devices or BlockingReason.SMALLER_DEVICE in self._cluster.lifted:
            return None
        self._read_new_rows()
        return self._kinds.values[self._codes[row]]

    def safe_rows(self, replicas: Sequence[Pod], rows: Bool) -> Bool:
        """Return those of the rows that downgrade none of these pods, which share one spec."""
        if _takes_whole_devices(replicas[0].spec):
            for needed in set(map(self.needed_by, replicas)):
                rows = rows & ~self.smaller_rows(needed)[: len(rows)]
        return rows

    def smaller_rows(self, needed: DeviceKind | None) -> Bool:
        """Return which rows have worse devices. The result must not be modified."""
        rows = self._smaller.get(needed)
        if rows is None or len(rows) != self._ledger.count:
            rows = np.zeros(self._ledger.count, np.bool_)
            if needed is not None:
                self._read_new_rows()
                is_worse = [
                    bool(kind and kind.is_worse_than(needed)) for kind in self._kinds.values
                ]
                rows = np.array(is_worse)[self._codes[: len(rows)]]
            self._smaller[needed] = rows
        return rows

    def downgrade(self, pod: Pod, pod_class: PodClass, rows: Bool) -> Unremovable | None:
        """Return the obstacle that a bound pod, as this class, fits worse devices on these rows."""
        tables, smaller = self._cluster.tables, rows & ~self.safe_rows([pod], rows)
        if smaller.any() and (
            fit := tables.first_fit(*tables.candidates_among(pod_class, smaller))
        ):
            node = f"node {self._ledger.names[fit.row]}"
            return Unremovable(UnremovableReason.NO_PLACE, pod, BlockingReason.SMALLER_DEVICE, node)
        return None

    def kind_of(self, node: Node, inventories: Iterable[Inventory]) -> DeviceKind | None:
        """Return the smallest device of a node or template, or None if it has none."""
        instance_type = node.labels.get(INSTANCE_TYPE, "")
        slices = self._ledger.device_slices.get(node.name, node.device_slices)
        registered = {
            (card.type, card.memory_mib, 1)
            for inventory in inventories
            for card in inventory.devices
        }
        devices = (
            registered
            or {*self._advertised(node)}
            or {
                (card.product, card.memory_mib, 1)
                for card in idle_cards(slices)
                if not card.is_partitioned
            }
        )
        if not devices:
            return None
        model, memory_mib, replicas = min(devices, key=lambda device: (device[1], device))
        return DeviceKind(
            model=model, memory_mib=memory_mib, replicas=replicas, instance_type=instance_type
        )

    def _advertised(self, node: Node) -> Iterator[tuple[str, int, int]]:
        for device, _ in plain_accelerators(node.capacity or node.allocatable, node.labels):
            if "/mig-" in device.resource:
                continue
            model = "" if device.resource.startswith(device.type) else device.type
            memory_mib = device.memory_mib
            if not memory_mib and "MIG" not in model:
                listed = self._cluster.catalog_gpu(node.labels.get(INSTANCE_TYPE, ""))
                model, memory_mib = listed or (model, 0)
            yield model, memory_mib, device.replicas

    def _read_new_rows(self) -> None:
        ledger = self._ledger
        alike: dict[Hashable, int] = {}
        for row in range(len(self._codes), ledger.count):
            node, inventories = ledger.nodes[row], ledger.inventories_at(row)
            is_unique = inventories or node.device_slices or node.name in ledger.device_slices
            key = row if is_unique else (ledger.labelset[row], node.capacity or node.allocatable)
            if (code := alike.get(key)) is None:
                code = alike[key] = self._kinds.code(self.kind_of(node, inventories.values()))
            self._codes.append(code)


@lru_cache(maxsize=SPEC_CACHE_ENTRIES)
def _takes_whole_devices(spec: PodSpec) -> bool:
    """Return whether a pod uses devices without an amount of memory or a MIG profile."""
    names = [name for name in resource_names(spec) if is_extended_resource(name)]
    if any(name.lower().endswith(("mem", "memory")) for name in names):
        return False
    return bool(spec.device_claims) or any(
        accelerator_family(name) and "/mig-" not in name for name in names
    )
