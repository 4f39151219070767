"""Predicts whether Kueue admits one more pod of a Deployment without stopping a running job."""

from collections import Counter
from collections.abc import Container, Mapping, Sequence

from springtide.base.kueue_keys import MANAGED_LABEL
from springtide.engine.kueue.preemption import Preemptor
from springtide.engine.kueue.quota import Holder
from springtide.engine.kueue.scheduler import QueueState, build_queues
from springtide.model.kueue import FlavorResource, KueueConfig, KueueObjects, Workload
from springtide.model.pod import Pod


def admits_copies(
    objects: KueueObjects,
    workloads: Mapping[str, Workload],
    pods: Sequence[Pod],
    placed: Container[str],
) -> bool:
    """Return whether a copy of each pod gets quota that is unused, or that of a job without nodes.

    `workloads` has the Workloads of the gang scheduler's pods by uid, of which some are `placed`.
    """
    queues = build_queues(objects, KueueConfig(), {}, lambda _: (), has_all_workloads=True)
    waiting = {item.uid for item in workloads.values()}
    waiting -= {item.uid for uid, item in workloads.items() if uid in placed}
    for pod in pods:
        workload = workloads.get(pod.uid)
        if workload is None:
            if MANAGED_LABEL in pod.labels:
                return False
            continue
        queue = queues.get(workload.cluster_queue)
        # A check may buy a node for the copy, and with a topology, Kueue chooses its node.
        has_topology = any(item.topology_assignment for item in workload.assignments)
        if queue is None or queue.spec.checks or has_topology:
            return False
        usage = Counter[FlavorResource]()
        for assignment in workload.assignments:
            usage.update(dict(assignment.usage))
        if lacking := [key for key, amount in usage.items() if amount > queue.node.available(key)]:
            preemptor = Preemptor(workload, queue.spec, queue.node, shares_fairly=False)
            victims = preemptor.victims(usage, lacking)
            if not (victims and all(victim.workload.uid in waiting for victim in victims)):
                return False
            if queue.shares_fairly and not _is_fair_choice(queue, usage, victims):
                return False
            for victim in victims:
                victim.end()
        Holder(workload, queue.node, usage).count(1)
    return True


def _is_fair_choice(
    queue: QueueState, usage: Mapping[FlavorResource, int], victims: Sequence[Holder]
) -> bool:
    """Return whether fair sharing is sure to choose the victim of the classical preemption.

    It does if the preemptor stays within its own quota, and no team borrows more by its weight.
    """
    node, victim = queue.node, victims[0]
    if len(victims) > 1 or any(node.borrowing_height(*item) for item in usage.items()):
        return False
    others = [other for other in queue.tree if other is not queue]
    holders = (holder for other in others for holder in other.node.holders)
    first = min(holders, key=_eviction_order, default=None)
    if first is not victim or any(other.node.parent is not node.parent for other in others):
        return False
    loser = next(other for other in others if other.node is victim.node)
    return all(
        _borrowed(other, key) * loser.spec.weight <= _borrowed(loser, key) * other.spec.weight
        for other in others
        for key in other.node.usage
    )


def _eviction_order(holder: Holder) -> tuple[bool, int, float, str]:
    """As Kueue's `CandidatesOrdering`."""
    workload = holder.workload
    return not workload.is_evicted, workload.priority, -holder.since_s, workload.uid


def _borrowed(queue: QueueState, key: FlavorResource) -> int:
    return max(queue.node.usage.get(key, 0) - queue.node.total[key], 0)
