"""TaintToleration: prefers nodes with fewer untolerated PreferNoSchedule taints."""

from collections.abc import Sequence

import numpy as np

from springtide.base.taints import PREFER_NO_SCHEDULE, Taint, Toleration, tolerates
from springtide.engine.scheduler.framework.interface import RowSelection
from springtide.engine.scheduler.framework.ledger_cache import LedgerCache
from springtide.engine.scheduler.scoring.interface import ScoreResult, normalize
from springtide.engine.scheduler.scoring.pod_info import ScoringPodInfo
from springtide.model.columns import Int32, Int64, Interner
from springtide.model.ledger import Ledger

TaintSets = Interner[tuple[Taint, ...]]


class TaintTolerationScore:
    """The TaintToleration plugin of kube-scheduler, without the gated numeric operators."""

    name = "TaintToleration"

    def __init__(self) -> None:
        self._recent: LedgerCache[tuple[Toleration, ...], _IntolerableCounts] = LedgerCache()

    def score(self, ask: ScoringPodInfo, ledger: Ledger, selected: RowSelection) -> ScoreResult:
        """Count the taints of each distinct set once."""
        tolerations = ask.framework.spec.tolerations
        counts = self._recent.get(
            ledger.taintsets, tolerations, lambda: _IntolerableCounts(tolerations, ledger.taintsets)
        )
        return normalize(counts.of(ledger.taintset[selected.cells]), reverse=True)


class _IntolerableCounts:
    """The number of untolerated PreferNoSchedule taints in each taint set."""

    def __init__(self, tolerations: Sequence[Toleration], taintsets: TaintSets) -> None:
        self._tolerations = tolerations
        self._taintsets = taintsets
        self._counts: Int64 = np.zeros(0, np.int64)

    def of(self, codes: Int32) -> Int64:
        known = len(self._counts)
        if known < len(self._taintsets):
            fresh = [self._count(taints) for taints in self._taintsets.values[known:]]
            self._counts = np.concatenate([self._counts, np.array(fresh, np.int64)])
        return self._counts.take(codes)

    def _count(self, taints: Sequence[Taint]) -> int:
        return sum(
            taint.effect == PREFER_NO_SCHEDULE
            and not any(tolerates(each, taint) for each in self._tolerations)
            for taint in taints
        )
