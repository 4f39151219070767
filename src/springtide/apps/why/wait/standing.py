"""Finds how far each followed job is, from its namespace alone or from the whole cluster."""

from collections.abc import Sequence
from math import inf
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from springtide.apps.why.causes.starting import Finished, OwnPods, Scheduled
from springtide.apps.why.causes.workload import Failed
from springtide.apps.why.own_objects import evaluate_own, explain_own, explain_own_objects
from springtide.apps.why.report import Advice, CauseReport, JobWhy, Verdict, WhyReport
from springtide.apps.why.run import WhyRequest, evaluate_stages, explain_stages, run
from springtide.apps.why.selection.job_names import POD_GROUP
from springtide.apps.why.selection.job_selection import SelectedJob, UnknownJobError, find_job
from springtide.apps.why.selection.pod_names import PodSelection
from springtide.apps.why.wait.certainty import is_hopeless, replaced_pod
from springtide.apps.why.wait.missing_pods import awaited_pods, gang_size, members
from springtide.apps.why.wait.report import JobState
from springtide.apps.why.wait.targets import POD, Target
from springtide.apps.why.wording.demand import format_devices
from springtide.apps.why.wording.pod_status import describe_stall
from springtide.base.clock import Clock
from springtide.base.formatting import pluralize
from springtide.model.pod import Pod
from springtide.model.step import Delay, DelayKind, Stall
from springtide.state.evaluation import Evaluation
from springtide.state.timeline.containers import job_failure, pod_failure
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s import schema
from springtide.wire.k8s.custom_objects import conditions_of
from springtide.wire.k8s.job_endings import Ending, ending_of
from springtide.wire.k8s.workloads import WorkloadEntry

FAILURE_RECHECK_S: Final = 10.0
"""A container stops counting as one that crashes by running on, which changes no object."""


class Standing(msgspec.Struct, frozen=True, kw_only=True):
    """A job in one input, with its unfinished `pods`.

    If it `needs_cluster`, its own objects do not show its cause. One that `is_suspected` is in a
    hopeless `state` that a later input has to confirm.
    """

    state: JobState
    answer: str
    details: JobWhy | None = None
    pods: tuple[Pod, ...] = ()
    needs_cluster: bool = False
    is_suspected: bool = False


class Look(NamedTuple):
    """The standings, and when one may change although no object does."""

    standings: dict[Target, Standing]
    due_s: float


def look_at_own(decoded: DecodedInput, targets: Sequence[Target], request: WhyRequest) -> Look:
    """Judge the jobs by the objects of their namespaces, which show all that follows scheduling."""
    standings, jobs = _selected(decoded, targets)
    if not jobs:
        return Look(standings, inf)
    request = _request_for(jobs, request)
    evaluation = evaluate_own(decoded, request)
    verdicts = {item.job: item for item in explain_own(decoded, evaluation, request).jobs}
    for target, job in jobs.items():
        verdict = verdicts[target.label]
        # Who is late, and why, may show only in the nodes or in a controller's pods.
        needs_cluster = bool(verdict.pending or verdict.overdue)
        standing = _standing(evaluation, target, job, verdict)
        if verdict.pending:
            # Without a prediction, only the events tell of a scale-up.
            standing = replace(standing, answer=" ".join((verdict.answer, *verdict.evidence)))
        standings[target] = replace(standing, needs_cluster=needs_cluster)
    return Look(standings, _due_s([evaluation], standings))


def look_at_cluster(
    decoded: DecodedInput, targets: Sequence[Target], request: WhyRequest, clock: Clock
) -> Look:
    """Judge the jobs as `why` does."""
    standings, jobs = _selected(decoded, targets)
    if not jobs:
        return Look(standings, inf)
    request = _request_for(jobs, request)
    evaluations = list(evaluate_stages(decoded, request))
    verdicts = {item.job: item for item in explain_stages(evaluations, request, clock).jobs}
    for target, job in jobs.items():
        standings[target] = _standing(evaluations[0], target, job, verdicts[target.label])
    return Look(standings, _due_s(evaluations, standings))


