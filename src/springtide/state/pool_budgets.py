"""Applies the policies and disruption budgets of Karpenter's NodePools to their nodes."""

from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping
from functools import cached_property, lru_cache
from math import inf
from typing import Final, Self

from springtide.base.timestamps import format_timestamp
from springtide.engine.scaledown.results import Unremovable, UnremovableReason
from springtide.model.node import Node
from springtide.model.node_labels import KARPENTER_POOL
from springtide.state.node_managers import is_uninitialized
from springtide.state.present import is_dated, present_s
from springtide.state.usage.availability import is_being_removed
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.disruption_rules import Disruption, PoolBudget, PoolRules, pool_rules

SCHEDULE_STEP_S: Final = 60
"""A budget begins and ends only on a whole minute."""
_PERIODS_MAX: Final = 1000
_HORIZON_S: Final = 366 * 86_400
"""A block of more periods in a row, or a longer one, is reported without its end."""


class PoolBudgets:
    """`rules` is by the name of the pool. `nodes` are all those of the cluster.

    Schedules are evaluated for `now_s`. If that is unknown, one that may block a node does.
    """

    def __init__(
        self, rules: Mapping[str, PoolRules], nodes: Iterable[Node], now_s: float | None
    ) -> None:
        self.rules = rules
        self._nodes = nodes
        self._minute_s = None if now_s is None else now_s - now_s % SCHEDULE_STEP_S

    @classmethod
    def of(cls, decoded: DecodedInput) -> Self:
        """Return the budgets at the time at which an input was read."""
        rules = dict(pool_rules(decoded.pool_objects))
        now_s = present_s(decoded) if rules and is_dated(decoded) else None
        return cls(rules, decoded.nodes, now_s)

    def obstacles(self, node: Node, reason: Disruption) -> Iterator[Unremovable]:
        """Yield what keeps Karpenter from removing a node: its state, and its NodePool's settings."""
        if is_uninitialized(node):
            detail = "Karpenter has not initialized it"
            yield Unremovable(UnremovableReason.NOT_INITIALIZED, detail=detail)
        pool = node.labels.get(KARPENTER_POOL, "")
        if (rules := self.rules.get(pool)) is None:
            return
        is_busy = reason is Disruption.UNDERUTILIZED
        for applies, setting in (
            (rules.replicas is not None, f"replicas: {rules.replicas}"),
            (rules.is_never and reason is not Disruption.DRIFTED, "consolidateAfter: Never"),
            (rules.only_when_empty and is_busy, "consolidationPolicy: WhenEmpty"),
        ):
            if applies:
                yield Unremovable(UnremovableReason.POOL_POLICY, detail=f"{pool} has {setting}")
        if (block := _block(rules.budgets, reason, self._minute_s)) is not None:
            yield Unremovable(UnremovableReason.POOL_BUDGET, detail=pool + block)

    def allowed(self, pool: str, reason: Disruption) -> float:
        """Return how many nodes of a pool may be disrupted at once, which may be infinite."""
        budgets, size = self.in_force.get(pool, ()), len(self._members[pool])
        return min((item.allowed(size) for item in budgets if item.applies(reason)), default=inf)

    @cached_property
    def in_force(self) -> dict[str, tuple[PoolBudget, ...]]:
        """Return by pool the budgets that are known to count now."""
        return {pool: _in_force(item.budgets, self._minute_s) for pool, item in self.rules.items()}

    def disrupted(self, pool: str, draining: Container[str] = ()) -> list[Node]:
        """Return the nodes that use a pool's budget, as in `BuildDisruptionBudgetMapping`."""
        return [
            node
            for node in self._members[pool]
            if not node.is_ready or is_being_removed(node) or node.name in draining
        ]

    @cached_property
    def _members(self) -> defaultdict[str, list[Node]]:
        members = defaultdict[str, list[Node]](list)
        for node in self._nodes:
            if KARPENTER_POOL in node.labels and not is_uninitialized(node):
                members[node.labels[KARPENTER_POOL]].append(node)
        return members


@lru_cache(maxsize=1024)
def _in_force(budgets: tuple[PoolBudget, ...], now_s: float | None) -> tuple[PoolBudget, ...]:
    if any(budget.error for budget in budgets):
        return (PoolBudget(nodes=0),)
    return tuple(budget for budget in budgets if (budget.end_s(now_s) or 0) > (now_s or 0))


@lru_cache(maxsize=1024)
def _block(budgets: tuple[PoolBudget, ...], reason: Disruption, now_s: float | None) -> str | None:
    """Return what follows the pool's name if its budgets allow no disruption, or else None."""
    for budget in budgets:
        if budget.error:
            return f", as one is invalid: {budget.error}"
    zeros = [budget for budget in budgets if budget.is_zero and budget.applies(reason)]
    if not zeros:
        return None
    if any(budget.schedule is None for budget in zeros):
        return ""
    for budget in zeros:
        if budget.end_s(now_s) is None:
            return f", on the schedule {budget.schedule}; the input does not show if that is now"
    assert now_s is not None
    # A period may begin before the previous one has ended, also of another budget.
    until_s = now_s
    for _ in range(_PERIODS_MAX):
        end_s = max(budget.end_s(until_s) or 0 for budget in zeros)
        if end_s <= until_s:
            return f", until {format_timestamp(until_s)}" if until_s > now_s else None
        if (until_s := end_s) > now_s + _HORIZON_S:
            break
    return ", on a schedule that leaves no gap"
