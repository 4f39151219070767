"""Applies the policies and disruption budgets of Karpenter's NodePools to their nodes."""

from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping
from functools import cached_property
from math import inf

from springtide.engine.scaledown.results import Unremovable, UnremovableReason
from springtide.model.node import Node
from springtide.model.node_labels import KARPENTER_POOL
from springtide.state.node_managers import is_uninitialized
from springtide.state.usage.availability import is_being_removed
from springtide.wire.k8s.capacity_holds import Disruption, PoolRules


class PoolHolds:
    """`rules` is by the name of the pool. `nodes` are all those of the cluster."""

    def __init__(self, rules: Mapping[str, PoolRules], nodes: Iterable[Node]) -> None:
        self.rules = rules
        self._nodes = nodes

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
        for budget in rules.budgets:
            if budget.is_zero and budget.applies(reason):
                detail = f"{pool}, on the schedule {budget.schedule}" if budget.schedule else pool
                yield Unremovable(UnremovableReason.POOL_BUDGET, detail=detail)

    def allowed(self, pool: str, reason: Disruption, *, with_schedules: bool) -> float:
        """Return how many nodes of a pool may be disrupted at once, which may be infinite."""
        limits = (
            budget.allowed(len(self._members[pool]))
            for budget in self.rules.get(pool, PoolRules()).budgets
            if budget.applies(reason) and (with_schedules or not budget.schedule)
        )
        return min((limit for limit in limits if limit is not None), default=inf)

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
