"""Keeps pods whose extended resources come from DRA off the nodes where they could not start.

Those nodes are known before a cycle, so that no job evicts for pods that cannot be bound.
"""

from collections.abc import Iterator
from math import inf
from typing import Final

from springtide.apps.gang_scheduler.context import GangContext
from springtide.edge.cluster import ClusterError
from springtide.edge.cluster.kinds import RESOURCE_CLAIMS
from springtide.engine.scheduler.dra.extended_resources import classes_by_resource, extended_names
from springtide.model.gang_job import Job
from springtide.model.pod import EXTENDED_CLAIM
from springtide.state.gang_policies.backed_jobs import nodes_needing_claims

CHECK_S: Final = 30.0
"""How often the permissions are checked while a backed pod is pending."""
_RETRY_S: Final = 2.0


class BackedPods:
    def __init__(self, context: GangContext) -> None:
        self._context = context
        self._problem = ""
        self._due_s = -inf

    @property
    def retry_s(self) -> float:
        """Return when to check again for a permission that is missing."""
        is_ahead = self._context.clock.monotonic_s() < self._due_s
        return self._due_s if self._problem and is_ahead else inf

    async def check_permissions(self) -> None:
        """Ask the API server whether ResourceClaims may be created and deleted, if needed."""
        context, cache = self._context, self._context.informers.cache
        backing = classes_by_resource(cache.objects.device_objects.classes.values())
        if not backing or context.clock.monotonic_s() < self._due_s:
            return
        name = context.scheduler_name
        specs = {pod.spec for pod in cache.unbound.values() if pod.spec.scheduler_name == name}
        if all(extended_names(spec).isdisjoint(backing) for spec in specs):
            return
        try:
            verbs = ("create", "delete")
            missing = [v for v in verbs if not await context.cluster.is_allowed(v, RESOURCE_CLAIMS)]
        except ClusterError as error:
            context.report_error("pre_bind", error)
            if self._due_s == -inf:
                self._problem = f"the permission to create its resource claim is unknown: {error}"
            self._due_s = context.clock.monotonic_s() + _RETRY_S
            return
        self._due_s, self._problem = context.clock.monotonic_s() + CHECK_S, ""
        if missing:
            self._problem = (
                f"it needs a resource claim; grant the scheduler {' and '.join(missing)} on "
                f"{RESOURCE_CLAIMS.name}, as the chart does"
            )

    def exclusions(self, job: Job) -> Iterator[tuple[frozenset[str], str]]:
        """Yield the nodes that a job must not use, each set with its reason, for `Job.excluded`."""
        cache = self._context.informers.cache
        # The kubelet would look for the ResourceClaim in the status, even beside a device plugin.
        is_announced = any(EXTENDED_CLAIM in dict(task.pod.made_claims) for task in job.pending)
        if not (self._problem or is_announced):
            return
        needing = nodes_needing_claims(job, cache.nodes.values(), cache.objects.device_objects)
        if needing and self._problem:
            yield needing, self._problem
        if is_announced:
            yield frozenset(cache.nodes) - needing, "an earlier attempt tied the pod to DRA devices"
