"""TaintToleration: every NoSchedule and NoExecute taint of a node must be tolerated."""

from collections.abc import Callable, Hashable, Sequence
from itertools import chain
from typing import Generic, TypeVar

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

KeyT = TypeVar("KeyT", bound=Hashable)

Taints = tuple[Taint, ...]


class InternedPredicate(Generic[KeyT]):
    """A predicate evaluated lazily, once per interned value.

    Thousands of nodes typically share a few dozen taint sets.
    """

    __slots__ = ("_answers", "_interner", "_predicate")

    def __init__(
        self, interner: Interner[KeyT], ask: Callable[[Sequence[KeyT]], Sequence[bool]]
    ) -> None:
        self._interner = interner
        self._predicate = ask
        self._answers: Bool = np.zeros(0, np.bool_)

    def of(self, codes: Int32) -> Bool:
        """Return the predicate's value for each code."""
        known = len(self._answers)
        if known < len(self._interner):
            fresh = self._predicate(self._interner.values[known:])
            self._answers = np.concatenate([self._answers, np.array(fresh, np.bool_)])
        return self._answers.take(codes)


class TaintToleration:
    """The TaintToleration plugin of kube-scheduler, without the gated numeric operators."""

    name = "TaintToleration"
    reads = PluginScope.NODE

    def __init__(self) -> None:
        self._recent: LedgerCache[tuple[Toleration, ...], _TaintCheck] = LedgerCache()

    def prepare(self, ask: PodInfo, ledger: Ledger) -> PreFilterResult:
        """Evaluate each distinct taint set once."""
        return PreFilterSuccess(self._evaluate(ask, ledger))

    def repelled(self, ask: PodInfo, ledger: Ledger, selected: RowSelection) -> Bool:
        """Return which rows have an untolerated taint."""
        return self._evaluate(ask, ledger).evaluate(ledger, selected).refused

    def _evaluate(self, ask: PodInfo, ledger: Ledger) -> "_TaintCheck":
        tolerations, taintsets = ask.spec.tolerations, ledger.taintsets

        def make() -> _TaintCheck:
            return _TaintCheck(InternedPredicate(taintsets, _TolerationIndex(tolerations).repelled))

        return self._recent.get(taintsets, tolerations, make)


class _TaintCheck:
    def __init__(self, repelled: InternedPredicate[Taints]) -> None:
        self._repelled = repelled

    def evaluate(self, ledger: Ledger, selected: RowSelection) -> PluginResult:
        rejected = self._repelled.of(ledger.taintset[selected.cells])
        return PluginResult(refused=rejected, unresolvable=rejected)

    def reasons(self, detail: int) -> tuple[str, ...]:
        assert detail
        return ("node(s) had untolerated taint(s)",)


class _TolerationIndex:
    """Tolerations by key. One without a key applies to every taint."""

    def __init__(self, tolerations: Sequence[Toleration]) -> None:
        self._of_any_key = [each for each in tolerations if not each.key]
        self._by_key: dict[str, list[Toleration]] = {}
        for each in tolerations:
            if each.key:
                self._by_key.setdefault(each.key, list(self._of_any_key)).append(each)

    def repelled(self, sets: Sequence[Taints]) -> list[bool]:
        """Return which taint sets contain an untolerated taint."""
        untolerated = {taint: self._keeps_away(taint) for taint in set(chain(*sets))}
        return [any(untolerated[taint] for taint in taints) for taints in sets]

    def _keeps_away(self, taint: Taint) -> bool:
        if taint.effect not in BLOCKING_EFFECTS:
            return False
        tolerations = self._by_key.get(taint.key, self._of_any_key)
        return not any(tolerates(each, taint) for each in tolerations)
