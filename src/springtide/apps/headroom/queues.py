"""What each queue can still start: the lesser of its quota and what fits its nodes."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.apps.headroom.compose import HeadroomResult
from springtide.apps.headroom.queries import HeadroomQuery
from springtide.apps.headroom.report import QueueRoom
from springtide.engine.placement.demand import accelerator_request
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.model.accelerators import accelerator_family
from springtide.model.admission import PodSetUpdate, QueueName, QueueQuota
from springtide.model.rejection import Rejection
from springtide.state.queues.admission import AdmittedState, describe_admission, updated_pod
from springtide.state.queues.quotas import QueueQuotas
from springtide.state.reporting.sections import GangPlaces

_PODS: Final = "pods"


class QueueHeadroom:
    """`whole_devices` has a query for one device of each type.

    `count` returns how many pods of a query fit.
    """

    def __init__(
        self,
        quotas: QueueQuotas,
        state: AdmittedState,
        whole_devices: Sequence[HeadroomQuery],
        count: Callable[[HeadroomQuery], int],
    ) -> None:
        self._admissions = state.admissions
        self._whole_devices = whole_devices
        self._count = count
        self._resources = {accelerator_request(query.pod.spec)[0] for query in whole_devices} - {""}
        self._quotas = list(quotas.left(self._resources))
        self._queues_of = quotas.queues_of
        self._counts: dict[tuple[object, ...], int] = {}

    def rooms(self) -> Iterator[QueueRoom]:
        """Yield a row for each accelerator of each queue and flavor."""
        for quota in self._quotas:
            if quota.resource in self._resources or accelerator_family(quota.resource):
                fits = sum(
                    self._fitting(query, quota)
                    for query in self._whole_devices
                    if pod_requests(query.pod.spec).get(quota.resource)
                )
                yield QueueRoom(
                    system=quota.system,
                    queue=quota.queue,
                    flavor=quota.flavor,
                    resource=quota.resource,
                    used=quota.used,
                    quota_left=quota.available,
                    fits=fits,
                    can_start=_within(quota, fits, 1),
                    problem=quota.problem,
                )

    def within_queues(self, result: HeadroomResult) -> HeadroomResult:
        """Cap the count for a manifest or a workload by what its queues have left."""
        query, headroom = result.query, result.headroom
        if headroom is None or query.is_synthetic:
            return result
        for queue in self._queues_of(query.pod):
            if (allowed := self._allowed(query, queue)) is not None:
                reason = f"quota of {queue.system}'s queue {queue.name}"
                headroom = headroom.capped(allowed, Rejection(rule="Queue", reasons=(reason,)))
        return replace(result, headroom=headroom)

    def with_hold(self, places: GangPlaces, first_uid: str) -> GangPlaces:
        """Return a pending gang, given the UID of its first pod, with what its queue lacks."""
        admission = self._admissions.get(first_uid)
        if admission is None or not admission.holds_pods:
            return places
        return replace(
            places, short_by=max(places.short_by, 1), constraint=describe_admission(admission)
        )

    def _allowed(self, query: HeadroomQuery, queue: QueueName) -> int | None:
        """Return how many pods of a query one queue can start, or None if it sets no limit."""
        quotas = [quota for quota in self._quotas if (quota.system, quota.queue) == queue]
        admission = self._admissions.get(query.pod.uid)
        is_stuck = admission is not None and admission.holds_pods and not admission.shortfalls
        # What holds one job of a workload's row need not hold the next, unless the queue is absent.
        if is_stuck and (query.source == "Given" or not quotas):
            return 0
        requests = {**pod_requests(query.pod.spec), _PODS: 1}
        by_flavor: dict[str, dict[str, int]] = defaultdict(dict)
        for quota in quotas:
            if amount := requests.get(quota.resource):
                count = _within(quota, self._fitting(query, quota), amount)
                by_flavor[quota.flavor][quota.resource] = count
        # A pod gets all resources of one resource group from the same flavor.
        by_group: dict[frozenset[str], int] = defaultdict(int)
        for counts in by_flavor.values():
            by_group[frozenset(counts)] += min(counts.values())
        return min(by_group.values(), default=None)

    def _fitting(self, query: HeadroomQuery, quota: QueueQuota) -> int:
        selected = dict(query.pod.spec.node_selector)
        if any(selected.get(key, value) != value for key, value in quota.node_selector):
            return 0
        update = PodSetUpdate(
            pods=(),
            node_selector=quota.node_selector,
            tolerations=quota.tolerations,
            node_requirements=quota.node_requirements,
        )
        key = query.pod.uid, quota.node_selector, quota.tolerations, quota.node_requirements
        if key not in self._counts:
            self._counts[key] = self._count(replace(query, pod=updated_pod(query.pod, update)))
        return self._counts[key]


def _within(quota: QueueQuota, pods: int, amount: int) -> int:
    """Return how many of these pods, which each request `amount`, the quota allows."""
    return pods if quota.available is None else min(pods, max(quota.available, 0) // amount)
