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

    With `is_stable`, no ledger change invalidates the state. With `is_row_local`, a change affects
    only its own row and the cluster checks, as long as `cross_node_state` is unchanged.
    """

    node_checks: Checks = ()
    usage_checks: Checks = ()
    cluster_checks: Checks = ()
    nodes: frozenset[str] | None = None
    outside: Rejection | None = None
    restricting: tuple[str, ...] = ()
    rejection: Rejection | None = None
    error: str = ""
    is_stable: bool = True
    is_row_local: bool = True
    cross_node_state: Hashable = None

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
        self._is_stable = True
        self._is_row_local = True
        self._cross_node_state: Hashable = None

    @property
    def is_aborted(self) -> bool:
        """Return whether to skip the remaining plugins.

        After a resolvable rejection they still run, because preemption needs their state.
        """
        rejected = self._rejection is not None and self._rejection.is_unresolvable
        return rejected or bool(self._error)

    def add_plugin(self, plugin: FilterPlugin) -> None:
        """Record that a plugin runs. A cluster-scoped one makes the state unstable."""
        self._is_stable &= plugin.scope is not PluginScope.CLUSTER

    def record_stability(self, *, is_stable: bool) -> None:
        """Record whether a plugin's result survives placements on other rows."""
        self._is_stable &= is_stable
        self._is_row_local &= is_stable

    def record_cross_node_state(self, cross_node_state: Hashable) -> None:
        """Record cross-node state. At most one plugin may have any."""
        if cross_node_state is not None:
            assert self._cross_node_state is None, "only one plugin may have cross-node state"
            self._cross_node_state = cross_node_state
            self._is_stable = False

    def add_check(self, code: int, check: FilterCheck) -> None:
        """Add a plugin's filter check."""
        self._checks.append((code, check))

    def restrict(self, plugin: FilterPlugin, nodes: frozenset[str] | None) -> None:
        """Intersect the candidates with a plugin's nodes; None allows all."""
        if nodes is None:
            return
        self._restricting.append(plugin.name)
        self._nodes = nodes if self._nodes is None else self._nodes & nodes
        if not self._nodes:
            self._rejection = _no_nodes_left(self._restricting)

    def reject(self, rejection: Rejection) -> None:
        """Record a rejection, replacing any earlier one."""
        self._rejection = rejection

    def fail(self, plugin: FilterPlugin, message: str) -> None:
        """Record a plugin error."""
        self._error = f'running PreFilter plugin "{plugin.name}": {message}'

    def build(
        self, first_usage_code: int, *, cluster_codes: frozenset[int] = frozenset()
    ) -> PreFilterState:
        """Build the state. Plugins below `first_usage_code` depend only on the node."""
        later = tuple(entry for entry in self._checks if entry[0] >= first_usage_code)
        return PreFilterState(
            node_checks=tuple(entry for entry in self._checks if entry[0] < first_usage_code),
            usage_checks=tuple(entry for entry in later if entry[0] not in cluster_codes),
            cluster_checks=tuple(entry for entry in later if entry[0] in cluster_codes),
            nodes=self._nodes,
            outside=self._outside(),
            restricting=tuple(self._restricting),
            rejection=self._rejection,
            error=self._error,
            # Rejections and errors do not depend on the ledger.
            is_stable=self._is_stable or self.is_aborted,
            is_row_local=self._is_row_local or self.is_aborted,
            cross_node_state=None if self.is_aborted else self._cross_node_state,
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
