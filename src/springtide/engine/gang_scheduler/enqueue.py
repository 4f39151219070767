"""Decides whether a new Volcano PodGroup is admitted, so that its controller creates the pods.

Volcano also waits for free capacity. Here a PodGroup is refused only if it could never start,
because without pods it could not preempt, reclaim, claim nodes or cause a scale-up.
"""

from springtide.engine.gang_scheduler.queue_tree import QueueTree
from springtide.engine.gang_scheduler.queues import min_resources
from springtide.model.gang import PodGroup
from springtide.model.gang_job import DEFAULT_QUEUE
from springtide.model.resources import Amounts, format_amount


def enqueue_problem(group: PodGroup, tree: QueueTree, allocatable: Amounts) -> str:
    """Return why a PodGroup is not admitted, or ''. `allocatable` is the total of all nodes.

    A queue's `capability` replaces that total, so that a cluster can grow for a job.
    """
    name = group.queue or DEFAULT_QUEUE
    if problem := tree.problem(name):
        return problem
    for resource, amount in min_resources(group).items():
        limit, subject = allocatable.get(resource, 0), "all nodes have"
        if queue := tree.tightest(name, resource):
            limit, subject = queue.capability[resource], f"the capability of queue {queue.name} is"
        if amount > limit:
            return (
                f"spec.minResources has {format_amount(resource, amount)} {resource}, and "
                f"{subject} {format_amount(resource, limit)}; lower it, or raise the capability"
            )
    return ""
