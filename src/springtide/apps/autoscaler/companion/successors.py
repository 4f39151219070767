"""Decides which nodes get a successor now: Karpenter's terminating nodes, and drifted ones.

Each NodePool replaces its drifted nodes in batches, whatever the others do. Nothing is kept here.
A step follows from the cluster and from the timers in the status, and has the next timers.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Final, Self

import msgspec
from msgspec.structs import replace

from springtide.apps.autoscaler.companion import stand_ins
from springtide.apps.autoscaler.companion.served_nodes import ServedNodes
from springtide.apps.autoscaler.explanations import kept_node
from springtide.apps.autoscaler.settings import AutoscalerSettings
from springtide.engine.scaledown.backoff import DrainBackoff
from springtide.engine.scaledown.drainability import DRAIN_TAINTS
from springtide.engine.scaledown.results import BlockingReason, Unremovable, UnremovableReason
from springtide.engine.scaleup.plan_types import ScaleUpPlan
from springtide.engine.scaleup.unschedulable import UnschedulablePods
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.wire.autoscaler_status import DriftTimers, KeptNode
from springtide.wire.k8s.disruption_rules import Disruption

_PASSING: Final = frozenset(
    {BlockingReason.BUDGET, UnremovableReason.RESERVED, UnremovableReason.POOL_BUDGET_USED}
)
"""The obstacles that a replacement waits out, since the previous drain may have caused them."""
STALLED_S: Final = 300.0
"""Such an obstacle, or the lack of a successor, is reported after this long without progress."""
_NO_SUCCESSOR: Final = Unremovable(UnremovableReason.NO_SUCCESSOR)
_BUDGET_USED: Final = Unremovable(UnremovableReason.POOL_BUDGET_USED)


class Successors(msgspec.Struct, frozen=True, kw_only=True):
    """One step. The mappings are by the name of a drifted node."""

    replaced: Mapping[str, Sequence[Pod]] = {}
    """The stand-ins of the nodes in the batches."""
    leaving: Sequence[Pod] = ()
    """The stand-ins of the terminating nodes."""
    blocked: Mapping[str, KeptNode] = {}
    timers: Mapping[str, DriftTimers] = {}
    placed: Mapping[str, str] = {}
    """The running node on which the plan puts a stand-in, by the stand-in's UID."""

    @property
    def pods(self) -> list[Pod]:
        """Return all stand-ins."""
        return [*self.leaving, *(pod for pods in self.replaced.values() for pod in pods)]

    def places(self, *, without: Sequence[str] = ()) -> list[tuple[Pod, str]]:
        """Return the stand-ins of the batches that have a running node, with that node."""
        pods = (pod for name, pods in self.replaced.items() if name not in without for pod in pods)
        return [(pod, self.placed[pod.uid]) for pod in pods if pod.uid in self.placed]

    def ready(self, nodes: ServedNodes) -> list[str]:
        """Return the nodes of the batches in which all pods fit nodes that have their devices."""
        waiting = set()
        for name, pods in self.replaced.items():
            if any(pod.uid not in self.placed for pod in pods):
                waiting.add(nodes.pool(name))
        return [name for name in self.replaced if nodes.pool(name) not in waiting]

    def reported(self, now_s: float) -> dict[str, KeptNode]:
        """Return why drifted nodes stay. A NodePool is briefly not ready after the change that drifts it."""
        return {
            name: cause
            for name, cause in self.blocked.items()
            if cause.reason not in {*_PASSING, UnremovableReason.NO_SUCCESSOR}
            or now_s >= self.timers[name].since + STALLED_S
        }

    def cordon(self, overlay: Overlay) -> None:
        """Empty and close the nodes of the batches for a plan. They still count for all limits."""
        ledger = overlay.ledger
        rows = {ledger.rows[name] for name in self.replaced}
        holdings = ledger.holdings.items() if rows else ()
        overlay.release_all([uid for uid, holding in holdings if holding.row in rows])
        for row in rows:
            node = ledger.nodes[row]
            cordoned = replace(node, taints=(*node.taints, *DRAIN_TAINTS))
            overlay.replace_node(row, cordoned, ledger.inventories_at(row))

    def without(self, name: str, obstacle: Unremovable, retry: DrainBackoff) -> Self:
        """Return the step in which the attempt to replace this node has ended."""
        cause, last = kept_node(name, obstacle), self.timers[name]
        timers = DriftTimers(
            since=last.since,
            retry=retry.until,
            seconds=max(retry.seconds, last.seconds),
            cause=cause,
        )
        return replace(
            self,
            replaced={other: pods for other, pods in self.replaced.items() if other != name},
            blocked={**self.blocked, name: cause},
            timers={**self.timers, name: timers},
        )


