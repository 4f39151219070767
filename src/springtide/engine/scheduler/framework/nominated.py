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
        for each in nominees:
            self._by_row.setdefault(each.holding.row, []).append(each)

    def before(self, pod: Pod) -> dict[int, list[Holding]]:
        """Return the holdings of other nominated pods of equal or higher priority, by row."""
        found = {
            row: [each.holding for each in nominees if _comes_before(each.pod, pod)]
            for row, nominees in self._by_row.items()
        }
        return {row: holdings for row, holdings in found.items() if holdings}


NO_NOMINATED_PODS = NominatedPods()


def _comes_before(nominee: Pod, pod: Pod) -> bool:
    return nominee.spec.priority >= pod.spec.priority and nominee.uid != pod.uid


class FilterRunner:
    """Runs all filters for one pod on an overlay that may change between calls.

    `promised` has the holdings of nominated pods, by row.
    """

    def __init__(
        self,
        framework: Framework,
        ask: PodInfo,
        *,
        overlay: Overlay,
        promised: Mapping[int, Sequence[Holding]],
    ) -> None:
        self.framework = framework
        self.overlay = overlay
        self.prepared = framework.prepare(ask, overlay.ledger)
        self._pod_info = ask
        self._latest = (overlay.ledger.presences.version, self.prepared)
        self._promised = promised
        self._promised_rows = list(promised)

    @property
    def is_over(self) -> bool:
        """Return whether PreFilter rejected the pod or failed."""
        return self.prepared.rejection is not None or bool(self.prepared.error)

    @property
    def is_by_row(self) -> bool:
        """Return whether rows can be evaluated independently."""
        return self.prepared.lasts_by_row and not self.prepared.cluster_checks

    def verdicts(self) -> FilterResults:
        """Filter all rows. The overlay must be unchanged since construction."""
        rows = np.arange(self.overlay.ledger.count)
        return self._with_nominees(self._evaluate(self.prepared, rows), rows)

    def verdicts_now(self, rows: Rows) -> FilterResults:
        """Filter rows in their current state. Several rows require `is_by_row`."""
        assert self.is_by_row or len(rows) <= 1, "these rows are not independent"
        return self._with_nominees(self._evaluate(self._now(), rows), rows)

    def told(self, verdicts: FilterResults, index: int) -> Rejection | None:
        """Return the rejection at `index`, or None if the row passes."""
        code = int(verdicts.rule[index])
        if code == PASSES:
            return None
        detail, is_unresolvable = int(verdicts.detail[index]), bool(verdicts.unresolvable[index])
        return self.framework.refusal(self.prepared, code, detail, is_unresolvable)

    def _with_nominees(self, results: FilterResults, rows: Rows) -> FilterResults:
        """Override the results of rows that fail once nominated pods are added."""
        if not self._promised or self.is_over:
            return results
        found = np.flatnonzero(np.isin(rows, self._promised_rows))
        for at in self._groups(found):
            with_nominated = self._beside_nominees(rows[at])
            rejected = with_nominated.rule != PASSES
            put_results(results, at[rejected], mask_results(with_nominated, rejected))
        return results

    def _groups(self, found: Rows) -> list[Rows]:
        """Split rows into batches that can be evaluated together."""
        if self.is_by_row:
            return [found]
        return [found[index : index + 1] for index in range(len(found))]

    def _beside_nominees(self, rows: Rows) -> FilterResults:
        with self.overlay.trial():
            for row in rows.tolist():
                for holding in self._promised[row]:
                    self.overlay.hold(holding)
            return self._evaluate(self._now(), rows)

    def _now(self) -> PreFilterState:
        """Return the PreFilter state, updated if the pods that it depends on changed."""
        ledger = self.overlay.ledger
        version, prepared = self._latest
        if version != ledger.presences.version or not self.prepared.lasts_by_row:
            prepared = self.framework.prepare_beside(self.prepared, self._pod_info, ledger)
            self._latest = (ledger.presences.version, prepared)
        return prepared

    def _evaluate(self, prepared: PreFilterState, rows: Rows) -> FilterResults:
        return self.framework.evaluate(prepared, self.overlay.ledger, rows)
