"""`gang run`: binds the planned pods, and reports on the waiting ones."""

import asyncio
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import chain
from typing import Final

from msgspec.structs import replace

from springtide.apps.gang_scheduler import conditions, unserved_claims
from springtide.apps.gang_scheduler.abandoned_claims import AbandonedClaims
from springtide.apps.gang_scheduler.backed_pods import BackedPods
from springtide.apps.gang_scheduler.claim_requests import ClaimRequests
from springtide.apps.gang_scheduler.claim_writer import PreBindError
from springtide.apps.gang_scheduler.context import GangContext, ref_of
from springtide.apps.gang_scheduler.controller import RETRY_S, GangController
from springtide.apps.gang_scheduler.enqueuer import Enqueuer
from springtide.apps.gang_scheduler.planner import PlannedBind
from springtide.apps.gang_scheduler.pod_reports import PodReports
from springtide.apps.gang_scheduler.prebind import CACHE_POLL_S, PreBind
from springtide.edge.cluster import (
    AlreadyExistsError,
    ClusterError,
    ForbiddenError,
    InvalidObjectError,
    ObjectRef,
)
from springtide.edge.cluster.kinds import VOLCANO_QUEUES
from springtide.engine.gang_scheduler.allocate import missing_pods
from springtide.engine.gang_scheduler.clock import PERIOD_S
from springtide.model.gang import PodGroup
from springtide.model.gang_job import DEFAULT_QUEUE, NODE_SHORTAGES, EvictionReason, Job
from springtide.model.pod import Pod
from springtide.model.queue import ROOT_QUEUE
from springtide.state.cluster_state import ClusterState
from springtide.wire.ascend.keys import ORDER_ANNOTATION

AVOID_S: Final = 60.0
"""How long a job avoids a node on which its volumes or devices failed, or its bind was denied."""
_STATUS_REQUESTS_MAX: Final = 4


