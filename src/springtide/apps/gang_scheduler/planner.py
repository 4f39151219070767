"""Runs one scheduling cycle on the informer cache. Does no I/O."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from math import inf
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.gang_scheduler.context import GangContext, GangSettings
from springtide.apps.gang_scheduler.job_tracking import RecountWait
from springtide.apps.gang_scheduler.pod_group_wait import PodGroupWait
from springtide.base.annotations import UNTRACKED_LABEL
from springtide.edge.cluster.kinds import VOLCANO_POD_GROUPS
from springtide.engine.gang_scheduler.cycle import GangScheduler
from springtide.engine.gang_scheduler.fair_share import FairShare
from springtide.engine.gang_scheduler.faults import is_restarted_in_place
from springtide.engine.gang_scheduler.likely_nodes import Pull
from springtide.engine.gang_scheduler.lookahead import Lookahead
from springtide.engine.gang_scheduler.moves import Mover
from springtide.engine.gang_scheduler.partial_gangs import (
    FIRST_BIND_ANNOTATION,
    PartialGangs,
    first_bind_marks,
)
from springtide.engine.gang_scheduler.queues import QueueAccount
from springtide.engine.gang_scheduler.return_hold import absent_jobs
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.scheduler.scoring.image_locality import has_all_images
from springtide.model.columns import Bool
from springtide.model.gang import GangApi
from springtide.model.gang_job import (
    Assignment,
    CycleResult,
    GangInput,
    Job,
    Task,
    Waiting,
    WaitReason,
    after_eviction,
)
from springtide.model.move import DeploymentState, Move, NewMove
from springtide.model.npu import NpuNode
from springtide.model.pod import Pod
from springtide.model.update import UpdateBounds
from springtide.policies.gang.registry import policy_for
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


class Decisions(msgspec.Struct, frozen=True, kw_only=True):
    """The outcome of a cycle. `reserved` has the future nodes of preempting pods, by uid.

    `absent` has the reasons of the evicted jobs that have no pods. `untracked` are the pods that
    their Job does not count, and that are not being deleted.
    """

    jobs: Mapping[str, Job] = {}
    result: CycleResult = CycleResult()
    binds: Mapping[str, PlannedBind] = {}
    reserved: Mapping[str, str] = {}
    accounts: Sequence[QueueAccount] = ()
    problems: tuple[str, ...] = ()
    is_idle: bool = False
    outdated_marks: Sequence[Task] = ()
    npu_nodes: Mapping[str, NpuNode] = {}
    deletion_costs: Mapping[str, int] = {}
    pulls: Sequence[Pull] = ()
    refused_pulls: Mapping[str, str] = {}
    absent: Mapping[str, Waiting] = {}
    untracked: Sequence[Pod] = ()
    moves: Sequence[Move] = ()
    new_moves: Sequence[NewMove] = ()


class GangPlanner:
    """Keeps the engine's state for one term as the leader. `prepare` adjusts each pending job."""

    def __init__(self, context: GangContext, prepare: Callable[[Job, ClusterState], Job]) -> None:
        self._context = context
        self._prepare = prepare
        self._inputs = GangInputBuilder()
        self._owners = VictimOwners(context.informers.eviction_terms.get)
        self._unconfirmed: Sequence[PlannedBind] = ()
        self._partial_gangs = PartialGangs()
        self._recount_wait = RecountWait()
        self._is_first = True
        self._contests: list[str] = []
        self._contests_s = -inf
        settings = context.settings
        context.informers.cache.schedule_as(settings.scheduler_name)
        self.pod_group_wait = PodGroupWait(settings.config.pod_group_s)
        self.fair_share = FairShare(preempts=settings.preempts, reclaims=settings.reclaims)
        self.lookahead = Lookahead()
        self._mover = Mover(self.fair_share)
        actions = (self._partial_gangs, self.fair_share, self._mover, self.lookahead)
        self.scheduler = GangScheduler(policy_for, (self._hold_unconfirmed, *actions))

    def plan(
        self,
        unconfirmed: Sequence[PlannedBind],
        scale_ups: Mapping[str, float | None],
        deployments: Mapping[str, DeploymentState] | None,
        update_bounds: Mapping[str, UpdateBounds],
        now_s: float,
    ) -> Decisions:
        """Run a cycle. `unconfirmed` binds keep their chips, although their pods look pending."""
        cache, settings = self._context.informers.cache, self._context.settings
        self._unconfirmed = unconfirmed
        untracked = [pod for pod in cache.pods.values() if _is_untracked(pod, settings)]
        with cache.open(clock=self._context.clock, groups=()) as state:
            decoded = self._input()
            gang_input = self._inputs.build(
                decoded, state, config=settings.config, scheduler_name=settings.scheduler_name
            )
            if not self._context.informers.gang_scheduler:
                gang_input = behind_volcano(gang_input, decoded)
            jobs = {
                job.key: self._adjust(job, state) if job.pending else job for job in gang_input.jobs
            }
            held = self._recount_wait.waiting(untracked, jobs.values(), now_s)
            if self._context.informers.is_served(VOLCANO_POD_GROUPS):
                held |= self.pod_group_wait.waiting(list(jobs.values()), now_s)
            planned = jobs | {key: replace(jobs[key], pending=()) for key in held}
            gang_input = replace(
                gang_input,
                jobs=tuple(planned.values()),
                scale_ups=scale_ups,
                ends_job=self._owners.ends_job,
                deployments=deployments,
                update_bounds=update_bounds,
            )
            # Behind Volcano, the nominations are Volcano's.
            if self._is_first and self._context.informers.gang_scheduler:
                gang_input = replace(gang_input, nominations=cache.nominations)
            self._is_first = False
            result = self.scheduler.run_cycle(
                gang_input, state.tables, state.classifier, now_s=now_s
            )
            # It reads every pod, so it waits for a cycle that delays no bind.
            if now_s >= self._contests_s + _CONTESTS_S and not result.assignments:
                contests = find_contests(cache.pods.values(), state, settings.scheduler_name)
                self._contests = [f"{item.message} {item.remedy}" for item in contests]
                self._contests_s = now_s
            has_images = {
                images: has_all_images(images, state.tables.ledger)
                for images in {item.task.pod.preferences.images for item in result.assignments}
            }
        waiting = {key: self._with_preemptor(jobs[key], w) for key, w in result.waiting.items()}
        result = replace(result, waiting=waiting | held)
        plans = self.fair_share.reservations.plans.values()
        placed = defaultdict(list)
        for assignment in result.assignments:
            placed[assignment.job].append(assignment)
        absent = dict(absent_jobs(self.scheduler.history.evicted.homes, jobs, settings.config))
        is_busy = result.assignments or result.waiting or result.evictions or self.is_recovering
        return Decisions(
            jobs=jobs,
            result=result,
            binds={
                bind.assignment.task.pod.uid: bind
                for key, assignments in placed.items()
                for bind in self._binds(gang_input, jobs[key], assignments, has_images)
            },
            reserved={a.task.pod.uid: a.node for plan in plans for a in plan},
            accounts=self.fair_share.shares.accounts[1:],
            problems=(
                *self._contests,
                *self._mover.problems(now_s),
                *self._context.informers.kueue_problems(),
                *(f"{e.object}: {e.field}: {e.message}" for e in gang_input.problems),
            ),
            is_idle=not (is_busy or unconfirmed or absent or untracked)
            and self._partial_gangs.is_idle
            and self._mover.is_idle,
            outdated_marks=self._partial_gangs.outdated,
            npu_nodes=gang_input.npu_nodes,
            deletion_costs=self.lookahead.deletion_costs,
            pulls=self.lookahead.pulls,
            refused_pulls=self.lookahead.refused,
            absent=absent,
            untracked=untracked,
            moves=self._mover.moves,
            new_moves=self._mover.new,
        )

    @property
    def is_recovering(self) -> bool:
        """Return whether a job is being restarted after a fault."""
        return any(state.faulty for state in self.scheduler.history.faults.values())

    def _input(self) -> DecodedInput:
        """Return the cluster, with the pods of workloads in their gangs."""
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

    def _hold_unconfirmed(self, session: Session) -> None:
        for bind in self._unconfirmed:
            assignment = bind.assignment
            row = session.ledger.rows.get(assignment.node)
            if row is not None and session.row_of(assignment.task) is None:
                session.hold(replace(assignment, holding=replace(assignment.holding, row=row)))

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


def _is_untracked(pod: Pod, settings: GangSettings) -> bool:
    if UNTRACKED_LABEL not in pod.labels or pod.is_terminating:
        return False
    return pod.spec.scheduler_name == settings.scheduler_name


def _with_cluster_jobs(pods: tuple[Pod, ...], owners: VictimOwners) -> tuple[Pod, ...]:
    """Name the job of each pod that a cluster owns, so that it is known when it gets a new cluster."""
    jobs = {}
    for pod in pods:
        if pod.owner and pod.owner.kind in CLUSTER_KINDS and (terms := owners.of(pod)):
            jobs[pod.key] = terms.key.kind, terms.key.name
    return with_marks(pods, jobs) if jobs else pods


def gang_mark(job: Job) -> str | None:
    """Return `GANG_MARK` for the pods of a job, if only its workload makes it a gang."""
    group = job.group
    if group is None or group.api != GangApi.ANNOTATION or not (job.minimum > 1 or group.stages):
        return None
    return format_gang_mark(job.key.partition("/")[2], max(job.minimum - job.succeeded, 1))
