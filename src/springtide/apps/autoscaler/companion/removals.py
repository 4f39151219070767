"""Decides which nodes a companion protects from the other autoscaler, and which it drains.

Both follow from one search, that of `consolidate`. Without drains, the served nodes that cannot go
are protected. With drains, all served nodes are, until we have emptied them.
"""

from collections import Counter
from collections.abc import Container, Iterable, Iterator, Sequence, Set
from math import inf
from typing import Final

from msgspec.structs import replace

from springtide.apps.autoscaler.companion.served_nodes import ServedNodes
from springtide.apps.autoscaler.companion.successors import Successors, real_pods
from springtide.apps.autoscaler.companion.swings import Swings
from springtide.apps.autoscaler.settings import AutoscalerSettings
from springtide.apps.autoscaler.simulation_types import Simulation
from springtide.engine.scaledown import NodeRemoval, UnremovableReason
from springtide.engine.scaledown.consolidation import Consolidation, is_busy
from springtide.engine.scaledown.unneeded import UNREMOVABLE, UnneededNodes
from springtide.wire.k8s.capacity_holds import Disruption

_NOTHING: Final = Consolidation(removed=(), destinations={}, unremovable={}, utilization={})


class CompanionRemovals(UnneededNodes):
    """Only served nodes become `unneeded`. The other autoscaler removes the rest by itself."""

    def __init__(self, settings: AutoscalerSettings, successors: Successors) -> None:
        self._successors = successors
        self._settings = settings
        self._swings = Swings(settings.swing_s)
        super().__init__(settings.scale_down)

    def reset(self) -> None:
        super().reset()
        self._last = _NOTHING
        self._searched: set[str] = set()
        self._next_search_s = -inf
        self._budgets: dict[str, tuple[str, float]] = {}

    def update(self, nodes: ServedNodes, awaited: Set[str], simulation: Simulation) -> Simulation:
        """Return the simulation with the nodes to protect, including the `awaited` ones."""
        protected = set(awaited)
        if self._settings.drains_served:
            protected |= nodes.names | self._find_drains(nodes, simulation)
            blocked = self._successors.blocked(nodes.now_s)
        else:
            # The other autoscaler evicts all pods of a node at once, so no order can help.
            result = self._search(nodes)
            protected |= nodes.names - set(result.removed).difference(result.orders)
            drifted = sorted(protected & nodes.inputs.drifted)
            blocked = dict.fromkeys(drifted, UNREMOVABLE[UnremovableReason.NO_DRAINS])
        has_recheck = nodes.names and self._next_search_s > nodes.now_s
        return replace(
            simulation,
            protected=protected & nodes.cluster.group_of.keys(),
            drained_groups=nodes.groups,
            replaced=set(self._successors.replaced),
            blocked_drifts=blocked,
            forbidden_drains=dict(_forbidden_drains(nodes)),
            expires_s=min(simulation.expires_s, self._next_search_s if has_recheck else inf),
        )

    def due(
        self, now_s: float, in_progress: Sequence[NodeRemoval] = (), released: Container[str] = ()
    ) -> tuple[list[NodeRemoval], dict[str, UnremovableReason]]:
        """Also keep to the disruption budgets of the NodePools."""
        due, waiting = super().due(now_s, in_progress, released)
        started = Counter[str]()
        for removal in due:
            pool, left = self._budgets[removal.node]
            if started[pool] < left:
                started[pool] += 1
            else:
                waiting[removal.node] = UnremovableReason.POOL_BUDGET_USED
        return [removal for removal in due if removal.node not in waiting], waiting

    def _find_drains(self, nodes: ServedNodes, simulation: Simulation) -> set[str]:
        """Record the nodes to drain, and return those that their pods are going to need."""
        successors, now_s = self._successors, nodes.now_s
        # Consolidation waits for a replacement, because it could take the room of its pods.
        reason = Disruption.DRIFTED if successors.replaced else Disruption.UNDERUTILIZED
        if reason is Disruption.UNDERUTILIZED:
            result = self._search(nodes)
        elif successors.is_ready:
            result = nodes.removable(successors.replaced, replaces=True)
        else:
            result = _NOTHING
        removals = [_removal(nodes, name, result) for name in result.removed if name in nodes.names]
        self._budgets = {
            item.node: (nodes.pool(item.node), nodes.budget_left(item.node, reason))
            for item in removals
        }
        self._swings.observe(
            now_s,
            unneeded=self._budgets.keys() - successors.replaced.keys(),
            draining=nodes.inputs.draining,
            is_growing=any(real_pods(increase.pods) for increase in simulation.increases),
        )
        self._explain(nodes, result)
        swing_s = self._swings.wait_s(now_s)
        self._record(
            nodes.cluster,
            removals,
            now_s,
            lambda name: max(swing_s, nodes.consolidates_after_s(name)),
        )
        _, waiting = self.due(now_s, released=self.unneeded)
        limits = {name: UNREMOVABLE[limit] for name, limit in waiting.items()}
        successors.judge(nodes, {**result.unremovable, **limits})
        if reason is Disruption.DRIFTED:
            return successors.destinations if successors.replaced else set()
        possible = (removal for removal in removals if removal.node not in waiting)
        return set(_destinations(nodes, possible, result))

    def _search(self, nodes: ServedNodes) -> Consolidation:
        """Try all nodes at each recheck and for a new candidate, and else those that could go.

        If each node had its own recheck, a cheap one could be drained before a dear one is tried.
        """
        cluster, now_s = nodes.cluster, nodes.now_s
        usable = cluster.group_of.keys() - {*cluster.excluded, *cluster.deleting}
        candidates = {name for name in nodes.names & usable if not nodes.checker.check(name)}
        if not candidates:
            self._last = _NOTHING
        elif now_s >= self._next_search_s or not candidates <= self._searched:
            self._next_search_s = now_s + self._options.recheck_s
            self._last = nodes.removable(usable)
        elif candidates.isdisjoint(self._last.removed):
            self._last = replace(_NOTHING, unremovable=self._last.unremovable)
        else:
            result = nodes.removable(usable.intersection(self._last.removed))
            self._last = replace(
                result, unremovable={**self._last.unremovable, **result.unremovable}
            )
        self._searched = candidates
        # The simulator refers to this loop's state.
        self._last = replace(self._last, simulator=None)
        return self._last

    def _explain(self, nodes: ServedNodes, result: Consolidation) -> None:
        """Set `unremovable`, and list the served nodes that are at most half used."""
        checker, self.unremovable = nodes.checker, {}
        for name in nodes.names.difference(result.removed, self._successors.replaced):
            reason = checker.check(name)
            if obstacle := result.unremovable.get(name, reason and UNREMOVABLE[reason]):
                self.unremovable[name] = obstacle
        idle = checker.idle_device_nodes(nodes.names)
        self._idle = [name for name in idle if not is_busy(checker.utilization(name))]


