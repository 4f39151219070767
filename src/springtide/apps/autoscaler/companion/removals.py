"""Decides which nodes a companion protects from the other autoscaler, and which it drains.

Both follow from one search, that of `consolidate`. Without drains, the served nodes that cannot go
are protected. With drains, all served nodes are, until we have emptied them.
"""

from collections import Counter, defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence, Set
from functools import partial
from math import inf
from typing import Final

from msgspec.structs import replace

from springtide.apps.autoscaler.companion.served_nodes import ServedNodes
from springtide.apps.autoscaler.companion.stand_ins import real_pods
from springtide.apps.autoscaler.companion.successors import Successors, after_search
from springtide.apps.autoscaler.companion.swings import Swings
from springtide.apps.autoscaler.explanations import kept_node
from springtide.apps.autoscaler.settings import AutoscalerSettings
from springtide.apps.autoscaler.simulation_types import Simulation
from springtide.engine.scaledown.consolidation import Consolidation, is_busy
from springtide.engine.scaledown.results import NodeRemoval, Unremovable, UnremovableReason
from springtide.engine.scaledown.unneeded import UNREMOVABLE, UnneededNodes
from springtide.state.pool_budgets import SCHEDULE_STEP_S
from springtide.wire.k8s.disruption_rules import Disruption

_NO_DRAINS: Final = UNREMOVABLE[UnremovableReason.NO_DRAINS]
_NOTHING: Final = Consolidation(removed=(), destinations={}, unremovable={}, utilization={})