class StandaloneController(GangController):
    """The scheduler of the pods that name it."""

    def __init__(self, context: GangContext) -> None:
        super().__init__(context)
        self._enqueuer = Enqueuer(self)
        self._node_locks: dict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._status_requests = asyncio.Semaphore(_STATUS_REQUESTS_MAX)
        self._unsent: set[str] = set()
        self._sent = asyncio.Event()
        self._sent.set()
        self._is_draining = False
        self._writing: set[str] = set()  # The uids of the pods whose claims are being written.
        self._abandoned = AbandonedClaims(context, self.unconfirmed, self._writing)
        self._backed = BackedPods(context)
        self._claim_requests = ClaimRequests(context)
        self._preparing: dict[str, asyncio.Future[bool]] = {}
        self._avoided: dict[tuple[str, str], tuple[str, float]] = {}
        self._denied: set[str] = set()
        self._reports = PodReports(self, self._status_requests)
        self._group_statuses: dict[str, conditions.Status] = {}

    def prepare(self, job: Job, _state: ClusterState, /) -> Job:
        """Keep a job from the nodes on which its pods could not be made ready."""
        excluded = [
            (frozenset({node}), reason)
            for (key, node), (reason, _) in list(self._avoided.items())
            if key == job.key
        ]
        excluded += self._backed.exclusions(job)
        return replace(job, excluded=(*job.excluded, *excluded)) if excluded else job

    def may_evict(self, job: Job, /) -> Sequence[EvictionReason]:
        """Allow no eviction for a job whose bind was denied: it would evict again and again."""
        if any(task.pod.uid in self._denied for task in job.pending):
            return ()
        return EvictionReason.RECLAIM, EvictionReason.PREEMPT

    async def get_ready(self) -> bool:
        """Delete leftover implicit ResourceClaims, and return whether a cycle may run."""
        for pod in self._abandoned.find_implicit():
            self.start("release", pod.uid, partial(self._release, pod))
        await self._backed.check_permissions()
        self.wake_at(self._backed.retry_s)
        now_s = self.context.clock.monotonic_s()
        self._avoided = {key: entry for key, entry in self._avoided.items() if entry[1] > now_s}
        for _, until_s in self._avoided.values():
            self.wake_at(until_s)
        return not self._abandoned.delays_cycle

    async def act(self) -> None:
        """Start the cycle's writes, and give the binds a period to finish."""
        if self._is_draining:
            return
        decisions = self.decisions
        self.evict(decisions.result.evictions)
        by_job = defaultdict(list)
        for bind in decisions.binds.values():
            by_job[bind.assignment.job].append(bind)
        ready = [self._prepare_claims(decisions.jobs[key], binds) for key, binds in by_job.items()]
        self._start_binds(chain.from_iterable(ready), decisions.jobs)
        self._release_abandoned()
        for key, binds in by_job.items():
            placed = [bind.assignment for bind in binds]
            message = f"Assigned {len(placed)} of {len(decisions.jobs[key].pending)} pending pods"
            if misses := [a.miss for a in placed if a.previous_node]:
                message += f"; {misses.count(None)} of {len(misses)} return to their previous node"
            self.record(decisions.jobs[key], "Scheduled", message, is_warning=False)
        if not self.unconfirmed:
            self._node_locks.clear()
        self._reports.update()
        for pod in unserved_claims.find_untold(self.context):
            self.start("pod_status", pod.uid, partial(self._tell_unserved, pod))
        self._report_groups()
        if self.context.config.enqueues:
            self._create_queues()
        with suppress(TimeoutError):
            async with asyncio.timeout(PERIOD_S):
                await self._sent.wait()

    async def drain(self) -> None:
        """Begin no more gangs, and finish those that are being bound."""
        self._is_draining = True
        await self._sent.wait()

    def _start_binds(self, binds: Iterable[PlannedBind], jobs: Mapping[str, Job]) -> None:
        # The kubelet admits pods that arrive together in order of creation.
        for bind in sorted(binds, key=lambda bind: bind.assignment.task.pod.created):
            self._unsent.add(bind.assignment.task.pod.uid)
            self._sent.clear()
            self.start("bind", object(), partial(self._bind, jobs[bind.assignment.job], bind))

    def _prepare_claims(self, job: Job, binds: Sequence[PlannedBind]) -> Sequence[PlannedBind]:
        """Start to prepare the pods' volumes and devices, and return the binds that need not wait."""
        # Further pods of a gang wait for those that make up its minimum.
        earlier = self._preparing.get(job.key)
        if earlier is None and not any(
            bind.assignment.holding.claims or bind.assignment.holding.device_claims
            for bind in binds
        ):
            return binds
        ready: list[PlannedBind] = []
        for batch in [binds] if job.minimum > 1 else [[bind] for bind in binds]:
            assignments = [bind.assignment for bind in batch]
            is_current = partial(self._is_planned, batch)
            claims = PreBind(self.context, self._claim_requests, assignments, is_current)
            if earlier is None and not claims.is_needed:
                ready += batch
                continue
            done: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
            if job.minimum > 1:
                self._preparing[job.key] = done
            work = partial(self._pre_bind, job, batch, claims, earlier=earlier, done=done)
            self.start("pre_bind", done, work)
        return ready

    def _is_planned(self, binds: Iterable[PlannedBind]) -> bool:
        return all(self.unconfirmed.get(bind.assignment.task.pod.uid) is bind for bind in binds)

    async def _pre_bind(
        self,
        job: Job,
        binds: Sequence[PlannedBind],
        claims: PreBind,
        *,
        earlier: asyncio.Future[bool] | None,
        done: asyncio.Future[bool],
    ) -> None:
        """Bind all the pods once their volumes and devices are ready, or else bind none."""
        uids = [bind.assignment.task.pod.uid for bind in binds]
        # What an earlier plan still undoes must not undo this one.
        while not self._writing.isdisjoint(uids):  # noqa: ASYNC110 - rare and brief
            await asyncio.sleep(CACHE_POLL_S)
        self._writing.update(uids)
        is_ready = (earlier is None or await earlier) and await self._run_pre_bind(
            job, binds, claims
        )
        self._writing.difference_update(uids)
        if self._is_draining:
            return  # The next leader goes on from the claims.
        if is_ready:
            self._start_binds(binds, {job.key: job})
        else:
            for uid, bind in zip(uids, binds, strict=True):
                if self.unconfirmed.get(uid) is bind:
                    del self.unconfirmed[uid]
        done.set_result(is_ready)
        if self._preparing.get(job.key) is done:
            del self._preparing[job.key]

    async def _run_pre_bind(self, job: Job, binds: Iterable[PlannedBind], claims: PreBind) -> bool:
        try:
            await claims.run()
        except (PreBindError, ClusterError) as error:
            self.context.report_error("pre_bind", error)
            self.record(job, "FailedBinding", str(error))
            if isinstance(error, PreBindError) and error.node:
                self._avoid(job, error.node, str(error))
            elif isinstance(error, ForbiddenError | InvalidObjectError):
                for bind in binds:
                    self._on_denied(job, bind, str(error))
        else:
            return True
        # The pods keep their places until this is done: a failed write may have taken effect.
        await claims.roll_back()
        await asyncio.sleep(RETRY_S)
        return False

    def _avoid(self, job: Job, node: str, reason: str) -> None:
        self._avoided[job.key, node] = reason, self.context.clock.monotonic_s() + AVOID_S

    def _on_denied(self, job: Job, bind: PlannedBind, reason: str) -> None:
        """Note a denied bind. From the second, avoid the node, unless a running gang waits."""
        uid = bind.assignment.task.pod.uid
        is_awaited = job.running and missing_pods(job, ())
        if uid in self._denied and not is_awaited:
            self._avoid(job, bind.assignment.node, reason)
        self._denied.add(uid)

    def _release_abandoned(self) -> None:
        jobs = self.decisions.jobs
        if self._denied:
            self._denied &= {task.pod.uid for job in jobs.values() for task in job.pending}
        waiting = (task.pod for key in self.decisions.result.waiting for task in jobs[key].pending)
        for pod in self._abandoned.find(waiting):
            self.start("release", pod.uid, partial(self._release, pod))
        self.wake_at(self._abandoned.overdue_s)
        for key, why in self.decisions.result.waiting.items():
            if why.reason in NODE_SHORTAGES:
                for claim_key in self._abandoned.find_unreserved(jobs[key]):
                    self.start("release", claim_key, partial(self._deallocate, claim_key))

    async def _release(self, pod: Pod) -> None:
        await self._claim_requests.run([partial(self._abandoned.release, pod)])

    async def _deallocate(self, claim_key: str) -> None:
        await self._claim_requests.run([partial(self._abandoned.deallocate, claim_key)])

    async def _bind(self, job: Job, bind: PlannedBind) -> None:
        """Repeat the same Binding for as long as an earlier attempt may have succeeded."""
        uid, may_be_bound = bind.assignment.task.pod.uid, False
        while self.unconfirmed.get(uid) is bind:
            try:
                if await self._send(bind):
                    break
            except ClusterError as error:
                self.context.report_error("bind", error)
                self.record(job, "FailedBinding", str(error))
                may_be_bound |= not isinstance(error, ForbiddenError | InvalidObjectError)
            self._mark_sent(uid)
            await asyncio.sleep(RETRY_S)
            if not may_be_bound and self.unconfirmed.get(uid) is bind:
                del self.unconfirmed[uid]
                self._on_denied(job, bind, "its bind was denied")
        self._mark_sent(uid)

    def _mark_sent(self, uid: str) -> None:
        self._unsent.discard(uid)
        if not self._unsent:
            self._sent.set()

    async def _send(self, bind: PlannedBind) -> bool:
        assignment, annotations = bind.assignment, dict(bind.annotations)
        # The device plugin cannot tell which pod it serves, so binds to one node stay in order.
        async with self._node_locks[assignment.node], self.requests:
            if not self.context.is_leader():
                return False
            if assignment.grant is not None:
                annotations[ORDER_ANNOTATION] = self.next_order()
            pod = ref_of(assignment.task.pod)
            await self.context.cluster.bind(pod, assignment.node, annotations=annotations)
        return True

    async def _tell_unserved(self, pod: Pod) -> None:
        async with self._status_requests:
            await unserved_claims.tell(self.context, pod)

    def _report_groups(self) -> None:
        desired: dict[str, tuple[PodGroup, conditions.Status]] = {}
        rejected = set()
        for group, problem in self._enqueuer.decide() if self.context.config.enqueues else ():
            desired[group.uid] = group, conditions.enqueue_status(problem)
            if problem:
                rejected.add(group.uid)
        for job in self.decisions.jobs.values():
            if job.group and job.group.uid and (job.running or job.group.uid not in rejected):
                waiting, _ = self._reports.reported.get(job.key, (None, 0))
                if status := conditions.group_status(job, job.group.api, waiting):
                    desired[job.group.uid] = job.group, status
        self._group_statuses = {k: v for k, v in self._group_statuses.items() if k in desired}
        for uid, (group, status) in desired.items():
            if self._group_statuses.get(uid) != status:
                self.start("group_status", uid, partial(self._write_group, group, status))

    def _create_queues(self) -> None:
        """Create the queues that Volcano's scheduler would. Its job controller needs them."""
        informers = self.context.informers
        names = {queue.name for queue in informers.cache.objects.queues}
        if informers.is_served(VOLCANO_QUEUES) and not names >= {ROOT_QUEUE, DEFAULT_QUEUE}:
            self.start("queue", "", self._write_queues)

    async def _write_queues(self) -> None:
        for name in (ROOT_QUEUE, DEFAULT_QUEUE):
            spec = {"weight": 1, "reclaimable": name == DEFAULT_QUEUE}
            with suppress(AlreadyExistsError):
                await self.context.cluster.create_custom_object(
                    ObjectRef(resource=VOLCANO_QUEUES, name=name), spec
                )

    async def _write_group(self, group: PodGroup, status: conditions.Status) -> None:
        async with self._status_requests:
            await conditions.write_group_status(self.context, group, status)
        self._group_statuses[group.uid] = status
        self.invalidate()  # The status may have changed again during the write.