def _removal(nodes: ServedNodes, name: str, result: Consolidation) -> NodeRemoval:
    cluster = nodes.cluster
    pods = result.orders.get(name) or cluster.pods_on(name)
    return NodeRemoval(
        node=name,
        group=cluster.group_of[name],
        pods=tuple(pod for pod in pods if pod.uid in result.destinations),
        is_ordered=name in result.orders,
        is_atomic=cluster.groups[cluster.group_of[name]].group.is_zero_or_max,
    )


def _destinations(
    nodes: ServedNodes, removals: Iterable[NodeRemoval], result: Consolidation
) -> Iterator[str]:
    for removal in removals:
        for pod in removal.pods:
            if nodes.pods.serves_on(pod, name := result.destinations[pod.uid]):
                yield name


def _forbidden_drains(nodes: ServedNodes) -> Iterator[tuple[str, str]]:
    """Yield the unfinished drains that a NodePool no longer allows, with the reason."""
    for name in filter(nodes.workload, nodes.inputs.draining):
        obstacle = nodes.pool_obstacle(name, Disruption.UNDERUTILIZED)
        if obstacle and name in nodes.inputs.drifted:
            obstacle = nodes.pool_obstacle(name, Disruption.DRIFTED)
        if obstacle:
            yield name, obstacle.message
