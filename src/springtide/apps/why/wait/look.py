"""Asks `why` about the followed jobs, from their namespaces alone or from the whole cluster."""

from collections.abc import Iterable, Sequence
from math import inf
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from springtide.apps.why.causes.job_status import outlook_after
from springtide.apps.why.own_objects import evaluate_own, explain_own, explain_own_objects
from springtide.apps.why.report import JobWhy, WhyReport
from springtide.apps.why.request import WhyRequest
from springtide.apps.why.run import evaluate_stages, explain_stages, run
from springtide.apps.why.selection.job_selection import SelectedJob, UnknownJobError, find_job
from springtide.apps.why.selection.pod_names import PodSelection
from springtide.apps.why.wait.targets import POD, Target
from springtide.apps.why.wording.demand import format_devices
from springtide.base.clock import Clock
from springtide.model.outlook import Outlook
from springtide.model.pod import Pod
from springtide.state.evaluation import Evaluation
from springtide.state.later_phases import later_phases
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.job_endings import ending_of

FAILURE_RECHECK_S: Final = 10.0
"""A container stops counting as one that crashes by running on, which changes no object."""


class Standing(msgspec.Struct, frozen=True, kw_only=True):
    """The verdict on a job in one input, with its unfinished `pods` and the `key` of its cause.

    `devices` words what its scheduled pods hold. If it `needs_cluster`, its own objects do not show its cause.
    """

    outlook: Outlook = Outlook.WAITING
    answer: str
    key: str = ""
    details: JobWhy | None = None
    pods: tuple[Pod, ...] = ()
    devices: str = ""
    needs_cluster: bool = False


class Look(NamedTuple):
    """The standings, and when one may change although no object does."""

    standings: dict[Target, Standing]
    due_s: float


def look_at_own(decoded: DecodedInput, targets: Sequence[Target], request: WhyRequest) -> Look:
    """Judge the jobs by the objects of their namespaces, which show all that follows scheduling."""
    jobs, standings = _select(decoded, targets)
    if not jobs:
        return Look(standings, inf)
    request = _request_for(jobs, request)
    evaluation = evaluate_own(decoded, request)
    verdicts = {item.job: item for item in explain_own(decoded, evaluation, request).jobs}
    for target, job in jobs.items():
        verdict = verdicts[target.label]
        # Who is late, and why, may show only in the nodes or in a controller's pods.
        needs_cluster = bool(verdict.pending or verdict.overdue)
        if verdict.outlook is Outlook.WAITING and (entry := target.entry(decoded)):
            needs_cluster = needs_cluster or any(later_phases(evaluation, entry))
        # Without a prediction, only the events tell of a scale-up.
        answer = " ".join((verdict.answer, *verdict.evidence))
        standing = _standing(job, verdict, decoded)
        standings[target] = replace(standing, answer=answer, needs_cluster=needs_cluster)
    return Look(standings, _due_s([evaluation], verdicts.values()))


def look_at_cluster(
    decoded: DecodedInput, targets: Sequence[Target], request: WhyRequest, clock: Clock
) -> Look:
    jobs, standings = _select(decoded, targets)
    if not jobs:
        return Look(standings, inf)
    request = _request_for(jobs, request)
    evaluations = list(evaluate_stages(decoded, request))
    verdicts = {item.job: item for item in explain_stages(evaluations, request, clock).jobs}
    for target, job in jobs.items():
        standings[target] = _standing(job, verdicts[target.label], decoded)
    return Look(standings, _due_s(evaluations, verdicts.values()))


def full_answer(
    decoded: DecodedInput,
    targets: Sequence[Target],
    request: WhyRequest,
    clock: Clock,
    *,
    sees_cluster: bool,
) -> WhyReport | None:
    """Return the report of `why` on those of the jobs that are still there."""
    jobs, _ = _select(decoded, targets)
    if not jobs:
        return None
    request = _request_for(jobs, replace(request, now_s=decoded.read_at_s))
    # A pod that has ended has an answer of its own.
    request = replace(request, jobs=tuple(j for j in request.jobs if not j.pods[0].is_finished))
    if sees_cluster:
        return run(decoded, request, clock=clock)
    return explain_own_objects(decoded, request)


def after_deletion(last: DecodedInput, target: Target, request: WhyRequest) -> Standing:
    """Judge a job by its `last` version. A TTL may delete it in the moment of its success."""
    entry = target.entry(last)
    if ending := entry and ending_of(entry):
        reason = f" ({ending.reason})" if ending.reason else ""
        answer = f"It has {ending.how}{reason}, and has been deleted."
        return Standing(outlook=outlook_after(ending), answer=answer)
    if any(pod.is_finished and not pod.is_terminating for pod in last.pods):
        return look_at_own(last, [target], request).standings[target]
    return Standing(outlook=Outlook.DELETED, answer="It has been deleted.")


def _standing(job: SelectedJob, verdict: JobWhy, decoded: DecodedInput) -> Standing:
    key = verdict.cause.key if verdict.cause else ""
    return Standing(
        outlook=verdict.outlook,
        answer=verdict.answer,
        key=key,
        details=verdict,
        pods=job.pods,
        devices=format_devices((pod for pod in job.pods if pod.node_name), decoded.device_objects),
    )


def _request_for(jobs: dict[Target, SelectedJob], request: WhyRequest) -> WhyRequest:
    """Return the request in which each of these gets a verdict, even a single pod."""
    names = PodSelection(pods=tuple(target.typed for target in jobs))
    return replace(request, names=names, jobs=tuple(j for j in jobs.values() if j.kind == POD))


def _select(
    decoded: DecodedInput, targets: Sequence[Target]
) -> tuple[dict[Target, SelectedJob], dict[Target, Standing]]:
    """Return the jobs, and the standings of those that are gone or cannot be read."""
    jobs, absent = {}, {}
    for target in targets:
        if job := _find(decoded, target):
            jobs[target] = job
        elif problem := next((p for p in decoded.problems if p.object == target.label), None):
            answer = f"It cannot be read: {problem.message}"
            absent[target] = Standing(answer=answer, key="Unreadable")
        else:
            absent[target] = Standing(outlook=Outlook.DELETED, answer="It has no pod left.")
    return jobs, absent


def _find(decoded: DecodedInput, target: Target) -> SelectedJob | None:
    if target.kind == POD:
        pods = tuple(
            p for p in decoded.pods if (p.name, p.namespace) == (target.name, target.namespace)
        )
        job = SelectedJob(kind=POD, namespace=target.namespace, name=target.name, pods=pods)
        return job if pods else None
    try:
        return find_job(decoded, target.typed, "")
    except UnknownJobError:
        return None


def _due_s(evaluations: Sequence[Evaluation], verdicts: Iterable[JobWhy]) -> float:
    due_s = min(item.steps.actors.next_due_s for item in evaluations)
    if any(verdict.failure for verdict in verdicts):
        due_s = min(due_s, evaluations[0].steps.timelines.now_s + FAILURE_RECHECK_S)
    return due_s
