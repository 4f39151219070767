"""Finds the nodes on which a pod fits, and why the pod does not fit the others."""

from collections import Counter
from collections.abc import Hashable, Mapping, Sequence
from typing import Final

import numpy as np

from springtide.base.formatting import join_truncated
from springtide.engine.gang_scheduler.columns import NO_FIT, ChipColumn, FilterColumn, RowChanges
from springtide.engine.gang_scheduler.policy import ChipRule
from springtide.engine.headroom.compute import is_node_local
from springtide.engine.headroom.exact import ExactHeadroom
from springtide.engine.headroom.vectorized import vectorized_counts
from springtide.engine.placement.classes import PodClassifier, without_quota
from springtide.engine.placement.table import FITS
from springtide.engine.placement.tables import ClassTables
from springtide.model.columns import Bool, Float64, Int64
from springtide.model.gang_job import Job, SubhealthStrategy, Task
from springtide.model.node import Node
from springtide.model.npu import ChipGrant, NpuNode

_CELLS_MAX: Final = 4_000_000
"""The limit on the rows of all cached columns together."""


class Candidates:
    """The fit and score of one kind of pod on every node. `closed` says why a node is barred."""

    def __init__(
        self,
        tables: ClassTables,
        filters: FilterColumn,
        chips: ChipColumn | None,
        closed: Mapping[int, str],
    ) -> None:
        self.filters = filters
        self.chips = chips
        self._closed = closed
        self._tables = tables
        self._summary = (-1, "")
        self._usable: Bool | None = None

    def scores(self) -> Float64:
        """Return the pod's score on each node, as a new array."""
        scores = self.filters.scores()
        return scores.copy() if self.chips is None else scores + self.chips.scores()

    def slots(self, limit: int) -> Int64:
        """Return how many such pods fit each node, up to `limit`.

        The count is at most one for pods with a chip rule or with constraints between pods.
        """
        slots = (self.scores() > NO_FIT).astype(np.int64)
        pod_class, tables = without_quota(self.filters.pod_class), self._tables
        if self.chips is None and is_node_local(pod_class, tables):
            counts = vectorized_counts(pod_class, tables, ExactHeadroom(tables))
            slots *= counts.clip(max=limit)
        return slots

    def fits(self, row: int) -> bool:
        """Return whether the pod passes the filters on a node, and finds its NPU chips there."""
        if self.filters.scores().item(row) == NO_FIT:
            return False
        return self.chips is None or not isinstance(self.chips.fit(row), str)

    def is_excluded(self, row: int) -> bool:
        """Return whether health, a cordon, a taint, a selector or a claim rules out the node."""
        if row in self._closed or self.filters.is_settled(row):
            return True
        return self.chips is not None and self.chips.is_settled(row)

    def usable(self) -> Bool:
        """Return which rows are not excluded. The caller must not change the result."""
        if self._usable is None:
            rows = range(self._tables.ledger.count)
            self._usable = np.array([not self.is_excluded(row) for row in rows], np.bool_)
        return self._usable

    def rejection(self, row: int) -> str:
        """Return why the pod does not fit a node, or '' if it fits."""
        pod_class = self.filters.pod_class
        if self._tables.table(pod_class).code[row] != FITS:
            return self._tables.rejection(pod_class, row).text
        fit = "" if self.chips is None else self.chips.fit(row)
        return self._closed.get(row, fit if isinstance(fit, str) else "")

    def summary(self) -> str:
        """Return the most common rejections, each with its number of nodes."""
        ledger, pod_class = self._tables.ledger, self.filters.pod_class
        if self._summary[0] != ledger.changes.position:
            counts = Counter(map(self.rejection, self._tables.candidates(pod_class).tolist()))
            for rejection, rows in self._tables.rejections(pod_class, below=ledger.count).items():
                counts[rejection.text] += len(set(rows) - ledger.vacant)
            # No filter shows why a node with room is closed, so such a reason is not cut off.
            closed = set(self._closed.values())
            order = sorted(
                counts.items(), key=lambda item: (item[0] not in closed, -item[1], item[0])
            )
            parts = [
                f"{text} ({count} {'node' if count == 1 else 'nodes'})"
                for text, count in order
                if text and count
            ]
            self._summary = ledger.changes.position, join_truncated(parts) or "there are no nodes"
        return self._summary[1]


class CandidateCache:
    """Builds `Candidates` on first use and shares them between equal tasks."""

    def __init__(
        self,
        tables: ClassTables,
        classifier: PodClassifier,
        npu: Sequence[NpuNode | None],
        grants: Sequence[Mapping[str, ChipGrant]],
    ) -> None:
        self.changes = RowChanges()
        self._tables = tables
        self._classifier = classifier
        self._npu = npu
        self._grants = grants
        self._candidates: dict[Hashable, Candidates] = {}
        self._chips: dict[Hashable, ChipColumn] = {}
        self._closed: dict[SubhealthStrategy, dict[int, str]] = {}

    def get(self, job: Job, task: Task, rule: ChipRule | None) -> Candidates:
        pod, strategy = task.pod, job.recovery.subhealth
        pod_class, preferred = self._classifier.classify(pod), pod.preferences
        # Soft spread constraints and affinity terms are scoped by the pod's namespace.
        key = (
            pod_class,
            preferred.nodes,
            preferred.near,
            preferred.away,
            pod.namespace,
            rule,
            strategy,
            job.excluded,
            job.claims,
        )
        candidates = self._candidates.get(key)
        if candidates is None:
            if len(self._candidates) * len(self._npu) > _CELLS_MAX:
                self._candidates.clear()
                self._chips.clear()
            closed, rows = self._closed_rows(strategy), self._tables.ledger.rows
            for names, reason in (*job.excluded, *((c.nodes, c.text) for c in job.claims)):
                closed = closed | {rows[name]: reason for name in names if name in rows}
            mask = np.zeros(len(self._npu), np.bool_)
            mask[list(closed)] = True
            packed = job.resource if task.count and rule is None else ""
            filters = FilterColumn(
                self._tables, self.changes, pod, pod_class, packed=packed, closed=mask
            )
            chips = None if rule is None else self._chip_column(rule, job.resource, task.count)
            candidates = self._candidates[key] = Candidates(self._tables, filters, chips, closed)
        return candidates

    def _chip_column(self, rule: ChipRule, resource: str, count: int) -> ChipColumn:
        key = (rule, resource, count)
        if key not in self._chips:
            self._chips[key] = ChipColumn(
                self._npu, self._grants, self.changes, rule, resource=resource, count=count
            )
        return self._chips[key]

    def _closed_rows(self, strategy: SubhealthStrategy) -> dict[int, str]:
        if strategy not in self._closed:
            self._closed[strategy] = {
                row: reason
                for row, node in enumerate(self._tables.ledger.nodes)
                if (reason := _health_problem(node, self._npu[row], strategy))
            }
        return self._closed[strategy]


def _health_problem(node: Node, npu: NpuNode | None, strategy: SubhealthStrategy) -> str:
    if not node.is_ready:
        return "node is not ready"
    if npu is None:
        return ""
    if npu.is_unhealthy:
        return "node is unhealthy"
    if npu.is_preseparated:
        return "node health status is PreSeparate"
    if npu.is_subhealthy and strategy is not SubhealthStrategy.IGNORE:
        return f"node is sub-healthy and the job's subHealthyStrategy is {strategy}"
    return ""
