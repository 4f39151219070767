"""Explains why a Workload is not admitted: the quota that it lacks, or why it can never fit."""

from bisect import bisect_left
from collections.abc import Sequence
from functools import cache
from typing import NamedTuple

from msgspec.structs import replace

from springtide.base.formatting import join_truncated, pluralize
from springtide.engine.kueue.flavors import Demand, FlavorAssigner, Mode
from springtide.engine.kueue.scheduler import QueueState
from springtide.model.admission import QuotaShortfall
from springtide.model.kueue import FlavorResource, PodSet
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.resources import format_amount


class Obstacle(NamedTuple):
    """Why a queue cannot admit a job as it is: a clause, and a sentence with the smallest change."""

    cause: str
    remedy: str


class Explainer:
    """Explains the Workloads that are left over. The queues' usage must not change any more."""

    def __init__(self) -> None:
        self.obstacle = cache(_obstacle)
        self.shortfalls = cache(self._shortfalls)
        self.missing_room = cache(_missing_room)
        self._available = cache(lambda queue: cache(queue.node.available))
        self._shortfall = cache(self._to_shortfall)
        self._holders = cache(_holders)

    def _shortfalls(
        self, queue: QueueState, pod_sets: tuple[PodSet, ...]
    ) -> tuple[QuotaShortfall, ...]:
        assigner, available = queue.assigner, self._available(queue)
        demand = assigner.smallest_demand(pod_sets)
        usage = assigner.closest_usage(demand, available)
        lacking = [item for item in usage.items() if item[1] > available(item[0])]
        if not lacking:
            # Kueue's own search settles for other flavors than those that fit.
            usage = dict(assigner.roomless.assign(pod_sets).usage)
            lacking = [item for item in usage.items() if item[1] > available(item[0])]
        return tuple([self._shortfall(queue, key, amount) for key, amount in lacking])

    def _to_shortfall(self, queue: QueueState, key: FlavorResource, amount: int) -> QuotaShortfall:
        return QuotaShortfall(
            flavor=key[0],
            resource=key[1],
            requested=amount,
            missing=amount - queue.node.available(key),
            holders=self._holders(_limiting_queues(queue, key, amount), key),
        )


def _missing_room(queue: QueueState, pod_sets: tuple[PodSet, ...]) -> str:
    """Return, as a clause, the room that pod sets lack in the first flavor with quota; or ''."""
    assigner = queue.assigner
    smallest = assigner.smallest_demand(pod_sets).pod_sets
    for attempt in assigner.roomless.attempts(smallest) if assigner.domains else ():
        confined = assigner.confined(attempt) if attempt.mode is Mode.FIT else []
        flavors = join_truncated([name for name in attempt.flavors if name in assigner.domains][:1])
        for domains, pod_set in confined:
            if (most := domains.most_pods(pod_set, domains.free)) < pod_set.count:
                pods = pluralize(pod_set.count, "pod") + (
                    f" of {pod_set.name}" * bool(pod_sets[1:])
                )
                if level := pod_set.topology.required:
                    where = "node" if level == HOSTNAME_LABEL else f"{level} domain"
                    return f"no {where} of flavor {flavors} has room for its {pods}; the best has room for {most}"
                return f"the nodes of flavor {flavors} have room for {most} of its {pods}"
        if confined:
            return f"the nodes of flavor {flavors} have no room for all its pod sets together"
    return ""


def _limiting_queues(queue: QueueState, key: FlavorResource, amount: int) -> tuple[QueueState, ...]:
    """Return the queues whose Workloads must end: only its own, if it is at its borrowing limit."""
    node, limit = queue.node, queue.node.quota(key).borrowing_limit
    is_limited = limit is not None and node.usage.get(key, 0) + amount > node.total[key] + limit
    return (queue,) if is_limited else tuple(queue.tree)


