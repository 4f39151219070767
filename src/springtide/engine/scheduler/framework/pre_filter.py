"""Combines the PreFilter results of all plugins.

Sets of allowed node names are intersected. The rejection for other nodes names the plugins that
restricted the set.
"""

from collections.abc import Hashable, Iterable, Sequence
from operator import itemgetter

import msgspec

from springtide.engine.scheduler.framework.filter_results import Checks
from springtide.engine.scheduler.framework.interface import FilterCheck, FilterPlugin, PluginScope
from springtide.model.rejection import Rejection


class PreFilterState(msgspec.Struct, frozen=True, kw_only=True):
    """The PreFilter state of one pod on one ledger.

    Checks are paired with their plugin codes. `node_checks` depend only on the node, `usage_checks`
    also on its pods, and `cluster_checks` also on other nodes.

    `nodes`, unless None, are the only candidates, as set by the `restricting` plugins; `outside` is
    the rejection for all others. `rejection` and `error` apply to every row.

    With `is_lasting`, no ledger change invalidates the state. With `lasts_by_row`, a change affects
    only its own row and the cluster checks, as long as `elsewhere` is unchanged.
    """

    node_checks: Checks = ()
    usage_checks: Checks = ()
    cluster_checks: Checks = ()
    nodes: frozenset[str] | None = None
    outside: Rejection | None = None
    restricting: tuple[str, ...] = ()
    rejection: Rejection | None = None
    error: str = ""
    is_lasting: bool = True
    lasts_by_row: bool = True
    elsewhere: Hashable = None

    @property
    def later_checks(self) -> Checks:
        """Return the usage and cluster checks in plugin order."""
        if not self.cluster_checks:
            return self.usage_checks
        return tuple(sorted((*self.usage_checks, *self.cluster_checks), key=itemgetter(0)))


class PreFilterBuilder:
    """Accumulates PreFilter results."""

    def __init__(self) -> None:
        self._checks: list[tuple[int, FilterCheck]] = []
        self._rejection: Rejection | None = None
        self._error = ""
        self._nodes: frozenset[str] | None = None
        self._restricting: list[str] = []
        self._is_lasting = True
        self._lasts_by_row = True
        self._elsewhere: Hashable = None

    @property
    def is_over(self) -> bool:
        """Return whether to skip the remaining plugins.

        After a resolvable rejection they still run, because preemption needs their state.
        """
        rejected = self._rejection is not None and self._rejection.is_unresolvable
        return rejected or bool(self._error)

    def ask(self, rule: FilterPlugin) -> None:
        """Record that a plugin runs. A cluster-scoped one makes the state non-lasting."""
        self._is_lasting &= rule.reads is not PluginScope.CLUSTER

    def last(self, *, is_lasting: bool) -> None:
        """Record whether a plugin's result survives placements on other rows."""
        self._is_lasting &= is_lasting
        self._lasts_by_row &= is_lasting

    def read(self, elsewhere: Hashable) -> None:
        """Record cross-node state. At most one plugin may have any."""
        if elsewhere is not None:
            assert self._elsewhere is None, "only one plugin may have cross-node state"
            self._elsewhere = elsewhere
            self._is_lasting = False

    def check(self, code: int, check: FilterCheck) -> None:
        """Add a plugin's filter check."""
        self._checks.append((code, check))

    def restrict(self, rule: FilterPlugin, nodes: frozenset[str] | None) -> None:
        """Intersect the candidates with a plugin's nodes; None allows all."""
        if nodes is None:
            return
        self._restricting.append(rule.name)
        self._nodes = nodes if self._nodes is None else self._nodes & nodes
        if not self._nodes:
            self._rejection = _no_nodes_left(self._restricting)

    def reject(self, refusal: Rejection) -> None:
        """Record a rejection, replacing any earlier one."""
        self._rejection = refusal

    def fail(self, rule: FilterPlugin, message: str) -> None:
        """Record a plugin error."""
        self._error = f'running PreFilter plugin "{rule.name}": {message}'

    def prepared(
        self, first_usage_code: int, *, cluster_codes: frozenset[int] = frozenset()
    ) -> PreFilterState:
        """Build the state. Plugins below `first_usage_code` depend only on the node."""
        later = tuple(each for each in self._checks if each[0] >= first_usage_code)
        return PreFilterState(
            node_checks=tuple(each for each in self._checks if each[0] < first_usage_code),
            usage_checks=tuple(each for each in later if each[0] not in cluster_codes),
            cluster_checks=tuple(each for each in later if each[0] in cluster_codes),
            nodes=self._nodes,
            outside=self._outside(),
            restricting=tuple(self._restricting),
            rejection=self._rejection,
            error=self._error,
            # Rejections and errors do not depend on the ledger.
            is_lasting=self._is_lasting or self.is_over,
            lasts_by_row=self._lasts_by_row or self.is_over,
            elsewhere=None if self.is_over else self._elsewhere,
        )

    def _outside(self) -> Rejection | None:
        if self._error:
            return _unresolvable(self._error)
        if self._rejection is not None or self._nodes is None:
            return self._rejection
        return _unresolvable(f"node(s) didn't satisfy plugin(s) {_listed(self._restricting)}")


def _no_nodes_left(restricting: Sequence[str]) -> Rejection:
    if len(restricting) == 1:
        return _unresolvable(f"node(s) didn't satisfy plugin {restricting[0]}")
    return _unresolvable(f"node(s) didn't satisfy plugin(s) {_listed(restricting)} simultaneously")


def _listed(names: Iterable[str]) -> str:
    return f"[{' '.join(sorted(names))}]"


def _unresolvable(reason: str) -> Rejection:
    """Return a rejection that belongs to no plugin."""
    return Rejection(rule="", reasons=(reason,), is_unresolvable=True)
