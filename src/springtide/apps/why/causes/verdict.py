"""Decides the cause of a job's verdict, from its queue's decision and the plan that `plan` would make."""

from collections import Counter
from collections.abc import Sequence
from functools import cached_property
from typing import Final

from msgspec.structs import replace

from springtide.apps.why.causes.base import Cause, Diagnosis, Victims
from springtide.apps.why.causes.checked_advice import AdviceChecker
from springtide.apps.why.causes.explainer import PodExplainer
from springtide.apps.why.causes.holders import Holders
from springtide.apps.why.causes.idle_cluster import IdleClusters
from springtide.apps.why.causes.job_plan import JobPlan, JobPlanner
from springtide.apps.why.causes.job_status import JobStatuses
from springtide.apps.why.causes.job_steps import JobSteps
from springtide.apps.why.causes.never import (
    AssignedNodes,
    Constraint,
    Never,
    NotLaunched,
    PodDenied,
    PodFitsNowhere,
    TooLarge,
)
from springtide.apps.why.causes.quota import NamespaceQuota, Queue
from springtide.apps.why.causes.reused_nodes import ReusedNodes
from springtide.apps.why.causes.room import (
    ChipHoldersUnknown,
    LacksRoom,
    LeftOut,
    NodesInUse,
    ScaleUp,
    ScaleUpFailed,
)
from springtide.apps.why.causes.starting import HasRoom, NodesStarting, Preemption
from springtide.apps.why.causes.workload import (
    BufferNotReady,
    Deleted,
    PodBlocked,
    PodNotEvaluated,
    RequestEnded,
    Rollout,
)
from springtide.apps.why.report import GETTING_ROOM, State, Verdict
from springtide.apps.why.selection.capacity import capacity_objects
from springtide.apps.why.selection.job_selection import SelectedJob
from springtide.apps.why.selection.pod_selection import SelectedPod
from springtide.apps.why.wording.victims import (
    by_workload,
    describe_outlook,
    evicted_workload,
    leaving_victims,
    scheduler_of,
)
from springtide.base.clock import Clock
from springtide.base.formatting import first_sentence
from springtide.engine.explain import ChangeKind
from springtide.engine.explain.changes import ObstacleKind
from springtide.engine.gang_planning.target import ExistingNodes
from springtide.model.admission import Admission, AdmissionState, Wait
from springtide.model.capacity_request import (
    READY_FOR_PROVISIONING,
    CapacityBuffer,
    Condition,
    ProvisioningRequest,
)
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.step import Stall, Step
from springtide.model.timeline import quote
from springtide.state.autoscaler_statuses import has_status
from springtide.state.checks.pools import pool_problems
from springtide.state.checks.scale_ups import (
    enqueue_problems,
    failed_groups,
)
from springtide.state.evaluation import Evaluation
from springtide.state.gang_policies.gang_fit import GangFitCache
from springtide.state.gang_policies.gang_jobs import NPU_RESOURCE, accelerator_request
from springtide.state.pod_owners import PodOwners
from springtide.state.preemption import is_predictable
from springtide.state.queues.admission import AdmittedState
from springtide.state.timeline.events import FAILED_SCALE_UP
from springtide.wire.documents import DecodedInput

CHECKED_JOBS_MAX: Final = 3
"""Up to this many jobs get advice that is checked by planning again."""
_ENDED: Final = ("Failed", "CapacityRevoked", "BookingExpired")
_HELD: Final = {
    AdmissionState.WAITING: Verdict.WAITS_FOR_QUOTA,
    AdmissionState.NEVER: Verdict.NEVER,
    AdmissionState.UNKNOWN: Verdict.UNKNOWN,
}
_WAITING: Final = frozenset({Verdict.WAITS_FOR_QUOTA, Verdict.WAITS_FOR_NODES})
_LACKS_ROOM: Final = _WAITING | {Verdict.NEVER}