def _holders(queues: Sequence[QueueState], key: FlavorResource) -> tuple[tuple[str, int], ...]:
    holders = (
        (holder.workload.label, amount)
        for queue in queues
        for holder in queue.node.holders
        if (amount := holder.usage.get(key))
    )
    return tuple(sorted(holders, key=lambda holder: (-holder[1], holder[0])))


def _obstacle(queue: QueueState, pod_sets: tuple[PodSet, ...]) -> Obstacle | None:
    """Return why the pod sets would not be admitted even if nothing ran."""
    assigner = queue.assigner
    demand = assigner.smallest_demand(pod_sets)
    if not demand.uncovered and _fits_when_idle(assigner, demand):
        return None
    name = f"ClusterQueue {queue.spec.name}"
    if demand.uncovered:
        resources = ", ".join(demand.uncovered)
        return Obstacle(
            f"{name} has no quota for {resources}",
            f"Add {resources} to the queue's resourceGroups, or remove the request.",
        )
    for choice in demand.choices:
        if not choice.candidates:
            members = [pod_sets[index] for index in choice.members]
            rejections = {
                flavor: reason
                for flavor in choice.group.flavors
                for item in members
                if (reason := assigner.rejection(flavor, choice.group, item.spec, item.levels))
            }
            summary = join_truncated([" ".join(item) for item in rejections.items()])
            return Obstacle(
                f"no flavor of {name} accepts its pods ({summary})",
                "Change the pods to match one of these flavors, or use another queue.",
            )
    if not (excess := _excess(assigner, demand)):
        return Obstacle(
            f"Kueue gives its first pod sets the flavors of {name} that the later ones need",
            "Select a flavor's nodes in each pod set, or raise the quota.",
        )
    causes, raises = [], []
    for (flavor, resource), amount in excess.items():
        capacity = assigner.capacity((flavor, resource))
        borrowing = " with borrowing" if capacity > queue.node.total[flavor, resource] else ""
        causes.append(
            f"at most {format_amount(resource, capacity)} {resource} in flavor {flavor}{borrowing}, "
            f"and the job needs {format_amount(resource, amount)}"
        )
        field = _limiting_field(queue, (flavor, resource), amount)
        raises.append(
            f"the {field} of {resource} in flavor {flavor} by "
            f"{format_amount(resource, amount - capacity)}"
        )
    return Obstacle(
        f"{name} has {'; '.join(causes)}",
        f"In {name}, raise {' and '.join(raises)}; or {_fewer_pods(assigner, demand.pod_sets)}.",
    )


def _excess(assigner: FlavorAssigner, demand: Demand) -> dict[FlavorResource, int]:
    usage = assigner.closest_usage(demand, assigner.capacity)
    return {key: amount for key, amount in usage.items() if amount > assigner.capacity(key)}


def _fits_when_idle(assigner: FlavorAssigner, demand: Demand) -> bool:
    if len(demand.choices) == 1:
        return demand.choices[0].fits_under(assigner.capacity)
    return any(attempt.mode is Mode.FIT for attempt in assigner.idle.attempts(demand.pod_sets))


def _limiting_field(queue: QueueState, key: FlavorResource, amount: int) -> str:
    parent = queue.node.parent
    is_in_cohort = parent and amount <= queue.node.kept.get(key, 0) + parent.capacity(key)
    return "borrowingLimit" if is_in_cohort else "nominalQuota"


def _fewer_pods(assigner: FlavorAssigner, pod_sets: tuple[PodSet, ...]) -> str:
    """Return how far the largest pod set has to shrink."""
    largest = max(pod_sets, key=lambda item: item.count)

    def is_too_many(count: int) -> bool:
        smaller = tuple(
            replace(item, count=count) if item is largest else item for item in pod_sets
        )
        return not _fits_when_idle(assigner, assigner.demand(smaller))

    most = bisect_left(range(1, largest.count), 1, key=is_too_many)
    if not most:
        return "request less for each pod"
    role = f" of {largest.name}" if pod_sets[1:] else ""
    return f"run at most {pluralize(most, 'pod')}{role} at once"
