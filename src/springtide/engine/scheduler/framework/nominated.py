"""Filtering with nominated pods.

kube-scheduler filters a node twice: with the nominated pods of equal or higher priority, and
without them, because they may end up elsewhere. The node must pass both times. Rows without
nominated pods are evaluated once, in a single batch.
"""

from collections.abc import Iterable, Mapping, Sequence

import msgspec
import numpy as np

from springtide.engine.scheduler.framework.filter_results import mask_results, put_results
from springtide.engine.scheduler.framework.framework import (
    PASSES,
    FilterResults,
    Framework,
    PreFilterState,
)
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.model.columns import Rows
from springtide.model.ledger import Holding
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection


class NominatedPod(msgspec.Struct, frozen=True):
    """A nominated pod and its future holding, which the ledger does not count."""

    pod: Pod
    holding: Holding


class NominatedPods:
    def __init__(self, nominees: Iterable[NominatedPod] = ()) -> None:
        self._by_row: dict[int, list[NominatedPod]] = {}
        for nominee in nominees:
            self._by_row.setdefault(nominee.holding.row, []).append(nominee)

    def before(self, pod: Pod) -> dict[int, list[Holding]]:
        """Return the holdings of other nominated pods of equal or higher priority, by row."""
        by_row = {
            row: [nominee.holding for nominee in nominees if _comes_before(nominee.pod, pod)]
            for row, nominees in self._by_row.items()
        }
        return {row: holdings for row, holdings in by_row.items() if holdings}


NO_NOMINATED_PODS = NominatedPods()


def _comes_before(nominee: Pod, pod: Pod) -> bool:
    return nominee.spec.priority >= pod.spec.priority and nominee.uid != pod.uid


class FilterRunner:
    """Runs all filters for one pod on an overlay that may change between calls.

    `nominated` has the holdings of nominated pods, by row.
    """

    def __init__(
        self,
        framework: Framework,
        info: PodInfo,
        *,
        overlay: Overlay,
        nominated: Mapping[int, Sequence[Holding]],
    ) -> None:
        self.framework = framework
        self.overlay = overlay
        self.prepared = framework.prepare(info, overlay.ledger)
        self._pod_info = info
        self._latest = (overlay.ledger.pod_index.version, self.prepared)
        self._nominated = nominated
        self._nominated_rows = list(nominated)

    @property
    def is_aborted(self) -> bool:
        """Return whether PreFilter rejected the pod or failed."""
        return self.prepared.rejection is not None or bool(self.prepared.error)

    @property
    def is_row_local(self) -> bool:
        """Return whether rows can be evaluated independently."""
        return self.prepared.is_row_local and not self.prepared.cluster_checks

    def filter_all(self) -> FilterResults:
        """Filter all rows. The overlay must be unchanged since construction."""
        rows = np.arange(self.overlay.ledger.count)
        return self._with_nominees(self._evaluate(self.prepared, rows), rows)

    def filter_rows(self, rows: Rows) -> FilterResults:
        """Filter rows in their current state. Several rows require `is_row_local`."""
        assert self.is_row_local or len(rows) <= 1, "these rows are not independent"
        return self._with_nominees(self._evaluate(self._current_state(), rows), rows)

    def rejection_at(self, results: FilterResults, index: int) -> Rejection | None:
        """Return the rejection at `index`, or None if the row passes."""
        code = int(results.rule[index])
        if code == PASSES:
            return None
        detail, is_unresolvable = int(results.detail[index]), bool(results.unresolvable[index])
        return self.framework.rejection(self.prepared, code, detail, is_unresolvable)

    def _with_nominees(self, results: FilterResults, rows: Rows) -> FilterResults:
        """Override the results of rows that fail once nominated pods are added."""
        if not self._nominated or self.is_aborted:
            return results
        indices = np.flatnonzero(np.isin(rows, self._nominated_rows))
        for batch in self._groups(indices):
            with_nominated = self._evaluate_with_nominees(rows[batch])
            rejected = with_nominated.rule != PASSES
            put_results(results, batch[rejected], mask_results(with_nominated, rejected))
        return results

    def _groups(self, indices: Rows) -> list[Rows]:
        """Split rows into batches that can be evaluated together."""
        if self.is_row_local:
            return [indices]
        return [indices[index : index + 1] for index in range(len(indices))]

    def _evaluate_with_nominees(self, rows: Rows) -> FilterResults:
        with self.overlay.trial():
            for row in rows.tolist():
                for holding in self._nominated[row]:
                    self.overlay.hold(holding)
            return self._evaluate(self._current_state(), rows)

    def _current_state(self) -> PreFilterState:
        """Return the PreFilter state, updated if the pods that it depends on changed."""
        ledger = self.overlay.ledger
        version, prepared = self._latest
        if version != ledger.pod_index.version or not self.prepared.is_row_local:
            prepared = self.framework.refresh_for_dry_run(self.prepared, self._pod_info, ledger)
            self._latest = (ledger.pod_index.version, prepared)
        return prepared

    def _evaluate(self, prepared: PreFilterState, rows: Rows) -> FilterResults:
        return self.framework.evaluate(prepared, self.overlay.ledger, rows)