class JobEvaluator:
    """Evaluates the `jobs` beside the other pending pods, by the plans of the `planner`.

    Unless it `advises`, no change to a pod is searched for. Moves are advised only if `reused` is given.
    """

    def __init__(
        self,
        evaluation: Evaluation,
        jobs: Sequence[SelectedJob],
        clock: Clock,
        planner: JobPlanner,
        explainer: PodExplainer,
        *,
        advises: bool,
        reused: ReusedNodes | None = None,
    ) -> None:
        self._reused = reused
        self._explainer = explainer
        self._advises = advises
        self._is_alone = len(jobs) <= CHECKED_JOBS_MAX
        self._owners = PodOwners(evaluation.decoded)
        self._evaluation = evaluation
        self._decoded = decoded = evaluation.decoded
        self._state = state = evaluation.state
        self._statuses = JobStatuses(evaluation)
        self._steps = JobSteps(evaluation)
        self._jobs = jobs = [self._statuses.with_cluster(job) for job in jobs]
        self._clock = clock
        self._planner = planner
        self._holders = Holders(evaluation, explainer)
        self._capacity_objects = capacity_objects(decoded)
        snapshot = state.snapshot
        others = (pod for pod, _ in (*snapshot.blocked, *snapshot.denied))
        self._unscheduled = {pod.key: pod for pod in (*snapshot.pending, *others)}
        waiting = (job for job in jobs if any(pod.key in self._unscheduled for pod in job.pods))
        self._idle = IdleClusters(evaluation, [self._kept(job) for job in waiting], clock)

    def diagnose(
        self, job: SelectedJob, known: Sequence[InputProblem]
    ) -> tuple[Diagnosis, list[InputProblem]]:
        """Return the diagnosis, and the problems that its plan adds to the `known` ones."""
        job = self._statuses.with_cluster(job)
        if preempting := [item for item in self._admissions(job.pods) if item.victims]:
            return self._after_preemption(job, known, preempting)
        kept = self._kept(job)
        pending = tuple(self._unscheduled[pod.key] for pod in kept if pod.key in self._unscheduled)
        stopped = self._statuses.cause(job)
        planned = self._planner.plan_for(pending) if pending and not stopped else None
        cause, problems = self._decide(planned, replace(job, pods=kept), pending)
        cause = self._with_pod(cause, planned, pending) if planned else cause
        cause = self._with_assigned_nodes(cause, pending)
        cause = self._with_checked_advice(cause, planned, pending) if planned else cause
        cause = stopped or self._with_rollout(cause, job)
        # A job that has room only in some orders of arrival comes with a problem.
        is_at_risk = isinstance(cause, HasRoom) and bool(problems)
        may_move = is_at_risk or isinstance(cause, LacksRoom | TooLarge)
        # Nothing that is unknown lets a rejected or failed job start.
        known = () if stopped and stopped.verdict is Verdict.NEVER else known
        capacity_object = self._capacity_objects.get(job.label)
        if cause.verdict is Verdict.NEVER:
            known = [problem for problem in known if not problem.hides_more_pods]
        cause, status = _with_status(cause, capacity_object) if capacity_object else (cause, None)
        cause, wait = self._with_wait(cause, pending)
        observed = self._steps.observe(job, cause, planned, pending)
        problems += filter(None, [observed.doubt])
        diagnosis = Diagnosis(
            stall=observed.stall,
            pod=observed.pod,
            failure=observed.failure,
            news=observed.news,
            job=job.label,
            cause=stopped or self._statuses.with_suspension(observed.cause, job),
            status=status,
            wait=wait,
            share=planned.solved.caveat_of(pending) if planned else "",
            reused=self._reused.nodes_for(pending) if self._reused and may_move else (),
            size=len(kept),
            surplus=len(job.pods) - len(kept),
            pending=pending,
            starting=_starting(planned, pending, cause) if planned else 0,
            admissions=tuple(self._admissions(pending)),
            capacity_object=capacity_object,
            wants=self._explainer.demands.of(pending),
            doubt=next((problem for problem in (*known, *problems) if problem.is_blocking), None),
        )
        return diagnosis, problems

    def _with_rollout(self, cause: Cause, job: SelectedJob) -> Cause:
        """Blame a workload's own old pods, if its new ones would start without them."""
        ended = cause.verdict in _LACKS_ROOM and self._evaluation.without_old_pods(
            job.label, job.pods
        )
        if not ended:
            return cause
        (old_pods, after), keys = ended, {pod.key for pod in job.pods}
        pods = [pod for pod in (*after.decoded.pods, *after.decoded.manifests) if pod.key in keys]
        pending = [pod for pod in pods if not pod.node_name]
        planned = JobPlanner(after, self._clock, None).plan_for(pending)
        if planned.unplaced(pending) or any(map(after.blocker, pending)):
            return cause
        obstacle = cause.obstacle if isinstance(cause, PodBlocked) else ""
        if isinstance(cause, PodDenied) and cause.pod in {
            pod.name for pod in job.pods if pod.created
        }:
            obstacle = f"it {first_sentence(cause.denial).rstrip('.')}"
        return Rollout(
            verdict=cause.verdict,
            obstacle=obstacle,
            old_pods=old_pods,
            kind=job.kind,
        )

    def _kept(self, job: SelectedJob) -> tuple[Pod, ...]:
        """Return the pods other than those that a partial admission leaves out."""
        surplus = {
            uid for item in self._admissions(job.pods) if item.is_surplus for uid in item.pods
        }
        return tuple(pod for pod in job.pods if pod.uid not in surplus)

    def _with_pod(self, cause: Cause, planned: JobPlan, pending: Sequence[Pod]) -> Cause:
        """Add the explanation of a pod that the existing nodes have no room for."""
        if not isinstance(cause, LacksRoom) or cause.alone:
            return cause
        left_out = planned.unplaced(pending) or [p for p in pending if p.key not in planned.now]
        # A gang is left out as a whole, also its small pods.
        pod = max(left_out, key=lambda pod: bool(accelerator_request(pod.spec)[1]))
        searches = self._advises
        if isinstance(cause, ScaleUp):
            # A job that is not submitted yet, and gets its nodes by itself, needs no advice.
            is_submitted = bool(pod.created) or not self._owners.is_manifest(pod)
            searches &= is_submitted
            cause = replace(
                self._with_price(cause) if searches else cause, is_submitted=is_submitted
            )
        selected = SelectedPod(pod=pod, state=State.WAITING)
        is_contested = searches and not isinstance(cause, ScaleUp) and self._holders.has_rival(pod)
        alone = self._explainer.explain(selected, searches=searches)
        return replace(cause, alone=alone, is_contested=is_contested)

    def _with_price(self, cause: ScaleUp) -> ScaleUp:
        prices = self._explainer.prices
        hourly = [prices.group_price(name).hourly for name in Counter(cause.added).elements()]
        if not hourly or None in hourly:
            return cause
        return replace(cause, hourly_price=sum(filter(None, hourly)), currency=prices.currency)

    def _admissions(self, pods: Sequence[Pod]) -> list[Admission]:
        by_uid = self._state.admissions
        return list({id(item): item for pod in pods if (item := by_uid.get(pod.uid))}.values())

    def _decide(
        self, planned: JobPlan | None, job: SelectedJob, pending: Sequence[Pod]
    ) -> tuple[Cause, list[InputProblem]]:
        if planned is None:
            return self._statuses.scheduled(job), []
        cause, problems = self._by_plan(planned, job, pending)
        if blocked := self._blocked(cause, pending):
            return blocked, []
        if cause.verdict not in {Verdict.AFTER_SCALE_UP, Verdict.WAITS_FOR_NODES}:
            return cause, problems
        by_pod = self._evaluation.preemptions.victims
        victims = {victim.uid: victim for pod in pending for victim in by_pod.get(pod.uid, ())}
        if jobs := by_workload(pod for pod in victims.values() if not pod.is_terminating):
            if all(pod.uid in by_pod for pod in pending):
                cause, problems = Preemption(), []
            cause = replace(cause, victims=Victims(by="kube-scheduler", jobs=jobs))
        return cause, problems

    def _blocked(self, cause: Cause, pending: Sequence[Pod]) -> Cause | None:
        """Return the cause for a job whose pod would not start on its node, if that decides."""
        starts = cause.verdict in GETTING_ROOM
        for pod in () if isinstance(cause, PodDenied) else pending:
            if (gap := self._evaluation.blocker(pod)) and (starts or not gap.passes):
                return PodBlocked(
                    verdict=Verdict.WAITS_FOR_NODES if gap.passes else Verdict.NEVER,
                    obstacle=gap.message.removesuffix("."),
                    remedy=gap.remedy,
                )
        return None

    def _by_plan(
        self, planned: JobPlan, job: SelectedJob, pending: Sequence[Pod]
    ) -> tuple[Cause, list[InputProblem]]:
        if unplaced := planned.unplaced(pending):
            return self._not_starting(planned, job, unplaced)
        problems = planned.problems_of(pending)
        if all(pod.key in planned.now for pod in pending):
            # The planner may find a packing that Kueue does not try.
            if any(item.lacks_room for item in self._admissions(pending)):
                return NodesInUse(), problems
            return self._nominated(pending) or HasRoom(), problems
        decoded, needing = self._decoded, planned.needing_scale_up(pending)
        # A status would say which groups still work.
        if failed := None if has_status(decoded) else self._reported_failure(needing):
            return failed, problems
        added, awaited = planned.added(pending), planned.awaited(pending)
        problems += pool_problems(
            decoded, self._state.snapshot, unplaced=(), scaled_up={*added, *awaited}
        )
        if added:
            problems += enqueue_problems(decoded, job.label, self._admissions(pending))
        if added or not awaited:
            has_autoscaler = all(map(self._evaluation.steps.autoscalers.actor, added))
            return ScaleUp(added=added, has_autoscaler=has_autoscaler), problems
        return NodesStarting(awaited=awaited), problems

    def _nominated(self, pending: Sequence[Pod]) -> Cause | None:
        """Return the cause for a job whose pods are promised room that is not free yet."""
        nominated = [pod for pod in pending if pod.nominated_node]
        for pod in nominated:
            selected = SelectedPod(pod=pod, state=State.NOMINATED)
            alone = self._explainer.explain(selected, searches=False)
            if alone.obstacle is None:
                continue
            if victims := leaving_victims(nominated, self._decoded.pods):
                return Preemption(victims=Victims(by=scheduler_of(pod), jobs=victims))
            return NodesInUse(alone=alone)
        return None

    def _not_starting(
        self, planned: JobPlan, job: SelectedJob, unplaced: Sequence[Pod]
    ) -> tuple[Cause, list[InputProblem]]:
        blocked = planned.blocked
        holds = [item for item in self._admissions(unplaced) if item.holds_pods]
        for hold in holds:
            if hold.state is not AdmissionState.WAITING:
                return _held(hold), []
        if pod := next((pod for pod in unplaced if pod.key in blocked), None):
            return PodNotEvaluated(pod=pod.name, obstacle=blocked[pod.key]), []
        never = self._never(planned, job)
        if isinstance(never, PodDenied):
            return never, []
        if not holds and (failed := self._failed_scale_up(planned, unplaced, never)):
            return failed, []
        cause: Cause
        if holds and not never:
            # A pool that was not read matters only if the job has its quota.
            cause, unplaced = _held(holds[0]), unplaced if holds[0].lacks_room else ()
        else:
            cause = never or self._waiting(planned, unplaced)
        snapshot = self._state.snapshot
        return cause, list(pool_problems(self._decoded, snapshot, unplaced=unplaced, scaled_up=()))

    def _failed_scale_up(
        self, planned: JobPlan, unplaced: Sequence[Pod], never: Cause | None
    ) -> Cause | None:
        statuses, obstacle = self._decoded.scale_ups, planned.obstacle(unplaced[0])
        for name in failed_groups(statuses, obstacle) if obstacle and never is None else ():
            status = statuses[name]
            return ScaleUpFailed(group=name, failure=status.failure, retry_s=status.retry_s)
        # The autoscaler has found a group for the pod, even if the input shows none.
        is_open = never is None or isinstance(never, PodFitsNowhere)
        return self._reported_failure(unplaced) if is_open else None

    def _reported_failure(self, pods: Sequence[Pod]) -> ScaleUpFailed | None:
        events = self._evaluation.steps.events
        for _, event in filter(None, (events.latest(pod, FAILED_SCALE_UP) for pod in pods)):
            return ScaleUpFailed(
                failure=f"the autoscaler reports {quote(event.reason, event.message)}"
            )
        return None

    def _after_preemption(
        self, job: SelectedJob, known: Sequence[InputProblem], holds: Sequence[Admission]
    ) -> tuple[Diagnosis, list[InputProblem]]:
        """Diagnose a job for which Kueue evicts others, which may not free the nodes it needs."""
        pods = [pod for pod in job.pods if pod.key in self._unscheduled]
        unchecked = list(self._evaluation.after_evictions.check(pods))
        assert self._state.kueue is not None
        race = next(filter(None, map(self._state.kueue.race_of, holds)), None)
        if race and race.winner:
            message = f"{race.winner} may take what its victims free first, and it then waits."
            unchecked.append(
                InputProblem(source="", object=job.label, message=message, is_blocking=True)
            )
        diagnosis, problems = self._after_evictions.diagnose(job, (*known, *unchecked))
        cause = Preemption() if isinstance(diagnosis.cause, HasRoom) else diagnosis.cause
        workloads = self._state.kueue.victims()
        names = dict.fromkeys(name for hold in holds for name in hold.victims)
        jobs = tuple(evicted_workload(name, workloads[name]) for name in names)
        jobs += cause.victims.jobs if cause.victims else ()
        cause = replace(cause, victims=Victims(by=holds[0].system, jobs=jobs, race=race))
        # Until the victims have left, only they and Kueue can be late.
        later = (
            diagnosis.stall if diagnosis.stall and diagnosis.stall.step is Step.ADD_NODE else None
        )
        step = self._steps.next_step(job, cause, None, pods)
        stall = step if isinstance(step, Stall) else later
        return replace(diagnosis, cause=cause, starting=0, stall=stall), [*unchecked, *problems]

    @cached_property
    def _after_evictions(self) -> "JobEvaluator":
        after = self._evaluation.after_evictions
        planner = JobPlanner(after, self._clock, None)
        explainer = self._explainer_in(after.decoded, after.state)
        return JobEvaluator(after, self._jobs, self._clock, planner, explainer, advises=False)

    def _explainer_in(self, decoded: DecodedInput, state: AdmittedState) -> PodExplainer:
        """Return the explainer of a hypothetical cluster."""
        existing = ExistingNodes(state.tables, Overlay(state.snapshot.ledger), state.classifier)
        gangs = GangFitCache((), existing)
        return PodExplainer(decoded, state, gangs, shows_all_nodes=False)

    def _with_assigned_nodes(self, cause: Cause, pending: Sequence[Pod]) -> Cause:
        """Blame the nodes that Kueue has chosen, if it has, for pods that do not fit together."""
        if not isinstance(cause, TooLarge | Constraint):
            return cause
        updates = (u for item in self._admissions(pending) for u in item.updates if u.topology)
        chosen = [update.node_requirements[-1] for update in updates if update.node_requirements]
        nodes = tuple(sorted({name for item in chosen for name in item.values}))
        return AssignedNodes(unplaced=cause.unplaced, nodes=nodes) if chosen else cause

    def _with_wait(self, cause: Cause, pending: Sequence[Pod]) -> tuple[Cause, Wait | None]:
        """Add who holds a job's quota, and return when it starts if it waits in Kueue's queue."""
        kueue, admissions, wait = self._state.kueue, self._admissions(pending), None
        if cause.verdict not in _WAITING or isinstance(cause, Rollout):
            return cause, None
        if kueue and len(admissions) == 1:
            wait = kueue.wait_of(admissions[0], self._evaluation.steps.events.now_s)
        if not isinstance(cause, Queue):
            return cause, wait
        cause = replace(cause, idle=self._holders.idle(cause.hold))
        # A long list gives no time without this check, and can do without the evidence.
        is_checked = wait and not cause.idle and (self._is_alone or wait.latest_start_s)
        if (
            wait
            and wait.must_end
            and is_checked
            and self._holders.leaves_no_room(wait.must_end, pending)
        ):
            return replace(cause, lacks_room_then=True), replace(wait, latest_start_s=None)
        return cause, wait

    def _with_checked_advice(self, cause: Cause, planned: JobPlan, pending: Sequence[Pod]) -> Cause:
        """Size the advice for the whole job. That takes a plan, which a long list goes without."""
        if not (self._is_alone and self._advises):
            return cause
        checker = AdviceChecker(self._evaluation, planned, pending, self._clock)
        if isinstance(cause, NodesInUse | TooLarge):
            cause = replace(cause, growth=checker.growth(cause.left_out))
        if isinstance(cause, NodesInUse) and cause.alone and cause.alone.changes:
            pod = self._unscheduled[cause.alone.pods[0]]
            changed = self._explainer.changed_pod(pod, cause.alone.changes[0])
            return replace(cause, alone=checker.checked(cause.alone, changed))
        if isinstance(cause, PodFitsNowhere) and cause.alone.changes:
            return replace(cause, alone=checker.checked(cause.alone, cause.changed_pod))
        return cause

    def _waiting(self, planned: JobPlan, unplaced: Sequence[Pod]) -> Cause:
        """Return the cause for a job that its queue admits, and that would fit if others ended."""
        if pod := next((pod for pod in unplaced if pod.key in planned.denied), None):
            holders = self._holders.of_namespace(pod) if self._advises else ()
            return NamespaceQuota(pod=pod.name, denial=planned.denied[pod.key], holders=holders)
        pod = unplaced[0]
        if (obstacle := planned.obstacle(pod)) and obstacle.shortages:
            holders = self._holders.of_namespace(pod) if self._advises else ()
            return NamespaceQuota(obstacle=obstacle, holders=holders)
        if claim := self._evaluation.steps.scheduler.awaited_claim(pod):
            text = f"StorageClass {claim.class_name} is provisioning claim {claim.key}"
            return PodBlocked(verdict=Verdict.WAITS_FOR_NODES, obstacle=text, remedy="")
        return NodesInUse(left_out=_left_out(planned, pod), preemption=self._outlook(pod))

    def _outlook(self, pod: Pod) -> str:
        """Return what a pod's priority does, if its scheduler's preemption is not predicted."""
        is_unmodelled = pod.spec.may_preempt and not is_predictable(pod, self._state)
        if not is_unmodelled or not any(
            other.node_name and not other.is_finished and other.spec.priority < pod.spec.priority
            for other in self._decoded.pods
        ):
            return ""
        return describe_outlook(pod, self._decoded, self._state.admissions.get(pod.uid))

    def _never(self, planned: JobPlan, job: SelectedJob) -> Cause | None:
        """Return the cause for a job that would not fit even if nothing else ran."""
        if (idle := self._idle.plan(job.pods)) is None:
            return None
        pending = [pod for pod in job.pods if pod.key in self._unscheduled]
        unplaced = idle.unplaced(pending)
        # An elastic job that reaches its minimum runs its other pods in turns.
        started = {result.gang.name for result in idle.plan.gangs if result.is_met}
        is_elastic = all(any(link.name in started for link in pod.gang_links) for pod in unplaced)
        shapes = {pod.spec for pod in job.pods if not idle.unplaced([pod])}
        if is_elastic and shapes.issuperset(pod.spec for pod in unplaced):
            return None
        pod = unplaced[0]
        if idle.decoded.config_maps and NPU_RESOURCE.fullmatch(accelerator_request(pod.spec)[0]):
            return ChipHoldersUnknown(left_out=_left_out(planned, pod))
        return self._explain_never(idle, len(pending), unplaced)

    def _explain_never(self, idle: JobPlan, pending: int, unplaced: Sequence[Pod]) -> Never:
        count = len(unplaced)
        if pod := next((pod for pod in unplaced if pod.key in idle.denied), None):
            return PodDenied(unplaced=count, pod=pod.name, denial=idle.denied[pod.key])
        left_out = _left_out(idle, unplaced[0])
        gang, obstacle = left_out.gang, left_out.obstacle
        if obstacle is None or not (obstacle.on_nodes or obstacle.on_groups):
            return Constraint(unplaced=count, left_out=left_out)
        if refusal := left_out.launch_refusal:
            return NotLaunched(unplaced=count, refusal=refusal)
        pod, explainer = obstacle.pods[0], self._explainer_in(idle.decoded, idle.state)
        alone = explainer.explain(SelectedPod(pod=pod, state=State.WAITING), searches=self._advises)
        if alone.fits or any(change.kind is ChangeKind.ADD_NODE for change in alone.changes):
            fitting = gang.tally.running - gang.gang.scheduled_count if gang else pending - count
            busy = self._explainer.explain(
                SelectedPod(pod=pod, state=State.WAITING), searches=False
            )
            is_busy = alone.fits and busy.obstacle and busy.obstacle.kind is ObstacleKind.IN_USE
            nearest = busy.obstacle if is_busy else None
            return TooLarge(unplaced=count, left_out=left_out, fitting=fitting, busy=nearest)
        changed = (
            explainer.changed_pod(pod, alone.changes[0])
            if alone.changes and self._advises
            else None
        )
        return PodFitsNowhere(unplaced=count, alone=alone, changed_pod=changed)


