"""`gang volcano`: steers an unmodified Volcano to the planned nodes.

Whole gangs are planned from the informer cache, and the planned binds are offered to Volcano, which
has the final say: it binds the pods, and it must choose one victim before a preemption is carried
out. An offer that it does not take expires.

Volcano places pods without accelerators by itself, and GPU jobs that cannot be planned here. Its
own protection of gangs is turned off, so the victims of every pod are chosen here.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.gang_scheduler.context import GangContext, ref_of
from springtide.apps.gang_scheduler.controller import GangController
from springtide.apps.gang_scheduler.planner import PlannedBind
from springtide.apps.gang_scheduler.pod_group_wait import PROBE_S
from springtide.edge.cluster import ClusterError, MetadataPatch
from springtide.engine.devices.rejections import NEEDS_HAMI
from springtide.engine.gang_scheduler.backfill import is_backfilled_with_claims
from springtide.engine.placement.demand import NPU_RESOURCE, accelerator_request
from springtide.model.accelerators import accelerator_family
from springtide.model.gang_job import SHORTAGES, Eviction, EvictionReason, Job, Task, WaitReason
from springtide.model.npu import CHIP_RESOURCES
from springtide.model.pod import Pod
from springtide.state.cluster_state import ClusterState
from springtide.wire.ascend.keys import IN_PLACE_ANNOTATION, ORDER_ANNOTATION, REAL_CHIPS_ANNOTATION
from springtide.wire.volcano import (
    NO_SCORES,
    PERMIT,
    READY_STATUSES,
    VERSION_MIN,
    JobRequest,
    TaskRequest,
    TaskStatus,
    VictimsRequest,
    VolcanoTask,
    needs_scores,
)

PLANNED_SCORE: Final = 1e10
"""Volcano sums the scores of its plugins, and none comes near this."""
OFFER_S: Final = 30.0
BIND_S: Final = 120.0
"""How long Volcano may take to bind a pod after its allocation was accepted."""
EXCLUSION_S: Final = 300.0
PLAN_WAIT_S: Final = 1.0
EVICTION_WAIT_S: Final = 4.0
"""Below the `extender.httpTimeout` of the example."""
_MAY_EVICT: Final = {*SHORTAGES, WaitReason.RETURN_WAIT}
_UNKNOWN_POD: Final = "Springtide has not seen the pod yet"

Response = dict[str, object]


class _Offer(msgspec.Struct, kw_only=True):
    """What Volcano has done about one pending job.

    `accepted` and `missed` have pod uids: those that it allocated, and those whose planned node it
    did not consider. A job `is_dormant` from the expiry of an offer until Volcano asks again.
    """

    renewed_s: float
    accepted: set[str] = set()
    accepted_s: float = 0
    missed: set[str] = set()
    evictions: tuple[EvictionReason, ...] = ()
    excluded: frozenset[str] = frozenset()
    excluded_s: float = 0
    is_dormant: bool = False
    is_reported: bool = False


class VolcanoController(GangController):
    """Answers the extender's verbs from the latest cycle. `problem` fails the readiness probe."""

    def __init__(self, context: GangContext) -> None:
        super().__init__(context)
        self.planner.pod_group_wait.is_served = True
        self.problem = ""
        self._offers: dict[str, _Offer] = {}
        self._tasks: dict[str, tuple[Job, Task]] = {}
        self._confirmed_victims: set[str] = set()
        self._cycled = asyncio.Event()
        self._waits_from_s = 0.0

    def prepare(self, job: Job, state: ClusterState, /) -> Job:
        """Leave out jobs that Volcano does not ask about, and nodes that it has rejected."""
        nodes = state.device_models.nodes
        has_stock = job.resource in nodes.plain_resources and job.resource not in CHIP_RESOURCES
        is_requested = any(accelerator_request(task.pod.spec)[1] for task in job.tasks)
        if is_requested and job.resource in nodes.hami_resources and not has_stock:
            # Volcano has a plugin for some of HAMi's devices, so the job is left to it.
            job = replace(job, is_npu=False, error=job.error or NEEDS_HAMI.text)
        offer = self._offers.get(job.key)
        if not (job.resource or self.may_evict(job)) or (offer and offer.is_dormant):
            return replace(job, pending=())
        if offer and offer.excluded:
            return replace(job, excluded=(*job.excluded, (offer.excluded, "rejected by Volcano")))
        return job

    def may_evict(self, job: Job, /) -> Sequence[EvictionReason]:
        """Return the kinds of eviction for which Volcano has asked on behalf of a job."""
        offer = self._offers.get(job.key)
        return offer.evictions if offer else ()

    async def act(self) -> None:
        """Renew the offers, and evict for faults and for confirmed preemptions."""
        decisions, now_s = self.decisions, self.context.clock.monotonic_s()
        self._tasks = {
            task.pod.uid: (job, task)
            for job in decisions.jobs.values()
            for task in job.tasks
            if not task.pod.node_name
        }
        self._offers = {
            key: self._offers.get(key) or _Offer(renewed_s=now_s)
            for key in {job.key for job, _ in self._tasks.values()}
        }
        for bind in decisions.binds.values():
            self._offers[bind.assignment.job].renewed_s = now_s
        for key, offer in self._offers.items():
            self._expire(decisions.jobs[key], offer, now_s)
            # Volcano says nothing about a pod without a PodGroup.
            waiting = decisions.result.waiting.get(key)
            is_late = not offer.is_reported and now_s >= offer.renewed_s + PROBE_S
            if is_late and waiting and waiting.reason is WaitReason.POD_GROUP:
                offer.is_reported = True
                message = f"{waiting.reason}: {waiting.message}"
                self.record(decisions.jobs[key], "FailedScheduling", message)
        self._confirmed_victims &= {e.task.pod.uid for e in decisions.result.evictions}
        self.evict(
            e
            for e in decisions.result.evictions
            if not e.preemptor or e.task.pod.uid in self._confirmed_victims
        )
        self._cycled.set()
        self._cycled = asyncio.Event()

    def on_bound(self, pod: Pod, bind: PlannedBind) -> None:
        """Check that Volcano asked before it bound an NPU pod."""
        # ClusterD takes the pod's node from the update that adds this annotation.
        if pod.node_name == bind.assignment.node and IN_PLACE_ANNOTATION in bind.annotations:
            self.annotate(pod, IN_PLACE_ANNOTATION, bind.annotations[IN_PLACE_ANNOTATION])
        if bind.assignment.grant is None:
            return
        self.problem = ""
        if ORDER_ANNOTATION not in pod.annotations:
            self.problem = (
                f"Volcano bound {pod.key} without calling allocateFunc, so the pod has no chips. "
                f"Use Volcano {VERSION_MIN} or newer, with extender.allocateFuncVerb set and "
                "without extender.managedResources."
            )
            if job := self.decisions.jobs.get(bind.assignment.job):
                self.record(job, "FailedBinding", self.problem)

    async def drain(self) -> None:
        """Return at once, because Volcano does the binding."""

    async def prioritize(self, request: TaskRequest) -> Response:
        """Give the planned node a dominant score. An error makes Volcano skip these nodes."""
        if not request.nodes:
            return NO_SCORES
        uid, scores, error = request.task.uid, {}, ""
        job, task = await self._find_planned(request.task) or (None, None)
        if job is None or task is None:
            error = self._unknown(request.task)
        elif node := self._planned_node(uid):
            if any(candidate.name == node for candidate in request.nodes):
                scores[node] = PLANNED_SCORE
                self._offers[job.key].missed.discard(uid)
            else:
                error = self._miss(job, task)
        else:
            # Volcano looks for victims only on scored nodes, so a shortage is not an error here.
            waiting = self.decisions.result.waiting.get(job.key)
            error = waiting.message if waiting and waiting.reason not in _MAY_EVICT else ""
        return {"nodeScore": scores, "errorMessage": "" if needs_scores(request) else error}

    async def allocate(self, request: TaskRequest) -> Response:
        """Accept a placement on the planned node, or make Volcano undo it."""
        error = ""
        if request.task.status in {TaskStatus.ALLOCATED, TaskStatus.PIPELINED}:
            entry = await self._find_planned(request.task)
            error = (
                await self._check(*entry, request.task) if entry else self._unknown(request.task)
            )
        if error:
            self.context.metrics.vetoes.inc()
        return {"errorMessage": error}

    async def deallocate(self, request: TaskRequest) -> Response:
        """Note an undone allocation, or an eviction that confirms a planned preemption."""
        uid, evictions = request.task.uid, self.decisions.result.evictions
        if request.task.status == TaskStatus.RELEASING:
            preemptors = {e.preemptor for e in evictions if e.task.pod.uid == uid}
            confirmed = [e for e in evictions if e.preemptor in preemptors]
            self._confirmed_victims |= {e.task.pod.uid for e in confirmed}
            if confirmed:
                await self._evict_first(confirmed)
        elif uid in self._tasks:
            self._offers[self._tasks[uid][0].key].accepted.discard(uid)
        return {"errorMessage": ""}

    async def victims(self, request: VictimsRequest, reason: EvictionReason) -> Response:
        """Return the evictees that the plan needs. The first request starts that plan."""
        evictees = [
            (msgspec.json.decode(raw, type=VolcanoTask), raw) for raw in request.evictees or ()
        ]
        entry = await self._find(request.evictor.uid) if evictees else None
        if entry is None:
            return {"status": PERMIT, "victims": []}
        job, jobs = entry[0], self.decisions.jobs
        if _is_left_to_volcano(job):
            # Volcano's priority plugin checks a preemption, but no plugin would check a reclaim.
            singles = [
                raw for task, raw in evictees if task.job in jobs and _is_single(jobs[task.job])
            ]
            return {
                "status": PERMIT,
                "victims": singles if reason is EvictionReason.PREEMPT else [],
            }
        offer = self._offers[job.key]
        if reason not in offer.evictions:
            offer.evictions += (reason,)
            self.invalidate()
        evictions = self.decisions.result.evictions
        uids = {e.task.pod.uid for e in evictions if e.preemptor == job.key}
        return {"status": PERMIT, "victims": [raw for task, raw in evictees if task.uid in uids]}

    async def is_job_ready(self, request: JobRequest) -> Response:
        """Return whether a job has Springtide's minimum, which may exceed its `minMember`."""
        index = request.job.task_status_index or {}
        ready = sum(len(index.get(status) or ()) for status in READY_STATUSES)
        allocated = index.get(TaskStatus.ALLOCATED) or ()
        entries = (self._tasks[uid] for uid in allocated if uid in self._tasks)
        jobs = (job for job, task in entries if not is_backfilled_with_claims(task.pod))
        return {"status": all(ready >= job.minimum or _is_left_to_volcano(job) for job in jobs)}

    async def _evict_first(self, evictions: Sequence[Eviction]) -> None:
        """Evict the victims before Volcano deletes them, which a Job would count as failures."""
        self.evict(evictions)
        with suppress(TimeoutError):
            async with asyncio.timeout(EVICTION_WAIT_S):
                await self.finish_evictions()

    async def _find_planned(self, placed: VolcanoTask) -> tuple[Job, Task] | None:
        """Return a pending pod whose node is chosen here. Other pods cost Volcano no wait."""
        if not placed.has_claims and not placed.may_request(
            lambda name: NPU_RESOURCE.fullmatch(name) or accelerator_family(name)
        ):
            return None
        entry = await self._find(placed.uid)
        return entry if entry and entry[1].count and not _is_left_to_volcano(entry[0]) else None

    def _unknown(self, placed: VolcanoTask) -> str:
        """Return the error for a pod without a plan. Only NPU pods cannot do without one."""
        is_unknown = placed.uid not in self._tasks and placed.may_request(NPU_RESOURCE.fullmatch)
        return _UNKNOWN_POD if is_unknown else ""

    async def _find(self, uid: str) -> tuple[Job, Task] | None:
        """Return a pending pod, waiting briefly for the cycle that plans a new one."""
        clock = self.context.clock
        # Volcano's loop is blocked meanwhile, so a wait in vain is not repeated for every pod.
        if uid not in self._tasks and clock.monotonic_s() >= self._waits_from_s:
            with suppress(TimeoutError):
                async with asyncio.timeout(PLAN_WAIT_S):
                    while uid not in self._tasks:
                        await self._cycled.wait()
            if uid not in self._tasks:
                self._waits_from_s = clock.monotonic_s() + 10 * PLAN_WAIT_S
        entry = self._tasks.get(uid)
        if entry and (offer := self._offers[entry[0].key]).is_dormant:
            offer.is_dormant = False
            self.invalidate()
        return entry

    async def _check(self, job: Job, task: Task, placed: VolcanoTask) -> str:
        node, bind = self._planned_node(placed.uid), self.unconfirmed.get(placed.uid)
        is_pipelined = placed.status == TaskStatus.PIPELINED
        if node and node != placed.node_name:
            # Volcano would try nothing but the nominated node again.
            if placed.pod and placed.pod.status.nominated_node_name == placed.node_name:
                clear = partial(self.context.cluster.patch_status, ref_of(task.pod))
                self.start("pod_status", placed.uid, partial(clear, {"nominatedNodeName": None}))
            return self._miss(job, task)
        if node and is_pipelined:
            # Volcano would never release these ResourceClaims, and then never allocate them.
            return "a pod with claims waits until it can be bound" if placed.has_claims else ""
        if bind is None:
            waiting = self.decisions.result.waiting.get(job.key)
            return waiting.message if waiting else f"job {job.key} has no plan yet"
        offer = self._offers[job.key]
        offer.accepted.add(placed.uid)
        offer.accepted_s = self.context.clock.monotonic_s()
        offer.missed.discard(placed.uid)
        return await self._annotate(bind, placed.pod_annotations or {})

    async def _annotate(self, bind: PlannedBind, current: dict[str, str]) -> str:
        """Put the annotations on the pod. `current` are those in Volcano's copy of it."""
        desired: dict[str, str | None] = dict(bind.annotations)
        desired.pop(IN_PLACE_ANNOTATION, None)
        if bind.assignment.grant is not None:
            desired.setdefault(REAL_CHIPS_ANNOTATION, None)
            desired[ORDER_ANNOTATION] = current.get(ORDER_ANNOTATION) or self.next_order()
        changed = {key for key, value in desired.items() if current.get(key) != value}
        if not changed:
            return ""
        try:
            await self.context.cluster.patch(
                ref_of(bind.assignment.task.pod), MetadataPatch(desired)
            )
        except ClusterError as error:
            self.context.report_error("annotate", error)
            return str(error)
        # Volcano's Binding would write the old values back. Its next session has the new ones.
        return "" if changed.isdisjoint(current) else "the pod has annotations of an earlier plan"

    def _miss(self, job: Job, task: Task) -> str:
        self._offers[job.key].missed.add(task.pod.uid)
        return f"the plan of {job.key} puts rank {task.rank} on {self._planned_node(task.pod.uid)}"

    def _planned_node(self, uid: str) -> str:
        bind = self.unconfirmed.get(uid)
        return bind.assignment.node if bind else self.decisions.reserved.get(uid, "")

    def _expire(self, job: Job, offer: _Offer, now_s: float) -> None:
        uids = {task.pod.uid for task in job.tasks} & self.unconfirmed.keys()
        if offer.excluded:
            self.wake_at(offer.excluded_s + EXCLUSION_S)
            if now_s >= offer.excluded_s + EXCLUSION_S:
                offer.excluded = frozenset()
        offer.accepted &= uids
        offer.missed &= uids
        is_binding = offer.accepted and now_s < offer.accepted_s + BIND_S
        if not uids or is_binding or now_s < offer.renewed_s + OFFER_S:
            return
        offer.excluded |= {self._planned_node(uid) for uid in offer.missed}
        offer.excluded_s, offer.is_dormant = now_s, True
        for uid in uids:
            del self.unconfirmed[uid]
        self.context.log("offer_expired", job=job.key, rejected_nodes=sorted(offer.excluded))


def _is_left_to_volcano(job: Job) -> bool:
    return bool(job.error) and not job.is_npu


def _is_single(job: Job) -> bool:
    """Return whether each pod of a job can run without the others."""
    if job.group and job.group.is_evicted_whole:
        return False
    return job.minimum == 1 and not (job.role_minimums or job.error)