def next_step(nodes: ServedNodes, settings: AutoscalerSettings) -> Successors:
    """Return the nodes whose pods the plan has to find room for."""
    # A pod that is not evicted in time loses its stand-in, or it would keep a node for ever.
    leaving = []
    for name, since_s in sorted(nodes.inputs.terminating_s.items()):
        if nodes.now_s < since_s + _patience_s(settings):
            leaving += stand_ins.for_terminating(nodes, name)
    if not settings.drains_served:
        return Successors(leaving=leaving)
    by_pool = defaultdict(list)
    for name in sorted(nodes.inputs.drifted & nodes.names.difference(nodes.cluster.excluded)):
        by_pool[nodes.pool(name)].append(name)
    steps = [_step_of_pool(nodes, pool, names, settings) for pool, names in by_pool.items()]
    return Successors(
        leaving=leaving,
        replaced={name: pods for step in steps for name, pods in step.replaced.items()},
        blocked={name: cause for step in steps for name, cause in step.blocked.items()},
        timers={name: timers for step in steps for name, timers in step.timers.items()},
    )


def after_plan(step: Successors, plan: ScaleUpPlan, retry_s: float) -> Successors:
    """Note where the pods fit. A node of which one pod gets no place is left until `retry_s`."""
    if not step.replaced:
        return step
    origins = {pod.uid: name for name, pods in step.replaced.items() for pod in pods}
    for stuck in plan.unschedulable:
        for name in {origins.get(pod.uid, "") for pod in stuck.pods} & step.replaced.keys():
            step = step.without(name, _no_successor(stuck), DrainBackoff(until=retry_s))
    placed = {pod.uid: name for pod, name in plan.on_existing if pod.uid in origins}
    return replace(step, placed=placed)


def after_search(
    step: Successors,
    nodes: ServedNodes,
    obstacles: Mapping[str, Unremovable],
    settings: AutoscalerSettings,
) -> Successors:
    """Give up the nodes that cannot be drained after all, or that take too long."""
    now_s, draining, ready = nodes.now_s, _draining_pools(nodes), step.ready(nodes)
    for name in step.replaced:
        timers, obstacle = step.timers[name], obstacles.get(name)
        assert timers.attempt is not None
        # A drain may be ahead of this one, and its pods may take room that the plan has counted on.
        if nodes.pool(name) in draining or (draining and name in ready):
            step = replace(step, timers={**step.timers, name: replace(timers, attempt=now_s)})
            continue
        # The search also wants room for a terminating pod, whose replacement has its own.
        is_ending = any(pod.is_terminating for pod in nodes.workload(name))
        is_final = obstacle is not None and obstacle.rule not in _PASSING and not is_ending
        if is_final or now_s > timers.attempt + _patience_s(settings):
            # Each attempt may cost a node, so the next one waits twice as long.
            last = DrainBackoff(seconds=timers.seconds, until=timers.retry)
            retry = last.after_failure(settings.delay_after_failure_s, now_s)
            step = step.without(name, obstacle or _NO_SUCCESSOR, retry)
    return step


def _step_of_pool(
    nodes: ServedNodes, pool: str, drifted: Sequence[str], settings: AutoscalerSettings
) -> Successors:
    now_s, inputs = nodes.now_s, nodes.inputs
    timers = {name: inputs.drift_timers.get(name, DriftTimers(since=now_s)) for name in drifted}
    if pool in map(nodes.pool, inputs.drifted & inputs.draining):
        timers = {name: replace(item, since=now_s) for name, item in timers.items()}

    # 1. A node stays in the batch unless something forbids its drain.
    blocked = {}
    for name in drifted:
        if cause := _cause(nodes, name, timers[name]):
            blocked[name], timers[name] = cause, replace(timers[name], attempt=None)
    waiting = [name for name in drifted if name not in blocked]
    batch = [name for name in waiting if timers[name].attempt is not None]

    # 2. The next batch starts when this one's pods have moved, so that they all share new nodes.
    if waiting and not batch and pool not in _draining_pools(nodes):
        is_shrinking = pool in map(nodes.pool, nodes.cluster.deleting)
        for name in waiting:
            left = nodes.budget_left(name, Disruption.DRIFTED)
            if left <= 0 and not is_shrinking:
                blocked[name] = kept_node(name, _BUDGET_USED)
            elif len(batch) < min(left, settings.scale_down.parallelism_max):
                batch.append(name)
                timers[name] = replace(timers[name], attempt=now_s)
    replaced = {name: stand_ins.for_drifted(nodes, name) for name in batch}
    return Successors(replaced=replaced, blocked=blocked, timers=timers)


def _cause(nodes: ServedNodes, name: str, timers: DriftTimers) -> KeptNode | None:
    """Return what keeps a drifted node out of the batch."""
    obstacle = nodes.drift_obstacle(name)
    if obstacle is None:
        return timers.cause if nodes.now_s < timers.retry else None
    if timers.attempt is not None and obstacle.rule in _PASSING:
        return None
    return kept_node(name, obstacle)


def _patience_s(settings: AutoscalerSettings) -> float:
    return settings.registry.provision_s + settings.registry.startup_s


def _draining_pools(nodes: ServedNodes) -> set[str]:
    return {nodes.pool(name) for name in nodes.inputs.draining if nodes.workload(name)}


def _no_successor(stuck: UnschedulablePods) -> Unremovable:
    rejection = dict(stuck.on_groups).get(stuck.closest)
    detail = f"{stuck.closest}: {rejection.text}" if rejection else ""
    return Unremovable(UnremovableReason.NO_SUCCESSOR, detail=detail)