def _starting(planned: JobPlan, pending: Sequence[Pod], cause: Cause) -> int:
    """Count the pods that start now. A nominated one may still wait for its victims."""
    has_room = cause.verdict is Verdict.STARTS_NOW
    return sum(pod.key in planned.now and (has_room or not pod.nominated_node) for pod in pending)


def _left_out(plan: JobPlan, pod: Pod) -> LeftOut:
    return LeftOut(plan.short_gang(pod), plan.obstacle(pod))


def _held(hold: Admission) -> Queue:
    return Queue(
        verdict=Verdict.WAITS_FOR_NODES if hold.lacks_room else _HELD[hold.state], hold=hold
    )


def _with_status(
    cause: Cause, item: ProvisioningRequest | CapacityBuffer
) -> tuple[Cause, Condition | None]:
    """Return the cause for a request or a buffer, given that for its pods, and the status to quote."""
    if item.is_terminating:
        return Deleted(), None
    if isinstance(item, CapacityBuffer):
        if (ready := item.condition(READY_FOR_PROVISIONING)) and ready.status == "False":
            return BufferNotReady(), ready
        status = item.condition("Provisioning")
        return cause, status if status and status.status == "False" else None
    if ended := next(filter(item.has_condition, _ENDED), ""):
        return RequestEnded(), item.condition(ended)
    return cause, item.condition("Provisioned")
