"""Evicts the pods of a job so that the job runs again, whatever its pods' exit codes are.

A job that cannot run again fails, and does not pass for a success.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from msgspec.structs import replace

from springtide.apps.gang_scheduler import job_tracking, suspensions, work_queues
from springtide.apps.gang_scheduler.context import GangContext, ref_of
from springtide.apps.gang_scheduler.eviction_log import TellOwner
from springtide.edge.cluster import (
    ClusterError,
    ConflictError,
    ForbiddenError,
    InvalidObjectError,
    NotFoundError,
    UnauthorizedError,
)
from springtide.edge.cluster.port import NO_GRACE
from springtide.model.gang_job import Eviction, EvictionReason, Job
from springtide.model.pod import Pod
from springtide.state.gang_policies.fatal_evictions import VictimOwners
from springtide.wire.k8s.job_tracking import TrackedPod

REQUESTS_MAX: Final = 64
"""The requests in flight for all evictions. Ranks that save together need their SIGTERM together."""


class Evictor:
    """Sends evictions. `evicted` has the uid of each evicted pod, and whether it was by force."""

    def __init__(self, context: GangContext, tell_owner: TellOwner) -> None:
        self.evicted: set[tuple[str, bool]] = set()
        self._context = context
        self._tell_owner = tell_owner
        self._requests = asyncio.Semaphore(REQUESTS_MAX)

    async def evict(
        self, job: Job, evictions: Sequence[Eviction], note: Callable[[Eviction], None]
    ) -> None:
        """Evict pods of one job, or raise `ClusterError`. The call can be repeated.

        `note` gets each eviction that took effect, at least once. `track` undoes a failed attempt.
        """
        warn = partial(self._tell_owner, job, evictions[0].task.pod, "EvictionEndsJob")
        owners = VictimOwners(self._context.informers.eviction_terms.get)
        pods = [eviction.task.pod for eviction in evictions]
        tracked = [item for item in evictions if job_tracking.is_job_pod(item.task.pod)]
        # After a fault, an operator's own restart policy applies, and some pods may have to stay.
        is_fault = evictions[0].reason is EvictionReason.FAULT
        suspended = None if is_fault else suspensions.owner_to_suspend(job, pods, owners)
        terms = owners.of(pods[0])
        failing = terms if terms and terms.completes_unfinished else None

        # 1. Evict as a dry run, so that a job whose budget refuses is left as it is.
        if suspended or failing:
            await self._each(self._dry_run, [task.pod for task in job.running])
        stored = await self._each(self._check, tracked)

        # 2. Hide the end of every pod before any is evicted, because ranks crash when a peer leaves.
        #    A Job that would not replace its pods has to show their loss instead.
        try:
            is_stopped = False
            if suspended:
                suspend = partial(suspensions.suspend, self._context)
                (is_stopped,) = await self._each(suspend, [suspended])
            elif failing and any(pod and pod.is_live for _, pod in stored):
                fail = partial(work_queues.fail_job, self._context)
                (is_stopped,) = await self._each(fail, [failing])
            # The owner now deletes every pod, perhaps before its eviction arrives.
            if is_stopped:
                for task in job.running:
                    note(replace(evictions[0], task=task))
            if not failing:
                await self._each(self._untrack, stored)
        except (ForbiddenError, InvalidObjectError) as error:
            if isinstance(error, UnauthorizedError):
                raise
            # A retry would be denied too, and the preemptor has the higher priority.
            warn(f"{job.workload} may end for good: the eviction counts, as {error}")
        if evictions[0].preemptor:
            for name, warning in owners.warnings(pods):
                warn(f"{name} may end for good: {warning}")

        # 3. Evict. A partly bound gang loses its last pod last, as that one shows it to a new leader.
        evict = partial(self._evict, note)
        if evictions[0].reason is EvictionReason.PARTIAL_GANG:
            with suppress(ClusterError):  # Those pods are tried again below.
                await self._each(evict, evictions[:-1])
        left = [e for e in evictions if (e.task.pod.uid, e.is_forced) not in self.evicted]
        await self._each(evict, left)

    async def track(self, spared: job_tracking.SparedPods) -> None:
        """Let a Job count its spared pods again. Must not run beside `evict` for the same job."""
        track = partial(job_tracking.track, self._context, counts_failure=spared.counts_failures)
        await self._each(track, spared.pods)

    async def _dry_run(self, pod: Pod) -> None:
        with suppress(NotFoundError, ConflictError):
            await self._context.cluster.evict(ref_of(pod), is_dry_run=True)

    async def _check(self, eviction: Eviction) -> tuple[Pod, TrackedPod | None]:
        pod = eviction.task.pod
        if not eviction.is_forced:
            await self._dry_run(pod)
        return pod, await job_tracking.read_pod(self._context, pod)

    async def _untrack(self, item: tuple[Pod, TrackedPod | None]) -> None:
        await job_tracking.untrack(self._context, *item)

    async def _evict(self, note: Callable[[Eviction], None], eviction: Eviction) -> None:
        context, pod = self._context, eviction.task.pod
        with suppress(NotFoundError, ConflictError):  # Already gone or replaced.
            if eviction.is_forced:
                await context.cluster.delete(ref_of(pod), grace_s=NO_GRACE)
            else:
                await context.cluster.evict(ref_of(pod))
            context.metrics.count_eviction(eviction.reason)
            note(eviction)
        self.evicted.add((pod.uid, eviction.is_forced))

    async def _each[T, R](
        self, request: Callable[[T], Awaitable[R]], items: Iterable[T]
    ) -> list[R]:
        """Send a request for each item. Raise the first error only once all have ended."""

        async def send(item: T) -> R:
            async with self._requests:
                if not self._context.is_leader():
                    raise ClusterError("This process is no longer the leader.")
                return await request(item)

        results = []
        for result in await asyncio.gather(*map(send, items), return_exceptions=True):
            if isinstance(result, BaseException):
                raise result
            results.append(result)
        return results
