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
        self._cache: LedgerCache[tuple[Toleration, ...], _IntolerableCounts] = LedgerCache()

    def score(self, info: ScoringPodInfo, ledger: Ledger, selected: RowSelection) -> ScoreResult:
        """Count the taints of each distinct set once."""
        tolerations = info.base.spec.tolerations
        counts = self._cache.get(
            ledger.taintsets, tolerations, lambda: _IntolerableCounts(tolerations, ledger.taintsets)
        )
        return normalize(counts.lookup(ledger.taintset[selected.cells]), reverse=True)


class _IntolerableCounts:
    """The number of untolerated PreferNoSchedule taints in each taint set."""

    def __init__(self, tolerations: Sequence[Toleration], taintsets: TaintSets) -> None:
        self._tolerations = tolerations
        self._taintsets = taintsets
        self._counts: Int64 = np.zeros(0, np.int64)

    def lookup(self, codes: Int32) -> Int64:
        cached = len(self._counts)
        if cached < len(self._taintsets):
            added = [self._count(taints) for taints in self._taintsets.values[cached:]]
            self._counts = np.concatenate([self._counts, np.array(added, np.int64)])
        return self._counts.take(codes)

    def _count(self, taints: Sequence[Taint]) -> int:
        return sum(
            taint.effect == PREFER_NO_SCHEDULE
            and not any(tolerates(toleration, taint) for toleration in self._tolerations)
            for taint in taints
        )