def full_answer(
    decoded: DecodedInput,
    standings: dict[Target, Standing],
    request: WhyRequest,
    clock: Clock,
    *,
    sees_cluster: bool,
) -> WhyReport | None:
    """Return the report of `why` on those of the jobs that are still there."""
    jobs = {target: job for target in standings if (job := _find(decoded, target))}
    if not jobs:
        return None
    request = _request_for(jobs, replace(request, now_s=decoded.read_at_s))
    # A pod that has ended has an answer of its own, and no verdict.
    request = replace(request, jobs=tuple(j for j in request.jobs if not j.pods[0].is_finished))
    if sees_cluster:
        report = run(decoded, request, clock=clock)
    else:
        report = explain_own_objects(decoded, request)
    by_label = {target.label: standing.details for target, standing in standings.items()}
    verdicts = []
    for verdict in report.jobs:
        # `why` is content with pods that are not ready.
        own = by_label[verdict.job] if verdict.starts_now and not verdict.pending else None
        verdicts.append(replace(own, timeline=verdict.timeline) if own else verdict)
    return replace(report, fits=False, jobs=tuple(verdicts))


def _request_for(jobs: dict[Target, SelectedJob], request: WhyRequest) -> WhyRequest:
    """Return the request in which each of these gets a verdict, even a single pod."""
    names = PodSelection(pods=tuple(target.typed for target in jobs))
    return replace(request, names=names, jobs=tuple(j for j in jobs.values() if j.kind == POD))


def _find(decoded: DecodedInput, target: Target) -> SelectedJob | None:
    """Return the job, unless it is gone or cannot be read."""
    if target.kind == POD:
        pods = tuple(members(decoded, target))
        job = SelectedJob(kind=POD, namespace=target.namespace, name=target.name, pods=pods)
        return job if pods else None
    try:
        return find_job(decoded, target.typed, "")
    except UnknownJobError:
        return None


def after_deletion(last: DecodedInput, target: Target) -> Standing:
    """Judge a job by its `last` version. A TTL may delete it in the moment of its success."""
    entry = target.entry(last)
    if ending := entry and ending_of(entry):
        reason = f" ({ending.reason})" if ending.reason else ""
        answer = f"It has {ending.how}{reason}, and has been deleted."
        return Standing(state=_end_state(ending), answer=answer)
    ended = _ended_pods(last, target)
    return ended or Standing(state=JobState.DELETED, answer="It has been deleted.")


def _selected(
    decoded: DecodedInput, targets: Sequence[Target]
) -> tuple[dict[Target, Standing], dict[Target, SelectedJob]]:
    """Return the standings that need no evaluation, and the other jobs."""
    standings, jobs = {}, {}
    for target in targets:
        job = _find(decoded, target)
        if job is None:
            standings[target] = _absent(decoded, target)
        elif over := _ended_pods(decoded, target) or _leaving(decoded, target, job):
            standings[target] = over
        else:
            jobs[target] = job
    return standings, jobs


def _absent(decoded: DecodedInput, target: Target) -> Standing:
    for problem in decoded.problems:
        if problem.object == target.label:
            return Standing(state=JobState.WAITING, answer=f"It cannot be read: {problem.message}")
    # A job that only its pods show may be between two of them.
    return Standing(state=JobState.DELETED, answer="It has no pod left.", is_suspected=True)


def _leaving(decoded: DecodedInput, target: Target, job: SelectedJob) -> Standing | None:
    entry = target.entry(decoded)
    is_leaving = entry and entry.workload.metadata.deletion_timestamp and not ending_of(entry)
    if is_leaving or (target.kind == POD and job.pods[0].is_terminating):
        return Standing(state=JobState.DELETED, answer="It is being deleted.")
    return None


def _ended_pods(decoded: DecodedInput, target: Target) -> Standing | None:
    """Judge a job whose end no object reports."""
    # A pod that is deleted ends too, in either phase.
    pods = [pod for pod in members(decoded, target) if not (pod.is_finished and pod.is_terminating)]
    if failed := [pod for pod in pods if pod.phase == "Failed"]:
        now_s = decoded.read_at_s
        failure = (
            pod_failure(failed[0], now_s) if target.kind == POD else job_failure(failed, now_s)
        )
        reason = f": {failure.text}" if failure else ""
        if target.kind in {POD, POD_GROUP}:
            return Standing(state=JobState.FAILED, answer=f"It has failed{reason}.")
        if all(pod.is_finished for pod in pods):
            answer = f"It has no pod left that runs, and its controller may try again{reason}."
            return Standing(state=JobState.WAITING, answer=answer)
    is_whole = len(pods) >= max(1, gang_size(decoded, target, pods))
    if is_whole and all(pod.phase == "Succeeded" for pod in pods):
        answer = (
            "It has succeeded." if target.kind == POD else "It has run: its pods have succeeded."
        )
        return Standing(state=JobState.SUCCEEDED, answer=answer)
    return None


