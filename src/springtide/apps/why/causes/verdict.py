"""Diagnoses a job: its cause, what the cluster has made of that prediction, and what is in doubt."""

from collections.abc import Sequence
from functools import cached_property
from typing import Final

from msgspec.structs import replace

from springtide.apps.plan.report import ReusedNode
from springtide.apps.why.causes.base import Cause, Diagnosis, Victims
from springtide.apps.why.causes.cluster import JobCluster, explainer_in
from springtide.apps.why.causes.gang_forecast import describe_eviction, describe_replica_moves
from springtide.apps.why.causes.half_started import describe_idle_pods
from springtide.apps.why.causes.job_plan import JobPlanner
from springtide.apps.why.causes.job_steps import JobSteps
from springtide.apps.why.causes.precedence import FoundCause, JobCauses, quoted_status
from springtide.apps.why.causes.reported_warnings import ReportedWarning, newest_warning
from springtide.apps.why.causes.reused_nodes import ReusedNodes
from springtide.apps.why.causes.starting import Preemption
from springtide.apps.why.causes.wasted import WastedRoom
from springtide.apps.why.causes.workload import LaterStep, UncountedPods
from springtide.apps.why.report import GETTING_ROOM, Verdict, WastedDevices
from springtide.apps.why.selection.custom_jobs import custom_entry
from springtide.apps.why.selection.job_selection import SelectedJob
from springtide.apps.why.selection.waiting import created
from springtide.apps.why.wording.pod_status import explains_all
from springtide.apps.why.wording.victims import evicted_workload
from springtide.base.timestamps import parse_timestamp
from springtide.model.admission import Admission
from springtide.model.outlook import PATIENCE_S, Outlook
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.step import Stall, Step
from springtide.state.evaluation import Evaluation

_BY_FREE_ROOM: Final = frozenset({*GETTING_ROOM, Verdict.AFTER_PREEMPTION, Verdict.WAITS_FOR_NODES})
"""The verdicts that depend on where other pending pods go."""


