"""The room of evicted pods, while the nodes that they leave are cordoned step by step."""

from collections.abc import Sequence

import numpy as np

from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.room_bounds import RoomBounds
from springtide.engine.placement.table import ClassTable
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaledown.cordons import Cordons
from springtide.engine.scheduler.framework.pod_topology_spread import PodTopologySpread
from springtide.model.columns import Bool, Int64, Rows
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.pod_label_index import PodQuery


class DrainBounds(RoomBounds):
    """Bounds that know of the cordons. They must be created before any node is cordoned."""

    def __init__(self, classes: Sequence[PodClass], tables: ClassTables, cordons: Cordons) -> None:
        super().__init__(classes, tables)
        self._cordons = cordons
        ledger = tables.ledger
        # [K, N]: the rows that a class can use, or whose pods or taints its rules count.
        self._reads: Bool = self._usable[self._reach_of]
        self._reads_all = [self._reads_all_rows(index) for index in range(len(classes))]
        for index, scopes in self._scopes.items():
            for scope in scopes:
                # The query of a spread, whose counts are cached. Other rules read all rows.
                query = PodQuery((scope,), with_terminating=False)
                self._reads[index] |= ledger.pod_index.match_counts(query)[: ledger.count] > 0
        self._reads[self._reads_all] = True

    def apply_cordons_for(self, index: int) -> None:
        """Put the cordons into the ledger if they matter to the class apart from a spread's counts."""
        if self._reads_all[index] or self._volumes[index]:
            self._cordons.apply()

    def affected_by(self, rows: Sequence[int]) -> Bool:
        """Return the classes whose room can change when these rows are cordoned."""
        return np.asarray(self._reads[:, rows].any(axis=1), np.bool_)

    def fits_first(self, index: int) -> bool:
        """Return whether a pod fits an allowed row if no other evicted pod comes before it."""
        self.apply_cordons_for(index)
        pod_class, allowed = self._classes[index], self._cordons.allowed
        is_spread = self._tables.framework_of(pod_class).is_filter_enabled(PodTopologySpread.name)
        # Unlike the filter, the limits know of the cordons that are not in the ledger.
        if is_spread and not self._reads_all[index]:
            pod_class = self._unspread[index]
            for limit in self._spread_limits(index, np.zeros(len(self._classes), np.int64)):
                allowed = allowed & (limit.slots[limit.codes] > 0)
        local, rows = self._tables.candidates_among(pod_class, allowed)
        return self._tables.first_fit(local, rows) is not None

    def fit_in_every_subset(self, counts: Int64) -> Bool:
        """Return the classes that always fit, even if only some of the cordoned nodes are drained.

        Fewer drains leave more rows and fewer competitors. But their pods stay in their domains, so
        the proof must not depend on what any domain holds.
        """
        proofs: dict[tuple[PodClass, bool], bool] = {}
        fits: Bool = np.zeros(len(counts), np.bool_)
        for index in np.flatnonzero(counts).tolist():
            pod_class = self._classes[index]
            key = self._tables.shared_class(pod_class), bool(self.is_local[index])
            if key not in proofs:
                others = counts * self.competes[index]
                others[index] = counts[index] - 1
                proofs[key] = self._ignores_domain_counts(index) and self._fits_in_any_domain(
                    index, others
                )
            fits[index] = proofs[key]
        return fits

    def _reads_all_rows(self, index: int) -> bool:
        """Return whether other nodes matter to the class in more ways than by a spread's counts."""
        info, terms = self._classes[index].info, self._ledger.pod_index.anti_affinity_terms.values
        own, against = info.spec.neighbours, self._ledger.anti_affinity_against
        keys = {term.topology_key for term in own.anti_affinity}
        keys.update(terms[code].topology_key for code in against(info.namespace, info.labels))
        return bool(
            self._shares_pool[index]
            or info.default_selector is not None
            or own.affinity
            or keys - {HOSTNAME_LABEL}
            or any(spread.honors_taints for spread in own.hard_spread)
        )

    def _ignores_domain_counts(self, index: int) -> bool:
        """Return whether pods on other nodes can at most choose the class's domain of one spread."""
        pod_class = self._classes[index]
        return not (
            self._reads_all[index]
            or pod_class.device_requests
            or self._volumes[index]
            or len(pod_class.info.spec.neighbours.hard_spread) > 1
        )

    def _fits_in_any_domain(self, index: int, others: Int64) -> bool:
        allowed = self._cordons.allowed
        if not self._classes[index].info.spec.neighbours.hard_spread:
            return self.always_fits(index, others, allowed)
        rows = self._rows(index, others, allowed)
        return self._has_row_in_each_domain(index, others, rows, self._limits(index, others))

    def _is_provable(self, index: int, others: Int64) -> bool:
        """A pod that is still to be evicted holds its group to a domain that may have no room."""
        return super()._is_provable(index, others) and not self._follows_first_pod(index, others)

    def _rows(self, index: int, others: Int64, allowed: Bool) -> Rows:
        self.apply_cordons_for(index)
        return super()._rows(index, others, allowed)

    def _staying(self, pods: Int64) -> Int64:
        return pods * ~self._cordons.is_cordoned

    def _may_gain_rows(self, table: ClassTable) -> bool:
        """The pods that leave return their quota, and no longer keep others out of their domains."""
        if table.pod_class.quota_namespace or (table.prepared and table.prepared.cluster_checks):
            return True
        return super()._may_gain_rows(table)

    def _competes_for_volumes(self, table: ClassTable) -> bool:
        """An evicted pod has its volumes already."""
        return False