class CompanionRemovals(UnneededNodes):
    """Only served nodes become `unneeded`. The other autoscaler removes the rest by itself."""

    def __init__(self, settings: AutoscalerSettings) -> None:
        self._settings = settings
        self._swings: dict[str, Swings] = {}
        super().__init__(settings.scale_down)

    def reset(self) -> None:
        super().reset()
        self._last = _NOTHING
        self._searched: set[str] = set()
        self._next_search_s = -inf
        self._searched_budgets: object = None
        self._budgets: dict[str, tuple[str, float]] = {}

    def update(
        self, nodes: ServedNodes, awaited: Set[str], step: Successors, simulation: Simulation
    ) -> Simulation:
        """Return the simulation with the nodes to protect, including the `awaited` ones."""
        protected = set(awaited)
        if self._settings.drains_served:
            step, destinations = self._find_drains(nodes, step, simulation)
            protected |= nodes.names | destinations
            blocked = step.reported(nodes.now_s)
        else:
            # The other autoscaler evicts all pods of a node at once, so no order can help.
            result = self._search(nodes, step)
            protected |= nodes.names - set(result.removed).difference(result.orders)
            drifted = sorted(protected & nodes.inputs.drifted)
            blocked = {name: kept_node(name, _NO_DRAINS) for name in drifted}
        return replace(
            simulation,
            protected=protected & nodes.cluster.group_of.keys(),
            drained_groups=nodes.groups,
            replaced=set(step.replaced),
            blocked_drifts=blocked,
            drift_timers=step.timers,
            forbidden_drains=dict(_forbidden_drains(nodes)),
            expires_s=min(simulation.expires_s, self._expires_s(nodes)),
        )

    def _expires_s(self, nodes: ServedNodes) -> float:
        """Return when the next search is due, or a scheduled budget may begin or end."""
        now_s, times = nodes.now_s, [inf]
        if nodes.names and self._next_search_s > now_s:
            times.append(self._next_search_s)
        if any(item.schedule for rules in nodes.pools.rules.values() for item in rules.budgets):
            times.append(now_s - now_s % SCHEDULE_STEP_S + SCHEDULE_STEP_S)
        return min(times)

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

    def _find_drains(
        self, nodes: ServedNodes, step: Successors, simulation: Simulation
    ) -> tuple[Successors, set[str]]:
        """Record the nodes to drain. Return the final step, and the nodes that pods will need."""
        now_s, ready = nodes.now_s, step.ready(nodes)
        # 1. Search for both kinds of drain, each around the room that the batches count on.
        replacements = _NOTHING
        if ready:
            closed, places = step.replaced.keys() - ready, step.places(without=ready)
            replacements = nodes.removable(ready, replaces=True, closed=closed, places=places)
        consolidation = self._search(nodes, step)
        # The last full search may be older than a batch.
        obstacles = {
            name: obstacle
            for name, obstacle in consolidation.unremovable.items()
            if name not in step.replaced
        }
        obstacles |= replacements.unremovable
        unneeded = _removals(nodes, consolidation)
        removals = [*_removals(nodes, replacements), *unneeded]

        # 2. Apply the budgets and the timers, pool by pool.
        self._budgets = {}
        for name in (removal.node for removal in removals):
            reason = Disruption.DRIFTED if name in step.replaced else Disruption.UNDERUTILIZED
            self._budgets[name] = nodes.pool(name), nodes.budget_left(name, reason)
        self._observe_swings(nodes, unneeded, simulation)
        self._explain(nodes, nodes.names.difference(self._budgets, step.replaced), obstacles)
        self._record(nodes.cluster, removals, now_s, partial(self._least_wait_s, nodes))

        # 3. What still keeps a node of a batch may end its attempt.
        _, waiting = self.due(now_s, released=self.unneeded)
        obstacles |= {name: UNREMOVABLE[limit] for name, limit in waiting.items()}
        step = after_search(step, nodes, obstacles, self._settings)
        possible = (removal for removal in unneeded if removal.node not in waiting)
        destinations = set(_destinations(nodes, possible, consolidation))
        return step, destinations.union(name for _, name in step.places())

    def _observe_swings(
        self, nodes: ServedNodes, unneeded: Iterable[NodeRemoval], simulation: Simulation
    ) -> None:
        inputs, by_pool = nodes.inputs, defaultdict(set)
        for removal in unneeded:
            by_pool[inputs.pool(removal.group)].add(removal.node)
        growing = {inputs.pool(item.group) for item in simulation.increases if real_pods(item.pods)}
        for pool in by_pool.keys() - self._swings.keys():
            self._swings[pool] = Swings(self._settings.swing_s)
        for pool, swings in self._swings.items():
            swings.observe(
                nodes.now_s,
                unneeded=by_pool[pool],
                draining=inputs.draining,
                is_growing=pool in growing,
            )

    def _least_wait_s(self, nodes: ServedNodes, name: str) -> float:
        swings = self._swings.get(nodes.inputs.pool(nodes.cluster.group_of[name]))
        swing_s = swings.wait_s(nodes.now_s) if swings else 0.0
        return max(swing_s, nodes.consolidates_after_s(name))

    def _search(self, nodes: ServedNodes, step: Successors) -> Consolidation:
        """Try all nodes at each recheck and for a new candidate, and else those that could go.

        If each node had its own recheck, a cheap one could be drained before a dear one is tried.
        """
        cluster, now_s = nodes.cluster, nodes.now_s
        usable = cluster.group_of.keys() - {*cluster.excluded, *cluster.deleting}
        # A pool's consolidation waits for its batch, whose budget and new nodes it would take.
        if replacing := set(map(nodes.pool, step.replaced)):
            usable -= {name for name in nodes.names if nodes.pool(name) in replacing}
        removable = partial(nodes.removable, closed=step.replaced, places=step.places())
        candidates = {name for name in nodes.names & usable if not nodes.checker.check(name)}
        is_new = not candidates <= self._searched or nodes.pools.in_force != self._searched_budgets
        if not candidates:
            self._last = _NOTHING
        elif now_s >= self._next_search_s or is_new:
            self._next_search_s = now_s + self._options.recheck_s
            self._last = removable(usable)
        elif candidates.isdisjoint(self._last.removed):
            self._last = replace(_NOTHING, unremovable=self._last.unremovable)
        else:
            result = removable(usable.intersection(self._last.removed))
            self._last = replace(
                result, unremovable={**self._last.unremovable, **result.unremovable}
            )
        self._searched, self._searched_budgets = candidates, nodes.pools.in_force
        # The simulator refers to this loop's state.
        self._last = replace(self._last, simulator=None)
        return self._last

    def _explain(
        self, nodes: ServedNodes, staying: Iterable[str], obstacles: Mapping[str, Unremovable]
    ) -> None:
        """Set `unremovable`, and list the served nodes that are at most half used."""
        checker, self.unremovable = nodes.checker, {}
        for name in staying:
            reason = checker.check(name)
            if obstacle := obstacles.get(name, reason and UNREMOVABLE[reason]):
                self.unremovable[name] = obstacle
        idle = checker.idle_device_nodes(nodes.names)
        self._idle = [name for name in idle if not is_busy(checker.utilization(name))]


def _removals(nodes: ServedNodes, result: Consolidation) -> list[NodeRemoval]:
    return [_removal(nodes, name, result) for name in result.removed if name in nodes.names]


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
