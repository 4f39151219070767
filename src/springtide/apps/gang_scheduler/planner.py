"""Runs one scheduling cycle on the informer cache. Does no I/O."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from math import inf
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from springtide.apps.gang_scheduler.context import GangContext
from springtide.apps.gang_scheduler.job_tracking import RecountWait
from springtide.apps.gang_scheduler.pod_group_wait import PodGroupWait
from springtide.base.annotations import UNTRACKED_LABEL
from springtide.edge.cluster.kinds import VOLCANO_POD_GROUPS
from springtide.engine.gang_scheduler.cycle import Purpose
from springtide.engine.gang_scheduler.faults import is_restarted_in_place
from springtide.engine.gang_scheduler.partial_gangs import FIRST_BIND_ANNOTATION, first_bind_marks
from springtide.engine.gang_scheduler.result import CycleResult
from springtide.engine.gang_scheduler.return_hold import absent_jobs
from springtide.engine.scheduler.scoring.image_locality import has_all_images
from springtide.model.columns import Bool
from springtide.model.gang import GangApi
from springtide.model.gang_job import (
    Assignment,
    EvictionReason,
    GangInput,
    Job,
    Waiting,
    WaitReason,
    after_eviction,
)
from springtide.model.move import DeploymentState, MoveStep
from springtide.model.npu import NpuNode
from springtide.model.pod import Pod
from springtide.model.update import UpdateBounds
from springtide.policies.gang.registry import build_scheduler
from springtide.state.cluster_state import ClusterState
from springtide.state.gang_policies.backed_jobs import behind_volcano
from springtide.state.gang_policies.contested_nodes import find_contests
from springtide.state.gang_policies.fatal_evictions import VictimOwners
from springtide.state.gang_policies.gang_input import GangInputBuilder
from springtide.wire.ascend.keys import IN_PLACE_ANNOTATION
from springtide.wire.ascend.pods import pod_annotations
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.controllers.gangs import all_groups, link_pods
from springtide.wire.k8s.controllers.table import CLUSTER_KINDS
from springtide.wire.k8s.gang_links import GANG_MARK, format_gang_mark
from springtide.wire.k8s.job_owners import with_marks

_CONTESTS_S: Final = 30.0


class PlannedBind(msgspec.Struct, frozen=True):
    """An assignment and the annotations that its pod must have when it is bound."""

    assignment: Assignment
    annotations: Mapping[str, str]
    has_images: bool = False


class Observations(NamedTuple):
    """What a cycle reads besides the clock: a `version` of the cache, and fields of `GangInput`."""

    version: int
    unreadable_pods: Mapping[str, str]
    scale_ups: Mapping[str, float | None]
    deployments: Mapping[str, DeploymentState] | None
    update_bounds: Mapping[str, UpdateBounds]


class Decisions(msgspec.Struct, frozen=True, kw_only=True):
    """A cycle's `result`, with what it takes to carry that out.

    `reserved` has the future nodes of preempting pods, by uid. `absent` has the reasons of the
    evicted jobs that have no pods. `untracked` are the pods that their Job does not count, and
    that are not being deleted. While the scheduler `is_busy`, a cycle must run every second.
    """

    jobs: Mapping[str, Job] = {}
    result: CycleResult = msgspec.field(default_factory=CycleResult)
    binds: Mapping[str, PlannedBind] = {}
    reserved: Mapping[str, str] = {}
    problems: tuple[str, ...] = ()
    is_busy: bool = False
    npu_nodes: Mapping[str, NpuNode] = {}
    absent: Mapping[str, Waiting] = {}
    untracked: Sequence[Pod] = ()


class GangPlanner:
    """Runs the cycles of one term as the leader, and keeps the engine's state between them.

    `prepare` adjusts each pending job, and `may_evict` becomes that of `GangInput`.
    """

    def __init__(
        self,
        context: GangContext,
        prepare: Callable[[Job, ClusterState], Job],
        may_evict: Callable[[Job], Sequence[EvictionReason]],
    ) -> None:
        self._context = context
        self._prepare = prepare
        self._may_evict = may_evict
        self._inputs = GangInputBuilder()
        self._owners = VictimOwners(context.informers.eviction_terms.get)
        self._recount_wait = RecountWait()
        self._is_first = True
        self._contests: list[str] = []
        self._contests_s = -inf
        context.informers.cache.schedule_as(context.scheduler_name)
        self.pod_group_wait = PodGroupWait(context.config.pod_group_s)
        self.scheduler = build_scheduler(Purpose.LIVE)

    def plan(
        self, seen: Observations, unconfirmed: Sequence[PlannedBind], now_s: float
    ) -> Decisions:
        """Run a cycle. `unconfirmed` binds keep their chips, although their pods look pending."""
        context, cache = self._context, self._context.informers.cache
        untracked = [pod for pod in cache.pods.values() if _is_untracked(pod, context)]
        with cache.open(clock=self._context.clock, groups=()) as state:
            decoded = self._input()
            gang_input = self._inputs.build(
                decoded, state, config=context.config, scheduler_name=context.scheduler_name
            )
            if not self._context.informers.gang_scheduler:
                gang_input = behind_volcano(gang_input, decoded)
            jobs = {
                job.key: self._adjust(job, state) if job.pending else job for job in gang_input.jobs
            }
            deferred = self._recount_wait.waiting(untracked, jobs.values(), now_s)
            if self._context.informers.is_served(VOLCANO_POD_GROUPS):
                deferred |= self.pod_group_wait.waiting(list(jobs.values()), now_s)
            planned = jobs | {key: replace(jobs[key], pending=()) for key in deferred}
            gang_input = replace(
                gang_input,
                jobs=tuple(planned.values()),
                scale_ups=seen.scale_ups,
                ends_job=self._owners.ends_job,
                deployments=seen.deployments,
                update_bounds=seen.update_bounds,
                assumed=[bind.assignment for bind in unconfirmed],
                may_evict=self._may_evict,
            )
            # Behind Volcano, the nominations are Volcano's.
            if self._is_first and self._context.informers.gang_scheduler:
                gang_input = replace(gang_input, nominations=cache.nominations)
            self._is_first = False
            result = self.scheduler.run_cycle(
                gang_input, state.tables, state.classifier, now_s=now_s
            )
            # The search reads every pod, so it waits for a cycle in which it delays no bind.
            if now_s >= self._contests_s + _CONTESTS_S and not result.assignments:
                contests = find_contests(cache.pods.values(), state, context.scheduler_name)
                self._contests = [f"{item.message} {item.remedy}" for item in contests]
                self._contests_s = now_s
            has_images = {
                images: has_all_images(images, state.tables.ledger)
                for images in {item.task.pod.preferences.images for item in result.assignments}
            }
        waiting = {key: self._with_preemptor(jobs[key], w) for key, w in result.waiting.items()}
        result.waiting = waiting | deferred
        placed = defaultdict(list)
        for assignment in result.assignments:
            placed[assignment.job].append(assignment)
        absent = dict(absent_jobs(self.scheduler.history.evicted.homes, jobs, context.config))
        is_moving = result.new_moves or any(move.step is not MoveStep.LOAD for move in result.moves)
        return Decisions(
            jobs=jobs,
            result=result,
            binds={
                bind.assignment.task.pod.uid: bind
                for key, assignments in placed.items()
                for bind in self._binds(gang_input, jobs[key], assignments, has_images)
            },
            reserved={a.task.pod.uid: a.node for a in result.reserved},
            problems=(
                *self._contests,
                *result.problems,
                *(f"{e.object}: {e.field}: {e.message}" for e in gang_input.problems),
            ),
            is_busy=bool(unconfirmed or untracked or is_moving or deferred),
            npu_nodes=gang_input.npu_nodes,
            absent=absent,
            untracked=untracked,
        )

    @property
    def is_recovering(self) -> bool:
        """Return whether a job is being restarted after a fault."""
        return any(state.faulty for state in self.scheduler.history.faults.values())

    def _input(self) -> DecodedInput:
        """Return the cached cluster, with each workload's pods linked to their gang."""
        informers = self._context.informers
        decoded, gangs = informers.cache.input(), informers.workload_gangs
        pods, groups, scheduler = decoded.pods, decoded.pod_groups, informers.gang_scheduler
        if linked := {pod.uid: pod for pod in link_pods(pods, gangs, groups, scheduler)}:
            pods = tuple([linked.get(pod.uid, pod) for pod in pods])
        pods = _with_cluster_jobs(pods, self._owners)
        groups = tuple(all_groups(pods, gangs, groups, scheduler))
        return replace(decoded, pods=pods, pod_groups=groups, kueue=informers.kueue.objects())

    def _adjust(self, job: Job, state: ClusterState) -> Job:
        job = self._prepare(job, state)
        unknown = [
            (frozenset({node}), f"{name} cannot be decoded and may use devices")
            for name, node in self._context.informers.unreadable_pods.items()
        ]
        return replace(job, excluded=(*job.excluded, *unknown)) if unknown and job.resource else job

    def _with_preemptor(self, job: Job, waiting: Waiting) -> Waiting:
        record = self.scheduler.history.evicted.preemption(job)
        if record is None or waiting.reason is WaitReason.RESTARTING:
            return waiting
        return after_eviction(waiting, record.cause)

    def _binds(
        self,
        gang_input: GangInput,
        job: Job,
        assignments: Sequence[Assignment],
        has_images: Mapping[tuple[str, ...], Bool],
    ) -> Iterator[PlannedBind]:
        marks = first_bind_marks(job, [assignment.task for assignment in assignments])
        gang = gang_mark(job)
        for assignment in assignments:
            assert not assignment.allocations, "HAMi's devices belong to the extender"
            node = self._context.informers.cache.nodes[assignment.node]
            npu = gang_input.npu_nodes.get(node.name)
            annotations = pod_annotations(job, assignment, npu, node)
            if gang:
                annotations[GANG_MARK] = gang
            if marks:
                annotations[FIRST_BIND_ANNOTATION] = marks[assignment.task.pod.uid]
            if is_restarted_in_place(self.scheduler.history, job, assignment):
                annotations[IN_PLACE_ANNOTATION] = "true"
            is_warm = has_images[assignment.task.pod.preferences.images][assignment.holding.row]
            yield PlannedBind(assignment, annotations, bool(is_warm))


def _is_untracked(pod: Pod, context: GangContext) -> bool:
    if UNTRACKED_LABEL not in pod.labels or pod.is_terminating:
        return False
    return pod.spec.scheduler_name == context.scheduler_name


def _with_cluster_jobs(pods: tuple[Pod, ...], owners: VictimOwners) -> tuple[Pod, ...]:
    """Mark each pod of a RayCluster or the like with its job, which may later get a new cluster."""
    jobs = {}
    for pod in pods:
        if pod.owner and pod.owner.kind in CLUSTER_KINDS and (terms := owners.of(pod)):
            jobs[pod.key] = terms.key.kind, terms.key.name
    return with_marks(pods, jobs) if jobs else pods


def gang_mark(job: Job) -> str | None:
    """Return the annotation `GANG_MARK` for a job's pods, if the gang has no PodGroup object."""
    group = job.group
    if group is None or group.api != GangApi.ANNOTATION or not (job.minimum > 1 or group.stages):
        return None
    return format_gang_mark(job.key.partition("/")[2], max(job.minimum - job.succeeded, 1))
