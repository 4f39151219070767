"""Makes demand of the Volcano Jobs that have no pods, because Volcano has not enqueued them.

Volcano enqueues a job only if the cluster is large enough for it, so waiting for its pods would
never add a node. Its pods are projected from the Job and put into the cache, where the queue's
capability holds them back like any others.
"""

from collections import defaultdict
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.autoscaler.context import PROJECTED_SUFFIX, AutoscalerContext
from springtide.base.errors import SpringtideError
from springtide.edge.cluster import NotFoundError, NotServedError, TypedResource
from springtide.model.capacity_request import is_projected
from springtide.model.gang import GangApi, PodGroup
from springtide.model.pod import UNSCHEDULABLE, GangLink, Owner, Pod
from springtide.state.claim_charges import ClaimCharges
from springtide.state.quota_admission import denied_by_quota
from springtide.state.resource_tolerations import tolerate_extended_resources
from springtide.wire.documents import decode
from springtide.wire.k8s.api_resources import QUEUED_WORKLOADS
from springtide.wire.k8s.gang_links import role_of
from springtide.wire.source import InputSource

READS_PER_LOOP_MAX: Final = 16
RETRY_S: Final = 300.0
"""A Job that could not be read or planned for is read again after this long."""

_JOBS: Final = TypedResource(
    next(api for api in QUEUED_WORKLOADS if api.group == "batch.volcano.sh"), bytes
)


class _Projection(msgspec.Struct, frozen=True):
    pods: tuple[Pod, ...] = ()
    expires_s: float = float("inf")


class VolcanoJobs:
    """Keeps the projected pods in the cache. A Job is read again when its PodGroup changes."""

    def __init__(self, context: AutoscalerContext) -> None:
        self._context = context
        self._cache = context.informers.cache
        self._projections: dict[PodGroup, _Projection] = {}
        self._keys: list[str] | None = None

    async def sync(self, now_s: float) -> None:
        """Project the pods of the waiting Jobs, and remove those of all others."""
        cache, waiting = self._cache, self._waiting()
        self._projections = {
            group: projection
            for group, projection in self._projections.items()
            if group in waiting and now_s < projection.expires_s
        }
        unread = [group for group in waiting if group not in self._projections]
        for group in unread[:READS_PER_LOOP_MAX]:
            self._projections[group] = await self._project(group, waiting[group], now_s)
        pods = [pod for projection in self._projections.values() for pod in projection.pods]
        if pods and cache.objects.quotas:
            stored = (pod for pod in cache.pods.values() if not is_projected(pod))
            claims = ClaimCharges(cache.objects.device_objects, cache.nodes.values())
            denied = denied_by_quota(cache.objects.quotas, claims, stored, pods)
            pods = [pod for pod in pods if pod.uid not in denied]
        by_key = {pod.key: pod for pod in pods}
        if self._keys is None:  # The cache may have the pods of an earlier term.
            self._keys = [pod.key for pod in cache.gang_pods() if is_projected(pod)]
        for key in (*self._keys, *by_key):
            cache.set_pod(key, by_key.get(key))
        self._keys = list(by_key)

    def _waiting(self) -> dict[PodGroup, Owner]:
        """Return the groups without pods that Volcano's scheduler has seen and not enqueued."""
        groups = {
            group: group.owner
            for group in self._cache.objects.pod_groups
            if group.api == GangApi.VOLCANO and group.phase == "Pending"
            if group.owner and group.owner.kind == _JOBS.resource.kind
        }
        linked: dict[str, set[str]] = defaultdict(set)
        for pod in self._cache.gang_pods() if groups else ():
            if not (is_projected(pod) or pod.is_finished):
                linked[pod.namespace].update(link.name for link in pod.gang_links)
        return {g: owner for g, owner in groups.items() if g.name not in linked[g.namespace]}

    async def _project(self, group: PodGroup, owner: Owner, now_s: float) -> _Projection:
        try:
            data = await self._context.cluster.read(_JOBS, owner.name, namespace=group.namespace)
            decoded = decode([InputSource("the cluster", data)])
        except NotFoundError, NotServedError:
            return _Projection()  # The owner is a Job of Kubernetes, or is gone.
        except SpringtideError as error:
            return self._skip(group, str(error), now_s)
        if problem := next((item for item in decoded.problems if item.is_blocking), None):
            return self._skip(
                group, f"{problem.field}: {problem.message}".removeprefix(": "), now_s
            )
        cluster = replace(
            self._cache.input(), manifests=decoded.manifests, admission=decoded.admission
        )
        priorities = dict(cluster.priority_classes)
        return _Projection(
            tuple(
                replace(
                    pod,
                    name=f"{pod.name}{PROJECTED_SUFFIX}",
                    uid=f"{pod.uid}{PROJECTED_SUFFIX}",
                    spec=replace(pod.spec, priority=priorities.get(pod.priority_class, 0)),
                    gang_links=(GangLink(api=group.api, name=group.name, task=role_of(pod)),),
                    scheduled_reason=UNSCHEDULABLE,
                )
                for pod in tolerate_extended_resources(cluster, [])
                if pod.owner and pod.owner.uid == owner.uid
            )
        )

    def _skip(self, group: PodGroup, cause: str, now_s: float) -> _Projection:
        message = f"No node is added for its Volcano Job before that has pods. {cause}"
        self._context.log(
            "skipped", level="warning", object=f"PodGroup/{group.key}", message=message
        )
        return _Projection(expires_s=now_s + RETRY_S)
