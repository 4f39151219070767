"""Gets the pods of a node that must go their next node before they are evicted.

Karpenter does that only for the pods that it can place. The plan therefore gets a *stand-in* for
each served pod of a terminating node, and of the drifted nodes that are being replaced.
Nothing is stored: after a restart, the same stand-ins find the nodes that were requested for them.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.apps.autoscaler.companion.served_nodes import ServedNodes
from springtide.apps.autoscaler.settings import AutoscalerSettings
from springtide.engine.scaledown import Unremovable, UnremovableReason, as_pending
from springtide.engine.scaledown.backoff import DrainBackoff
from springtide.engine.scaledown.drainability import DRAIN_TAINTS
from springtide.engine.scaledown.results import BlockingReason
from springtide.engine.scaleup.plan_types import ScaleUpPlan
from springtide.engine.scaleup.unschedulable import UnschedulablePods
from springtide.model.node_labels import INSTANCE_TYPE
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.wire.k8s.capacity_holds import Disruption

_SUFFIX: Final = ":successor"
"""Makes a stand-in a projected pod, to which nothing is written."""
_PASSING: Final = frozenset(
    {BlockingReason.BUDGET, UnremovableReason.RESERVED, UnremovableReason.POOL_BUDGET_USED}
)
"""The obstacles that a replacement waits out, since the previous drain may have caused them."""
STALLED_S: Final = 300.0
"""Such an obstacle, or the lack of a successor, is reported after this long without progress."""
_NO_SUCCESSOR: Final = Unremovable(UnremovableReason.NO_SUCCESSOR)
_BUDGET_USED: Final = Unremovable(UnremovableReason.POOL_BUDGET_USED)


def is_stand_in(pod: Pod) -> bool:
    return pod.name.endswith(_SUFFIX)


class Successors:
    """Replaces drifted nodes in batches. Call `choose`, then `take` with the plan, then `judge`.

    `replaced` has the batch, with the time of its last progress. It `is_ready` when all of its
    pods fit nodes that have their devices.
    """

    def __init__(self, settings: AutoscalerSettings) -> None:
        self.replaced: dict[str, float] = {}
        self.is_ready = False
        self.destinations: set[str] = set()
        """The running nodes on which the plan puts the pods of the batch."""
        self.leaving: list[Pod] = []
        """The stand-ins of the terminating nodes."""
        self._settings = settings
        self._patience_s = settings.registry.provision_s + settings.registry.startup_s
        self._origins: dict[str, str] = {}
        """The node of the batch for each of its stand-ins, by UID."""
        self._dropped: set[str] = set()
        self._blocked: dict[str, Unremovable] = {}
        self._waiting_s: dict[str, float] = {}
        self._failures: dict[str, tuple[DrainBackoff, Unremovable]] = {}
        self._terminating_s: dict[str, float] = {}

    def choose(self, nodes: ServedNodes | None) -> list[Pod]:
        """Return the stand-ins to plan for. Without `nodes`, none is drifted or terminating."""
        self._blocked, self._origins, self._dropped, self.leaving = {}, {}, set(), []
        if nodes is None:
            self.replaced, self._failures, self._terminating_s, self._waiting_s = {}, {}, {}, {}
            return []
        self.leaving = self._of_terminating(nodes)
        if not self._settings.drains_served:
            return self.leaving
        self._update_batch(nodes)
        stand_ins = list(self.leaving)
        for name in self.replaced:
            for pod in self._moved_pods(nodes, name):
                stand_ins.append(_stand_in(_with_own_type(pod, nodes)))
                self._origins[stand_ins[-1].uid] = name
        return stand_ins

    def cordon(self, overlay: Overlay) -> None:
        """Empty and close the nodes of the batch for a plan. They still count for all limits."""
        ledger = overlay.ledger
        rows = {ledger.rows[name] for name in self.replaced}
        holdings = ledger.holdings.items() if rows else ()
        overlay.release_all([uid for uid, holding in holdings if holding.row in rows])
        for row in rows:
            node = ledger.nodes[row]
            cordoned = replace(node, taints=(*node.taints, *DRAIN_TAINTS))
            overlay.replace_node(row, cordoned, ledger.inventories_at(row))

    def without_dropped(self, pods: Sequence[Pod]) -> Sequence[Pod]:
        return [pod for pod in pods if pod.uid not in self._dropped] if self._dropped else pods

    def drop_unhelped(self, plan: ScaleUpPlan, now_s: float) -> bool:
        """Give up the nodes of which a pod gets no place, and return whether there were any."""
        retry = DrainBackoff(until=now_s + self._settings.scale_down.recheck_s)
        for stuck in plan.unschedulable if self._origins else ():
            names = {self._origins.get(pod.uid, "") for pod in stuck.pods}
            for name in names & self.replaced.keys():
                self._give_up(name, _no_successor(stuck), retry)
        dropped = [uid for uid, name in self._origins.items() if name not in self.replaced]
        for uid in dropped:
            del self._origins[uid]
        self._dropped.update(dropped)
        return bool(dropped)

    def take(self, plan: ScaleUpPlan) -> ScaleUpPlan:
        """Return the plan with stand-ins only on its new nodes."""
        if not (self._origins or self.leaving):
            return plan
        placed = {pod.uid: name for pod, name in plan.on_existing if pod.uid in self._origins}
        self.is_ready = len(placed) == len(self._origins)
        self.destinations = set(placed.values())
        stuck = (replace(item, pods=real_pods(item.pods)) for item in plan.unschedulable)
        return replace(
            plan,
            on_existing=tuple(pair for pair in plan.on_existing if not is_stand_in(pair[0])),
            unschedulable=tuple(item for item in stuck if item.pods),
        )

    def judge(self, nodes: ServedNodes, obstacles: Mapping[str, Unremovable]) -> None:
        """Give up the nodes of the batch that cannot be drained after all, or that take too long."""
        now_s = nodes.now_s
        if _is_draining(nodes):
            # The pods of that drain may take room that the plan has counted on.
            self.replaced = dict.fromkeys(self.replaced, now_s)
            return
        for name, since_s in list(self.replaced.items()):
            obstacle = obstacles.get(name)
            # The search also wants room for a terminating pod, whose replacement has its own.
            is_ending = any(pod.is_terminating for pod in nodes.workload(name))
            is_final = obstacle is not None and obstacle.rule not in _PASSING and not is_ending
            if is_final or now_s > since_s + self._patience_s:
                # Each attempt may cost a node, so the next one waits twice as long.
                last, _ = self._failures.get(name, (DrainBackoff(), None))
                retry = last.after_failure(self._settings.delay_after_failure_s, now_s)
                self._give_up(name, obstacle or _NO_SUCCESSOR, retry)

    def blocked(self, now_s: float) -> dict[str, Unremovable]:
        """Return why drifted nodes stay. A NodePool is briefly not ready after the change that drifts it."""
        return {
            name: obstacle
            for name, obstacle in self._blocked.items()
            if obstacle.rule not in {*_PASSING, UnremovableReason.NO_SUCCESSOR}
            or now_s >= self._waiting_s[name] + STALLED_S
        }

    def _give_up(self, name: str, obstacle: Unremovable, retry: DrainBackoff) -> None:
        last, _ = self._failures.get(name, (retry, None))
        self._failures[name] = replace(retry, seconds=max(retry.seconds, last.seconds)), obstacle
        self._blocked[name] = obstacle
        del self.replaced[name]

    def _update_batch(self, nodes: ServedNodes) -> None:
        drifted = sorted(nodes.inputs.drifted & nodes.names.difference(nodes.cluster.excluded))
        self._failures = {name: self._failures[name] for name in drifted if name in self._failures}
        if not nodes.inputs.drifted.isdisjoint(nodes.inputs.draining):
            self._waiting_s = {}
        self._waiting_s = {name: self._waiting_s.get(name, nodes.now_s) for name in drifted}
        for name in drifted:
            obstacle = nodes.drift_obstacle(name)
            if name in self._failures and nodes.now_s < self._failures[name][0].until:
                obstacle = obstacle or self._failures[name][1]
            if obstacle and not (name in self.replaced and obstacle.rule in _PASSING):
                self._blocked[name] = obstacle
        waiting = [name for name in drifted if name not in self._blocked]
        self.replaced = {name: self.replaced[name] for name in waiting if name in self.replaced}
        if not (self.replaced or _is_draining(nodes)):
            self._start_batch(nodes, waiting)

    def _start_batch(self, nodes: ServedNodes, waiting: Sequence[str]) -> None:
        chosen = Counter[str]()
        shrinking = set(map(nodes.pool, nodes.cluster.deleting))
        for name in waiting:
            pool, left = nodes.pool(name), nodes.budget_left(name, Disruption.DRIFTED)
            if left <= 0 and pool not in shrinking:
                self._blocked[name] = _BUDGET_USED
            elif chosen[pool] < left and chosen.total() < self._settings.scale_down.parallelism_max:
                chosen[pool] += 1
                self.replaced[name] = nodes.now_s

    def _moved_pods(self, nodes: ServedNodes, name: str) -> list[Pod]:
        """Return the pods that need room. Those without devices too, or the drain could not start."""
        pods = nodes.workload(name)
        cutoff = self._settings.priority_cutoff
        return [pod for pod in pods if pod.spec.priority >= cutoff and not _is_replaced(pod)]

    def _of_terminating(self, nodes: ServedNodes) -> list[Pod]:
        """A pod that is not evicted in time loses its stand-in, or it would keep a node for ever."""
        rules, now_s = nodes.simulator.rules, nodes.now_s
        names = sorted(filter(nodes.pool, nodes.inputs.deleted))
        self._terminating_s = {name: self._terminating_s.get(name, now_s) for name in names}
        return [
            _stand_in(pod)
            for name, since_s in self._terminating_s.items()
            if now_s < since_s + self._patience_s
            for pod in nodes.served_pods(name)
            if pod.owner is not None
            and not _is_replaced(pod)
            and not rules.is_undisruptable(pod)
            and rules.protection(pod) is not BlockingReason.GANG
        ]


def real_pods(pods: Collection[Pod]) -> tuple[Pod, ...]:
    return tuple(pod for pod in pods if not is_stand_in(pod))


def _is_draining(nodes: ServedNodes) -> bool:
    return any(map(nodes.workload, nodes.inputs.draining))


def _is_replaced(pod: Pod) -> bool:
    """Most controllers replace a pod as soon as it terminates. A StatefulSet waits until it is gone."""
    return pod.is_terminating and not (pod.owner and pod.owner.kind == "StatefulSet")


def _stand_in(pod: Pod) -> Pod:
    return replace(
        as_pending(pod),
        name=pod.name + _SUFFIX,
        uid=pod.uid + _SUFFIX,
        gang_links=(),
        is_terminating=False,
        deleted="",
    )


def _with_own_type(pod: Pod, nodes: ServedNodes) -> Pod:
    """A pod of whole devices does not say how much memory it needs, so it keeps its instance type."""
    instance_type = nodes.node(pod.node_name).labels.get(INSTANCE_TYPE)
    if not (instance_type and nodes.simulator.devices.needed_by(pod)):
        return pod
    selector = dict(pod.spec.node_selector) | {INSTANCE_TYPE: instance_type}
    return replace(pod, spec=replace(pod.spec, node_selector=tuple(sorted(selector.items()))))


def _no_successor(stuck: UnschedulablePods) -> Unremovable:
    rejection = dict(stuck.on_groups).get(stuck.closest)
    detail = f"{stuck.closest}: {rejection.text}" if rejection else ""
    return Unremovable(UnremovableReason.NO_SUCCESSOR, detail=detail)
