"""Scores nodes and ranks devices by the change in fragmentation."""

from collections.abc import Mapping
from functools import cached_property
from typing import Final

import numpy as np

from springtide.engine.devices.family import DeviceFamily, PodDeviceRequest
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.policy import Ranks
from springtide.model.columns import Float32, Float64, Int64, Rows
from springtide.model.device import DeviceUsage, DeviceView, Inventory
from springtide.model.ledger import Ledger
from springtide.policies.fragmentation.device_states import DeviceStateTable
from springtide.policies.fragmentation.device_utility import DeviceUtility
from springtide.policies.fragmentation.node_utility import (
    CPU_INDEX,
    GROUPED_ROWS_MIN,
    PARTS,
    NodeUtility,
    cpu_deltas,
    free_cpu_before_after,
)
from springtide.policies.fragmentation.shapes import ShapeHistogram

NAME: Final = "fragmentation"
STEP_MILLI: Final = 10
"""Score granularity. Ties go to the first node, which fills nodes one at a time.

A coarser step leaves fewer whole nodes for multi-GPU pods. Tuned on the public trace, with other
seeds than the reported results.
"""
STATES_MAX: Final = 16_384
CLASSES_MAX: Final = 4_096
RANK_CACHE_MAX: Final = 16_384


class FragmentationPolicy:
    """Prefers placements that keep free capacity usable for future pods."""

    def __init__(self, families: Mapping[str, DeviceFamily]) -> None:
        self._families = families
        self._shapes = ShapeHistogram()
        self._device_utilities: dict[str, DeviceUtility] = {}
        self._node_utilities: dict[str, NodeUtility] = {}
        self._ledger: Ledger | None = None
        self._classes: dict[PodClass, tuple[dict[str, PodDeviceRequest], Int64]] = {}
        self._rank_cache: dict[
            tuple[PodDeviceRequest, Inventory, tuple[DeviceUsage, ...]], Ranks
        ] = {}
        self._shapes_version = -1
        self._nodes_version = (-1, -1)
        self._weights: dict[str, Float64] = {}
        self._reweight_count = 0

    @cached_property
    def _states(self) -> dict[str, DeviceStateTable]:
        """A server sets up this policy for each cycle, although most clusters never select it."""
        return {name: DeviceStateTable(family) for name, family in self._families.items()}

    @property
    def version(self) -> int:
        """Return a counter that changes with the common shapes or the scarcity of devices."""
        ledger = self._ledger
        if ledger is not None and self._nodes_version != (ledger.last_added_at, ledger.count):
            self._sync(ledger)
        return self._shapes.version + self._reweight_count

    def see(self, pod_class: PodClass, count: int = 1) -> None:
        """Record pending or scheduled pods; call once per pod, before placing it."""
        self._shapes.observe(pod_class, count)

    def scores(self, pod_class: PodClass, ledger: Ledger, rows: Rows) -> Float32:
        """Score feasible rows for a pod class; higher is better."""
        if not self._shapes.common:
            return np.zeros(len(rows), np.float32)
        self._sync(ledger)
        requests, deltas = self._class_requests(pod_class)
        if len(rows) < GROUPED_ROWS_MIN:
            cpu_milli, step = deltas.item(1), self._step
            gains = [
                self._gain_of(row, requests, cpu_milli, ledger) // step for row in rows.tolist()
            ]
            return np.array(gains, np.float32)
        free = free_cpu_before_after(ledger, rows, deltas)
        gain: Float64 = np.zeros(len(rows))
        for family, node_utility in self._node_utilities.items():
            gain += node_utility.evaluate(rows, requests.get(family), free)
        scores: Float32 = np.floor(gain / self._step).astype(np.float32)
        return scores

    def _gain_of(
        self, row: int, requests: Mapping[str, PodDeviceRequest], cpu_milli: int, ledger: Ledger
    ) -> float:
        resources = ledger.resources
        free = resources.allocatable.item(CPU_INDEX, row) - resources.used.item(CPU_INDEX, row)
        gain = 0.0
        for family, node_utility in self._node_utilities.items():
            gain += node_utility.gain_of(row, requests.get(family), free, cpu_milli)
        return gain

    def _class_requests(self, pod_class: PodClass) -> tuple[dict[str, PodDeviceRequest], Int64]:
        """Return the cached device requests by family and CPU deltas of a pod class."""
        cached = self._classes.get(pod_class)
        if cached is None:
            if len(self._classes) >= CLASSES_MAX:
                self._classes.clear()
            requests = {request.family: request for request in pod_class.device_requests}
            cached = self._classes[pod_class] = requests, cpu_deltas(pod_class)
        return cached

    @property
    def _step(self) -> int:
        """Return the score granularity in weighted loss units."""
        return max(PARTS * STEP_MILLI * self._shapes.weight, 1)

    def ranks(self, ask: PodDeviceRequest, view: DeviceView) -> Ranks:
        """Rank a node's devices, least added fragmentation first."""
        if self._shapes_version != self._shapes.version:
            self._drop_stale_caches()
        key = ask, view.cache_key, view.usages
        cached = self._rank_cache.get(key)
        if cached is None:
            self._drop_stale_caches()
            if len(self._rank_cache) >= RANK_CACHE_MAX:
                self._rank_cache.clear()
            ranks, _ = self._device_utility(ask.family).moves(
                self._states[ask.family].codes(view), ask
            )
            order = {rank: position for position, rank in enumerate(sorted(set(ranks)))}
            cached = self._rank_cache[key] = tuple([order[rank] for rank in ranks])
        return cached

    def _sync(self, ledger: Ledger) -> None:
        """Apply the ledger's changes since the last call."""
        self._drop_stale_caches()
        if ledger is not self._ledger:
            self._node_utilities.clear()
            self._ledger = ledger
        for family, columns in ledger.devices.items():
            node_utility = self._node_utilities.get(family)
            if node_utility is None:
                utility = self._device_utility(family)
                node_utility = self._node_utilities[family] = NodeUtility(
                    utility, self._shapes.common, ledger
                )
            node_utility.sync(columns)
            previous = self._weights.setdefault(family, node_utility.weights)
            if previous is not node_utility.weights:
                self._weights[family] = node_utility.weights
                self._reweight_count += not np.array_equal(previous, node_utility.weights)
        self._nodes_version = ledger.last_added_at, ledger.count

    def _device_utility(self, family: str) -> DeviceUtility:
        utility = self._device_utilities.get(family)
        if utility is None:
            utility = DeviceUtility(self._states[family], self._shapes.common)
            self._device_utilities[family] = utility
        return utility

    def _drop_stale_caches(self) -> None:
        """Drop stale caches, and reset a family's states if there are too many."""
        for name in tuple(self._device_utilities):
            states = self._states[name]
            if len(states.interner.values) > STATES_MAX and len(states) > 2 * self._device_count(
                name
            ):
                self._states[name] = DeviceStateTable(self._families[name])
                self._device_utilities.pop(name, None)
                self._rank_cache.clear()
                self._node_utilities.pop(name, None)
        if self._shapes_version != self._shapes.version:
            self._shapes_version = self._shapes.version
            self._device_utilities.clear()
            self._weights.clear()
            self._rank_cache.clear()
            for name, node_utility in self._node_utilities.items():
                node_utility.set_shapes(self._device_utility(name), self._shapes.common)

    def _device_count(self, family: str) -> int:
        """Return the device count, an upper bound on the states in use."""
        columns = None if self._ledger is None else self._ledger.devices.get(family)
        return 0 if columns is None else int(columns.count.sum())
