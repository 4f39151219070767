"""The nodes whose pods a companion serves, and what keeps each of them in one loop.

The rules are those of `consolidate`, for the other autoscaler's nodes too: a node that it is going
to remove is no place for evicted pods.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import cache, cached_property
from math import inf
from typing import Final

from msgspec.structs import replace

from springtide.apps.autoscaler.companion.group_prices import node_price, with_prices
from springtide.apps.autoscaler.settings import AutoscalerSettings
from springtide.apps.autoscaler.simulation_types import SimulationInput
from springtide.base.annotations import PROTECTED_WITH
from springtide.engine.autoscaler.nominations import hold_nominated
from springtide.engine.scaledown.consolidation import Consolidation, check_node, consolidate
from springtide.engine.scaledown.eligibility import EligibilityChecker
from springtide.engine.scaledown.inputs import ScaleDownInput, ScaleDownOptions
from springtide.engine.scaledown.removal import RemovalSimulator, destination_rows
from springtide.engine.scaledown.results import Unremovable, UnremovableReason
from springtide.engine.scaledown.reuse import workload
from springtide.engine.scaledown.unneeded import live_reason
from springtide.engine.scaleup.plan_types import ScaleUpPlan
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.capacity_request import virtual_owner
from springtide.model.node import Node
from springtide.model.node_labels import KARPENTER_POOL
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.state.cache import ClusterCache
from springtide.state.cluster_state import ClusterState
from springtide.state.companion_pods import CompanionPods
from springtide.state.node_managers import is_uninitialized, node_options
from springtide.state.pool_budgets import PoolBudgets
from springtide.state.scale_down import prepaid_nodes, unrequested_use
from springtide.wire.k8s.disruption_rules import Disruption, PoolRules

_CLUSTER_AUTOSCALER: Final = ScaleDownOptions()


class ServedNodes:
    """`names` are the nodes of the groups that have served pods, and are not leaving.

    `cluster` has the prices and the rules of every node. `groups` are those that follow our flags.
    """

    def __init__(
        self,
        cluster: ScaleDownInput,
        *,
        state: ClusterState,
        cached: ClusterCache,
        inputs: SimulationInput,
        settings: AutoscalerSettings,
        now_s: float,
    ) -> None:
        self.inputs = inputs
        self.now_s = now_s
        self.pods = CompanionPods(state)
        self.cluster = cluster
        self._cache = cached
        self._settings = settings
        self.pools = PoolBudgets(inputs.pool_rules, cached.nodes.values(), now_s)
        self.workload = cache(self._workload_on)
        staying = cluster.group_of.keys() - cluster.deleting
        self.names = {name for name in staying if self.served_pods(name)}
        self.groups = {cluster.group_of[name] for name in self.names if settings.drains_served}
        if self.names:
            self.cluster = self._with_rules(cluster)

    def node(self, name: str) -> Node:
        return self._cache.nodes[name]

    def pool(self, name: str) -> str:
        """Return the name of a node's NodePool, or ''."""
        return self.node(name).labels.get(KARPENTER_POOL, "")

    def served_pods(self, name: str) -> list[Pod]:
        cutoff = self.cluster.priority_cutoff
        pods = (pod for pod in self.workload(name) if pod.spec.priority >= cutoff)
        return [pod for pod in pods if self.pods.serves_on(pod, name)]

    def awaited(self, plan: ScaleUpPlan, arrivals: Iterable[tuple[Pod, str]]) -> Iterator[str]:
        """Yield the nodes that served pods are about to use: running ones, then starting ones."""
        inputs = self.inputs
        for pod, name in arrivals:
            if name in inputs.group_of and (virtual_owner(pod) or self.pods.serves_on(pod, name)):
                yield name
        groups = {step.group.name for step in plan.steps}
        for sized in inputs.groups:
            if isinstance(sized.template, NodeTemplate) and sized.template.inventories:
                groups.add(sized.group.name)
        for name in inputs.starting:
            # The pods of a node that is already protected may be held back until it has started.
            if inputs.group_of[name] in groups or PROTECTED_WITH in self.node(name).annotations:
                yield name

    def removable(
        self,
        names: Collection[str],
        *,
        replaces: bool = False,
        closed: Collection[str] = (),
        places: Sequence[tuple[Pod, str]] = (),
    ) -> Consolidation:
        """Return which of these nodes can go together. If it `replaces` them, they are drifted.

        No pod moves to a `closed` node, or takes the `places` of other pods.
        """
        cluster = replace(self.cluster, excluded={*self.cluster.excluded, *closed})
        if replaces:
            cluster = replace(cluster, node_options=self._any_use(names))
        # Without drains, it is Karpenter that may replace a drifted node.
        is_karpenters = replaces or not self._settings.drains_served
        drifted = self.inputs.drifted if is_karpenters else ()
        hold = cache(lambda name: self._hold(name, is_drifted=name in drifted))
        overlay = Overlay(cluster.tables.ledger)
        with overlay.trial():
            hold_nominated(places, cluster.tables, overlay, cluster.classifier)
            return consolidate(cluster, _CLUSTER_AUTOSCALER, self.now_s, hold, among=names)

    def drift_obstacle(self, name: str) -> Unremovable | None:
        """Return what keeps a drifted node however much room its pods get."""
        cluster = replace(self.cluster, node_options=self._any_use([name]))
        if reason := EligibilityChecker(cluster, _CLUSTER_AUTOSCALER, self.now_s).check(name):
            return Unremovable(reason)
        return self._hold(name, is_drifted=True) or check_node(self.simulator, name).obstacle

    def pool_obstacle(self, name: str, reason: Disruption) -> Unremovable | None:
        pool = self.pool(name)
        if pool and pool not in self.pools.rules:
            return Unremovable(
                UnremovableReason.NOT_EVALUATED, detail=f"NodePool {pool} is unknown"
            )
        return next(self.pools.obstacles(self.node(name), reason), None)

    def budget_left(self, name: str, reason: Disruption) -> float:
        """Return how many more nodes of this one's pool may be disrupted. Our drains count."""
        pool = self.pool(name)
        others = self.pools.disrupted(pool, self.cluster.deleting)
        used = sum(node.name != name for node in others)
        return self.pools.allowed(pool, reason) - used

    def consolidates_after_s(self, name: str) -> float:
        return self.pools.rules.get(self.pool(name), PoolRules()).after_s

    @cached_property
    def checker(self) -> EligibilityChecker:
        return EligibilityChecker(self.cluster, _CLUSTER_AUTOSCALER, self.now_s)

    @cached_property
    def simulator(self) -> RemovalSimulator:
        """Return a simulator that moves no pod, for its rules."""
        overlay = Overlay(self.cluster.tables.ledger)
        return RemovalSimulator(self.cluster, overlay, _CLUSTER_AUTOSCALER, self.now_s)

    def _hold(self, name: str, *, is_drifted: bool) -> Unremovable | None:
        cluster, pods = self.cluster, self.workload(name)
        reason = Disruption.DRIFTED if is_drifted else Disruption.consolidation(is_empty=not pods)
        if obstacle := self.pool_obstacle(name, reason) or unrequested_use(
            cluster, name, self.now_s
        ):
            return obstacle
        if live := live_reason(cluster, name, self.now_s):
            return Unremovable(live)
        return self._downgrade(name) if name in self.names else None

    def _downgrade(self, name: str) -> Unremovable | None:
        """Nodes are drained one by one, so a pod may also land on a node that goes later."""
        simulator, rows = self.simulator, destination_rows(self.cluster)
        whole = [pod for pod in self.workload(name) if simulator.devices.needed_by(pod)]
        for pod_class, pods in simulator.classify(whole):
            if obstacle := simulator.devices.downgrade(pods[0], pod_class, rows):
                return obstacle
        return None

    def _any_use(self, names: Collection[str]) -> dict[str, ScaleDownOptions]:
        """Return the rules by which these nodes go whatever their utilization."""
        options = dict(self.cluster.node_options)
        for name in names:
            options[name] = replace(
                options[name], utilization_threshold=inf, gpu_utilization_threshold=inf
            )
        return options

    def _with_rules(self, cluster: ScaleDownInput) -> ScaleDownInput:
        nodes = tuple(map(self.node, cluster.group_of))
        sized_groups = with_prices(self.inputs.groups) or self.inputs.groups
        by_name = {sized.group.name: sized.group for sized in sized_groups}
        excluded = {*cluster.excluded, *(node.name for node in nodes if is_uninitialized(node))}
        if not self._settings.drains_served:
            # Nothing makes the other autoscaler keep such a node until it has moved our pods there.
            excluded |= cluster.group_of.keys() - self.names
        # If no group has a price, the capacity type alone decides.
        prices = {name: by_name[group].price or 1.0 for name, group in cluster.group_of.items()}
        return replace(
            cluster,
            node_prices={node.name: node_price(node, prices[node.name]) for node in nodes},
            excluded=excluded,
            prepaid=prepaid_nodes(nodes, by_name, cluster.group_of),
            node_options=self._node_options(cluster, nodes),
        )

    def _node_options(
        self, cluster: ScaleDownInput, nodes: tuple[Node, ...]
    ) -> dict[str, ScaleDownOptions]:
        flags = self._settings.scale_down
        overrides = {"allows_smaller_devices": flags.allows_smaller_devices}
        decoded = replace(self._cache.objects, nodes=nodes)
        options = dict.fromkeys(cluster.group_of, replace(_CLUSTER_AUTOSCALER, **overrides))
        options |= node_options(decoded, cluster.group_of, overrides)
        own = {group: flags.for_group(cluster.groups[group]) for group in self.groups}
        return options | {name: own[g] for name, g in cluster.group_of.items() if g in own}

    def _workload_on(self, name: str) -> Sequence[Pod]:
        return workload(self.cluster, name, self.now_s)