def _standing(
    evaluation: Evaluation, target: Target, job: SelectedJob, verdict: JobWhy
) -> Standing:
    kind = verdict.cause.kind if verdict.cause else ""
    standing = Standing(
        state=JobState.WAITING, answer=verdict.answer, details=verdict, pods=job.pods
    )
    if kind in {Finished.kind, Failed.kind}:
        entry = target.entry(evaluation.decoded)
        return replace(standing, state=_end_state(ending_of(entry) if entry else None))
    if verdict.verdict is Verdict.NEVER and (step := _to_come(evaluation, target, job, verdict)):
        return _awaiting(standing, verdict, step)
    if is_hopeless(evaluation, job, verdict):
        return replace(standing, state=JobState.NEVER, is_suspected=True)
    if verdict.verdict is Verdict.NEVER:
        return replace(standing, answer=f"{verdict.answer} That may pass, so the wait goes on.")
    delayed_pod = verdict.cause.pod if verdict.cause else ""
    if kind != Scheduled.kind or delayed_pod or not verdict.starts_now:
        return standing
    return _started(evaluation, target, job, verdict) or standing


def _end_state(ending: Ending | None) -> JobState:
    """A job may also have been stopped, or be what another has left over."""
    if ending and ending.has_failed:
        return JobState.FAILED
    return JobState.SUCCEEDED if ending and ending.how == "succeeded" else JobState.NEVER


def _to_come(
    evaluation: Evaluation, target: Target, job: SelectedJob, verdict: JobWhy
) -> Delay | None:
    """Return the wait for pods that are yet to be created, and that a Never has not considered."""
    if old := replaced_pod(job, verdict):
        text = f"is in a rollout, which has yet to replace its pending pod {old.name}"
        return Delay(kind=DelayKind.OWN_POD, text=text, pod=old.key)
    return awaited_pods(evaluation, target, job.pods) if target.kind == POD_GROUP else None


def _started(
    evaluation: Evaluation, target: Target, job: SelectedJob, verdict: JobWhy
) -> Standing | None:
    """Judge a job all of whose containers have started, which is enough for `why`."""
    steps, entry = evaluation.steps, target.entry(evaluation.decoded)
    if not (job.pods or (entry and _may_have_no_pods(entry))):
        return None
    standing = Standing(state=JobState.WAITING, answer="", details=verdict, pods=job.pods)
    step = awaited_pods(evaluation, target, job.pods) or steps.own_pods.becoming_ready(job.pods)
    if step := step or (steps.workloads.settling(entry) if entry else None):
        return _awaiting(standing, verdict, step)
    size = " and ".join(filter(None, (pluralize(len(job.pods), "pod"), format_devices(job.pods))))
    answer = "It runs." if target.kind == POD else f"It runs, with {size}."
    return replace(standing, state=JobState.RUNNING, answer=answer)


def _awaiting(standing: Standing, verdict: JobWhy, step: Stall | Delay) -> Standing:
    answer = f"It {step.text}." if isinstance(step, Delay) else f"It {describe_stall(step)}"
    details = replace(
        verdict,
        verdict=Verdict.WAITS_FOR_PODS,
        answer=answer,
        remedy=step.remedy,
        cause=CauseReport(kind=OwnPods.kind, text=answer, pod=step.pod),
        evidence=(),
        advice=(Advice(kind="Advice", text=step.remedy),) if step.remedy else (),
    )
    return replace(standing, answer=answer, details=details)


def _may_have_no_pods(entry: WorkloadEntry) -> bool:
    """A service may be scaled to zero. Any other job has yet to report how its pods have ended."""
    if entry.key.kind == "InferenceService":
        return any((c.type, c.status) == ("Ready", "True") for c in conditions_of(entry.workload))
    is_batch = isinstance(entry.workload, schema.Job | schema.CustomResource)
    return not is_batch or entry.key.kind == "LeaderWorkerSet"


def _due_s(evaluations: Sequence[Evaluation], standings: dict[Target, Standing]) -> float:
    due_s = min(item.steps.actors.next_due_s for item in evaluations)
    if any(item.details and item.details.failure for item in standings.values()):
        due_s = min(due_s, evaluations[0].steps.timelines.now_s + FAILURE_RECHECK_S)
    return due_s
