"""TaintToleration: every NoSchedule and NoExecute taint of a node must be tolerated."""

from collections.abc import Callable, Hashable, Sequence
from itertools import chain

import numpy as np

from springtide.base.taints import BLOCKING_EFFECTS, Taint, Toleration, tolerates
from springtide.engine.scheduler.framework.interface import (
    PluginResult,
    PluginScope,
    PreFilterResult,
    PreFilterSuccess,
    RowSelection,
)
from springtide.engine.scheduler.framework.ledger_cache import LedgerCache
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.model.columns import Bool, Int32, Interner
from springtide.model.ledger import Ledger

Taints = tuple[Taint, ...]


class InternedPredicate[KeyT: Hashable]:
    """A predicate evaluated lazily, once per interned value.

    Thousands of nodes typically share a few dozen taint sets.
    """

    __slots__ = ("_interner", "_predicate", "_results")

    def __init__(
        self, interner: Interner[KeyT], predicate: Callable[[Sequence[KeyT]], Sequence[bool]]
    ) -> None:
        self._interner = interner
        self._predicate = predicate
        self._results: Bool = np.zeros(0, np.bool_)

    def lookup(self, codes: Int32) -> Bool:
        """Return the predicate's value for each code."""
        count = len(self._results)
        if count < len(self._interner):
            fresh = self._predicate(self._interner.values[count:])
            self._results = np.concatenate([self._results, np.array(fresh, np.bool_)])
        return self._results.take(codes)


class TaintToleration:
    """The TaintToleration plugin of kube-scheduler, without the gated numeric operators."""

    name = "TaintToleration"
    scope = PluginScope.NODE

    def __init__(self) -> None:
        self._cache: LedgerCache[tuple[Toleration, ...], _TaintCheck] = LedgerCache()

    def prepare(self, info: PodInfo, ledger: Ledger) -> PreFilterResult:
        """Evaluate each distinct taint set once."""
        return PreFilterSuccess(self._evaluate(info, ledger))

    def untolerated(self, info: PodInfo, ledger: Ledger, selected: RowSelection) -> Bool:
        """Return which rows have an untolerated taint."""
        return self._evaluate(info, ledger).evaluate(ledger, selected).rejected

    def _evaluate(self, info: PodInfo, ledger: Ledger) -> _TaintCheck:
        tolerations, taintsets = info.spec.tolerations, ledger.taintsets

        def make() -> _TaintCheck:
            return _TaintCheck(
                InternedPredicate(taintsets, _TolerationIndex(tolerations).untolerated)
            )

        return self._cache.get(taintsets, tolerations, make)


class _TaintCheck:
    def __init__(self, untolerated: InternedPredicate[Taints]) -> None:
        self._untolerated = untolerated

    def evaluate(self, ledger: Ledger, selected: RowSelection) -> PluginResult:
        rejected = self._untolerated.lookup(ledger.taintset[selected.cells])
        return PluginResult(rejected=rejected, unresolvable=rejected)

    def reasons(self, detail: int) -> tuple[str, ...]:
        assert detail
        return ("node(s) had untolerated taint(s)",)


class _TolerationIndex:
    """Tolerations by key. One without a key applies to every taint."""

    def __init__(self, tolerations: Sequence[Toleration]) -> None:
        self._of_any_key = [toleration for toleration in tolerations if not toleration.key]
        self._by_key: dict[str, list[Toleration]] = {}
        for toleration in tolerations:
            if toleration.key:
                self._by_key.setdefault(toleration.key, list(self._of_any_key)).append(toleration)

    def untolerated(self, sets: Sequence[Taints]) -> list[bool]:
        """Return which taint sets contain an untolerated taint."""
        is_untolerated = {taint: self._is_untolerated(taint) for taint in set(chain(*sets))}
        return [any(is_untolerated[taint] for taint in taints) for taints in sets]

    def _is_untolerated(self, taint: Taint) -> bool:
        if taint.effect not in BLOCKING_EFFECTS:
            return False
        tolerations = self._by_key.get(taint.key, self._of_any_key)
        return not any(tolerates(toleration, taint) for toleration in tolerations)
