"""Remembers the extender's results on each node, for a replay of pods with device requests.

A node holds few pods of few classes, so it passes through the same few states in every order. Each
state is evaluated once for each class, and only then are the node's pods put into the ledger.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable

import numpy as np

from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.result import Placement
from springtide.engine.placement.tables import ClassTables
from springtide.model.columns import Bool, Float32, Rows
from springtide.model.ledger import Holding, has_unique_hosts
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.overlay import Overlay


def depends_only_on_its_node(pod_class: PodClass, tables: ClassTables) -> bool:
    """Return whether the extender places this class, and its pods concern no other node."""
    if not pod_class.device_requests or pod_class.quota_namespace or pod_class.extender_key:
        return False
    if pod_class.claims or pod_class.disks or tables.claims_devices(pod_class):
        return False
    rules = pod_class.info.spec.neighbours
    if rules.affinity or rules.hard_spread or pod_class.info.default_selector is not None:
        return False
    if any(term.topology_key != HOSTNAME_LABEL for term in rules.anti_affinity):
        return False
    if rules.anti_affinity and not has_unique_hosts(tables.ledger):
        return False
    table = tables.table(pod_class)
    assert table.prepared is not None
    return table.policy is None and table.prepared.is_row_local


class DeviceChoices:
    """Places pods on the `allowed` rows. A state is a row and the classes that it got, in order.

    Each class must pass `depends_only_on_its_node`. The caller reverts the overlay before a `reset`.
    """

    def __init__(
        self, classes: Collection[PodClass], tables: ClassTables, overlay: Overlay, allowed: Bool
    ) -> None:
        self._tables, self._overlay = tables, overlay
        # Without rules between them, the pods of many workloads lead to the same states.
        has_rules = any(item.info.has_pod_constraints for item in classes)
        self._keys = {item: item if has_rules else tables.shared_class(item) for item in classes}
        self._allowed = allowed
        self._states: Rows = np.arange(len(allowed))
        self._state_count = len(allowed)
        self._scores: dict[PodClass, Float32] = {}
        """By state. NaN is unknown, and minus infinity is no room."""
        self._steps: dict[tuple[PodClass, int], tuple[Placement, int]] = {}
        self._deferred: dict[int, list[Holding]] = defaultdict(list)

    def reset(self) -> None:
        """Begin another order."""
        self._states = np.arange(len(self._allowed))
        self._deferred.clear()

    def candidates(self, pod_class: PodClass) -> tuple[Rows, Float32]:
        """Return the rows that pass the vectorized filters, and their scores."""
        known = self._known_scores(self._keys[pod_class])
        scores: Float32 = known.take(self._states)
        if len(rows := np.isnan(scores).nonzero()[0]):
            for row in self._deferred.keys() & rows.tolist():
                self._hold_deferred(row)
            scores[rows] = self._tables.scores(pod_class)[rows]
            known[self._states[rows]] = scores[rows]
        rows = (scores > -np.inf).nonzero()[0]
        return rows, scores[rows]

    def take_first_fit(self, pod_class: PodClass, rows: Iterable[int]) -> Placement | None:
        """Return the placement on the first feasible of these rows, which the caller must `hold`."""
        key = self._keys[pod_class]
        for row in rows:
            state = int(self._states[row])
            step = self._steps.get((key, state))
            if step is None:
                self._hold_deferred(row)
                placement = self._tables.fit(pod_class, row)
                if placement is None:
                    self._scores[key][state] = -np.inf
                    continue
                step = self._steps[key, state] = placement, self._state_count
                self._state_count += 1
            placement, self._states[row] = step
            return placement
        return None

    def hold(self, holding: Holding) -> None:
        self._deferred[holding.row].append(holding)

    def _hold_deferred(self, row: int) -> None:
        for holding in self._deferred.pop(row, ()):
            self._overlay.hold(holding)

    def _known_scores(self, pod_class: PodClass) -> Float32:
        known = self._scores.get(pod_class)
        if known is None:
            known = self._scores[pod_class] = np.full(len(self._allowed), np.nan, np.float32)
            known[~self._allowed] = -np.inf
        if len(known) < self._state_count:
            unknown = np.full(self._state_count, np.nan, np.float32)
            known = self._scores[pod_class] = np.concatenate((known, unknown))
        return known
