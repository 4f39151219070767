"""Scores nodes and ranks devices by the change in fragmentation."""

from collections.abc import Mapping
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
RANKED_MAX: Final = 16_384


class FragmentationPolicy:
    """Prefers placements that keep free capacity usable for future pods."""

    def __init__(self, families: Mapping[str, DeviceFamily]) -> None:
        self._families = families
        self._shapes = ShapeHistogram()
        self._states = {name: DeviceStateTable(family) for name, family in families.items()}
        self._useful: dict[str, DeviceUtility] = {}
        self._worths: dict[str, NodeUtility] = {}
        self._ledger: Ledger | None = None
        self._classes: dict[PodClass, tuple[dict[str, PodDeviceRequest], Int64]] = {}
        self._ranked: dict[tuple[PodDeviceRequest, Inventory, tuple[DeviceUsage, ...]], Ranks] = {}
        self._seen_as = -1
        self._nodes_seen = (-1, -1)
        self._weights: dict[str, Float64] = {}
        self._reweighted = 0

    @property
    def version(self) -> int:
        """Return a counter that changes with the common shapes or the scarcity of devices."""
        ledger = self._ledger
        if ledger is not None and self._nodes_seen != (ledger.last_born, ledger.count):
            self._follow(ledger)
        return self._shapes.version + self._reweighted

    def see(self, pod_class: PodClass, count: int = 1) -> None:
        """Record pending or scheduled pods; call once per pod, before placing it."""
        self._shapes.see(pod_class, count)

    def scores(self, pod_class: PodClass, ledger: Ledger, rows: Rows) -> Float32:
        """Score feasible rows for a pod class; higher is better."""
        if not self._shapes.picked:
            return np.zeros(len(rows), np.float32)
        self._follow(ledger)
        requests, taken = self._read(pod_class)
        if len(rows) < GROUPED_ROWS_MIN:
            cpu_milli, step = taken.item(1), self._step
            gains = [
                self._gain_of(row, requests, cpu_milli, ledger) // step for row in rows.tolist()
            ]
            return np.array(gains, np.float32)
        free = free_cpu_before_after(ledger, rows, taken)
        gain: Float64 = np.zeros(len(rows))
        for family, node_utility in self._worths.items():
            gain += node_utility.evaluate(rows, requests.get(family), free)
        scores: Float32 = np.floor(gain / self._step).astype(np.float32)
        return scores

    def _gain_of(
        self, row: int, requests: Mapping[str, PodDeviceRequest], cpu_milli: int, ledger: Ledger
    ) -> float:
        resources = ledger.resources
        free = resources.allocatable.item(CPU_INDEX, row) - resources.used.item(CPU_INDEX, row)
        gain = 0.0
        for family, node_utility in self._worths.items():
            gain += node_utility.gain_of(row, requests.get(family), free, cpu_milli)
        return gain

    def _read(self, pod_class: PodClass) -> tuple[dict[str, PodDeviceRequest], Int64]:
        """Return the cached device requests by family and CPU deltas of a pod class."""
        known = self._classes.get(pod_class)
        if known is None:
            if len(self._classes) >= CLASSES_MAX:
                self._classes.clear()
            requests = {ask.family: ask for ask in pod_class.asks}
            known = self._classes[pod_class] = requests, cpu_deltas(pod_class)
        return known

    @property
    def _step(self) -> int:
        """Return the score granularity in weighted loss units."""
        return max(PARTS * STEP_MILLI * self._shapes.weight, 1)

    def ranks(self, ask: PodDeviceRequest, view: DeviceView) -> Ranks:
        """Rank a node's devices, least added fragmentation first."""
        if self._seen_as != self._shapes.version:
            self._forget()
        key = ask, view.but_for_ids, view.uses
        known = self._ranked.get(key)
        if known is None:
            self._forget()
            if len(self._ranked) >= RANKED_MAX:
                self._ranked.clear()
            ranks, _ = self._useful_of(ask.family).moves(self._states[ask.family].codes(view), ask)
            order = {rank: place for place, rank in enumerate(sorted(set(ranks)))}
            known = self._ranked[key] = tuple([order[rank] for rank in ranks])
        return known

    def _follow(self, ledger: Ledger) -> None:
        """Apply the ledger's changes since the last call."""
        self._forget()
        if ledger is not self._ledger:
            self._worths.clear()
            self._ledger = ledger
        for family, columns in ledger.devices.items():
            node_utility = self._worths.get(family)
            if node_utility is None:
                utility = self._useful_of(family)
                node_utility = self._worths[family] = NodeUtility(
                    utility, self._shapes.picked, ledger
                )
            node_utility.follow(columns)
            known = self._weights.setdefault(family, node_utility.weights)
            if known is not node_utility.weights:
                self._weights[family] = node_utility.weights
                self._reweighted += not np.array_equal(known, node_utility.weights)
        self._nodes_seen = ledger.last_born, ledger.count

    def _useful_of(self, family: str) -> DeviceUtility:
        utility = self._useful.get(family)
        if utility is None:
            utility = DeviceUtility(self._states[family], self._shapes.picked)
            self._useful[family] = utility
        return utility

    def _forget(self) -> None:
        """Drop stale caches, and reset a family's states if there are too many."""
        for name in tuple(self._useful):
            states = self._states[name]
            if len(states.known.values) > STATES_MAX and len(states) > 2 * self._devices(name):
                self._states[name] = DeviceStateTable(self._families[name])
                self._useful.pop(name, None)
                self._ranked.clear()
                self._worths.pop(name, None)
        if self._seen_as != self._shapes.version:
            self._seen_as = self._shapes.version
            self._useful.clear()
            self._weights.clear()
            self._ranked.clear()
            for name, node_utility in self._worths.items():
                node_utility.see_as(self._useful_of(name), self._shapes.picked)

    def _devices(self, family: str) -> int:
        """Return the device count, an upper bound on the states in use."""
        columns = None if self._ledger is None else self._ledger.devices.get(family)
        return 0 if columns is None else int(columns.count.sum())