class JobEvaluator:
    """Diagnoses the jobs of a `cluster`. Moves are advised only if `reused` is given."""

    def __init__(self, cluster: JobCluster, reused: ReusedNodes | None = None) -> None:
        self._cluster = cluster
        self._evaluation = cluster.evaluation
        self._reused = reused
        self._steps = JobSteps(cluster.evaluation)
        self._wasted = WastedRoom(cluster.evaluation, cluster.clock)

    def diagnose(
        self, job: SelectedJob, known: Sequence[InputProblem]
    ) -> tuple[Diagnosis, list[InputProblem]]:
        """Return the diagnosis and its problems: the `known` ones that matter, and those it finds."""
        cluster = self._cluster
        job = cluster.statuses.with_cluster(cluster.statuses.current(job))
        if preempting := [item for item in cluster.admissions(job.pods) if item.victims]:
            return self._after_preemption(job, known, preempting)

        # 1. Predict.
        causes = JobCauses(cluster, job)
        found = causes.first()
        uncounted = [item for item in known if item.hides_more_pods and item.object == job.label]
        if uncounted and found.cause.verdict is Verdict.STARTS_NOW:
            found = found._replace(cause=UncountedPods(problem=uncounted[0]))
        pending, planned, wait = causes.pending, causes.planned, found.wait
        if wait is None and found.cause.waits_in_line:
            wait = causes.wait

        # 2. Compare the prediction with what the cluster has done, which may show another cause.
        observed = self._steps.observe(job, found.cause, planned, pending)
        cause = causes.stopped or cluster.statuses.with_suspension(observed.cause, job)
        is_on_time = not (pending or observed.stall or observed.failure)
        if is_on_time and cause.outlook is Outlook.WAITING and not causes.stopped:
            found = self._later_step(job) or found._replace(cause=cause)
            cause = found.cause

        # 3. Keep the doubts that can change the answer.
        problems = [*_still_open(known, causes, found), *found.problems]
        problems += filter(None, [observed.doubt])
        doubt = next((problem for problem in problems if problem.is_blocking), None)
        if found.cause.verdict in _BY_FREE_ROOM:
            evaluation = self._evaluation
            rivals = evaluation.relevance.of_rivals(evaluation.problems, pending)
            problems += rivals
            doubt = doubt or next(map(_of_rival, rivals), None)
        is_unsure = doubt is not None or cause.verdict is Verdict.UNKNOWN
        replica_moves = describe_replica_moves(pending, self._evaluation.gang_forecast)
        diagnosis = Diagnosis(
            job=job.label,
            cause=cause,
            stall=observed.stall,
            delay=observed.delay,
            is_recent=self._is_recent(pending),
            pod=observed.pod,
            failure=observed.failure,
            news=observed.news,
            warning=self._warning(job, cause, pending) if is_unsure else None,
            status=quoted_status(causes.capacity_object) if causes.capacity_object else None,
            wait=wait,
            eviction=describe_eviction(pending, self._evaluation.gang_forecast),
            share=planned.solved.caveat_of(pending) if planned else "",
            reused=() if replica_moves else self._moves(causes, found),
            replica_moves=replica_moves,
            wasted=self._wasted_devices(job, cause, observed.stall, pending),
            size=len(causes.kept),
            surplus=len(job.pods) - len(causes.kept),
            pending=pending,
            starting=_starting(causes, found),
            admissions=tuple(causes.admissions),
            capacity_object=causes.capacity_object,
            wants=cluster.explainer.demands.of(pending),
            doubt=doubt,
            idle_pods=self._idle_pods(cause, pending),
        )
        return diagnosis, problems

    def _idle_pods(self, cause: Cause, pending: Sequence[Pod]) -> str:
        groups = self._cluster.deadlocks.groups_of(pending) if cause.is_left_waiting else ()
        if not groups:
            return ""
        evaluation = self._evaluation
        now_s = evaluation.steps.timelines.now_s
        return describe_idle_pods(groups, evaluation.decoded.device_objects, now_s)

    def _warning(
        self, job: SelectedJob, cause: Cause, pending: Sequence[Pod]
    ) -> ReportedWarning | None:
        evaluation, name = self._evaluation, (job.kind, job.namespace, job.name)
        entry = self._cluster.owners.stored(*name) or custom_entry(evaluation.decoded, *name)
        is_unevaluated = any(map(self._cluster.explainer.has_gap, pending))
        with_rejection = is_unevaluated or cause.verdict is Verdict.STARTS_NOW
        return newest_warning(evaluation, pending, entry, with_rejection=with_rejection)

    def _later_step(self, job: SelectedJob) -> FoundCause | None:
        """Find a step that would not start even if nothing else ran, before the job gets there."""
        from springtide.state.later_phases import at_phase, later_phases  # noqa: PLC0415 - rarely needed

        if (entry := self._cluster.owners.stored(job.kind, job.namespace, job.name)) is None:
            return None
        for missing in later_phases(self._evaluation, entry):
            then = at_phase(self._evaluation, missing)
            part = replace(job, pods=then.decoded.manifests)
            unchecked = list(then.check(part.pods, with_certain=False))
            evaluator = self._in(then, [part], advises=self._cluster.advises)
            step, problems = evaluator.diagnose(part, unchecked)
            if step.cause.verdict is not Verdict.NEVER:
                continue
            if step.cause.outlook is Outlook.BLOCKED:
                # What is absent has time until the step is due. An earlier one may even create it.
                step = replace(step, cause=replace(step.cause, outlook=Outlook.WAITING))
            role, outlook = missing.roles[0].role.name, step.cause.outlook
            cause = LaterStep(verdict=Verdict.NEVER, outlook=outlook, role=role, step=step)
            return FoundCause(cause, problems)
        return None

    def _is_recent(self, pending: Sequence[Pod]) -> bool:
        created_s = parse_timestamp(created(pending))
        return bool(created_s) and self._evaluation.steps.timelines.now_s - created_s < PATIENCE_S

    def _wasted_devices(
        self, job: SelectedJob, cause: Cause, stall: Stall | None, pending: Sequence[Pod]
    ) -> WastedDevices | None:
        if stall and explains_all(stall):
            return None
        cluster = self._cluster
        lacks_room = cause.waits_in_line or cause.is_scale_up
        if not (lacks_room and pending and cluster.advises and cluster.has_few_jobs):
            return None
        return self._wasted.advice(job, pending)

    def _moves(self, causes: JobCauses, found: FoundCause) -> tuple[ReusedNode, ...]:
        # A job that has room only in some orders of arrival comes with a problem.
        is_at_risk = found.cause.verdict is Verdict.STARTS_NOW and found.problems
        if self._reused and (is_at_risk or found.cause.moves_may_help):
            return self._reused.nodes_for(causes.pending)
        return ()

    def _after_preemption(
        self, job: SelectedJob, known: Sequence[InputProblem], holds: Sequence[Admission]
    ) -> tuple[Diagnosis, list[InputProblem]]:
        """Diagnose a job for which Kueue evicts others, which may not free the nodes it needs."""
        kueue = self._evaluation.state.kueue
        assert kueue is not None
        pods = [pod for pod in job.pods if pod.key in self._cluster.unscheduled]
        unchecked = list(self._evaluation.after_evictions.check(pods))
        race = next(filter(None, map(kueue.race_of, holds)), None)
        if race and race.winner:
            message = f"{race.winner} may take what its victims free first, and it then waits."
            unchecked.append(
                InputProblem(source="", object=job.label, message=message, is_blocking=True)
            )
        diagnosis, problems = self._after_evictions.diagnose(job, (*known, *unchecked))
        cause = diagnosis.cause
        if cause.verdict is Verdict.STARTS_NOW:
            cause = Preemption()
        workloads = kueue.victims()
        names = dict.fromkeys(name for admission in holds for name in admission.victims)
        decoded = self._evaluation.decoded
        jobs = tuple(evicted_workload(name, workloads[name], decoded) for name in names)
        if cause.victims:
            jobs += cause.victims.jobs
        cause = replace(cause, victims=Victims(by=holds[0].system, jobs=jobs, race=race))
        # Until the victims have left, only they and Kueue can be late, or the autoscaler.
        step, stall = self._steps.next_step(job, cause, None, pods), None
        if isinstance(step, Stall):
            stall = step
        elif diagnosis.stall and diagnosis.stall.step is Step.ADD_NODE:
            stall = diagnosis.stall
        return replace(diagnosis, cause=cause, starting=0, stall=stall), problems

    @cached_property
    def _after_evictions(self) -> JobEvaluator:
        return self._in(self._evaluation.after_evictions, self._cluster.jobs, advises=False)

    def _in(self, other: Evaluation, jobs: Sequence[SelectedJob], *, advises: bool) -> JobEvaluator:
        """Return the evaluator of a hypothetical cluster."""
        clock = self._cluster.clock
        planner = JobPlanner(other, clock, None)
        explainer = explainer_in(other.decoded, other.state)
        return JobEvaluator(JobCluster(other, jobs, clock, planner, explainer, advises=advises))


def _still_open(
    known: Sequence[InputProblem], causes: JobCauses, found: FoundCause
) -> Sequence[InputProblem]:
    if found.cause.verdict is not Verdict.NEVER:
        return known
    # Nothing that is unknown lets a rejected or failed job start.
    if causes.stopped:
        return ()
    return [problem for problem in known if not problem.hides_more_pods]


def _of_rival(problem: InputProblem) -> InputProblem:
    """Reword a problem, which would otherwise read as the job's own."""
    rival = problem.object.replace("/", " ", 1)
    message = f"it competes for nodes with {rival}, which is not fully evaluated."
    return InputProblem(source="", object="", message=message, is_blocking=True)


def _starting(causes: JobCauses, found: FoundCause) -> int:
    """Count the pods that start now. A nominated one may still wait for its victims."""
    if causes.planned is None:
        return 0
    if found.cause.verdict is Verdict.STARTS_NOW:
        return len(causes.pending)
    if causes.forecasts:
        return sum(bool(item.node) for item in causes.forecasts)
    return sum(pod.key in causes.planned.now and not pod.nominated_node for pod in causes.pending)
