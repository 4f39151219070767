"""Chooses and words the answers that a report has for a reader, in a terminal or in a browser."""

from collections.abc import Sequence
from itertools import islice
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.why.report import (
    Advice,
    FailingJob,
    JobWhy,
    PodDemand,
    PodWhy,
    State,
    WhyReport,
    without_subject,
)
from springtide.apps.why.wording.advice import ADVICE_MAX, pod_advice
from springtide.base.formatting import pluralize
from springtide.base.resource_names import CPU

_SETTLED: Final = frozenset({State.RUNNING, State.FINISHED})
_NOT_WAITING: Final = frozenset({State.STARTING, State.RUNNING, State.RESERVED, State.DELETED})
_SHAPES_MAX: Final = 2


class Answer(msgspec.Struct, frozen=True):
    """The `headline` names a job or a pod, and gives its verdict."""

    headline: str
    evidence: Sequence[str]
    advice: Sequence[Advice]


def answer_for_job(job: JobWhy) -> Answer:
    is_pod = job.job.startswith("Pod/") and len(job.wants) == 1
    wants = job.wants[0].text if is_pod else _format_demands(job.wants)
    if job.scheduled and wants:
        wants += f"; {job.scheduled} more scheduled"
    headline = _headline(job.job.replace("/", " ", 1), wants, job.answer)
    return Answer(headline, job.evidence, job.advice)


def answer_for_failing(job: FailingJob) -> Answer:
    return answer_for_job(replace(job.why, wants=job.holds, scheduled=0))


def answer_for_pod(item: PodWhy) -> Answer:
    headline = _headline(f"Pod {item.pods[0]}", item.wants.text if item.wants else "", item.answer)
    evidence = list(item.obstacle.evidence if item.obstacle else ())
    if not item.obstacle and item.last_message.strip() not in item.answer:
        evidence.append(f"Last scheduler message: {item.last_message}")
    if others := len(item.pods) - 1:
        evidence.append(f"The same applies to {pluralize(others, 'other pod')}.")
    return Answer(headline, evidence, list(islice(pod_advice(item), ADVICE_MAX)))


def pods_beyond_jobs(report: WhyReport) -> list[PodWhy]:
    """Return the entries of the pods that no verdict on a job covers."""
    failing = {pod for job in report.failing for pod in job.pods}
    entries = [item for item in report.pods if not failing.issuperset(item.pods)]
    if report.waiting:
        # Only the first few are shown, so those that need a person come first.
        bound = [item for item in entries if item.state in _NOT_WAITING or item.failure]
        return sorted(bound, key=lambda item: not (item.failure or item.overdue))
    covered = {pod for job in report.jobs for pod in job.pending}
    covered.update(job.cause.pod for job in report.jobs if job.cause)
    # The answer for a job names the pod that is worst off. `-o wide` lists the others.
    is_told = all(map(_covers_bound_pods, report.jobs))
    items = []
    for item in entries:
        is_settled = item.state in _SETTLED and not item.failure
        is_bound = item.state in {State.STARTING, State.RUNNING}
        if report.jobs and (is_settled or (is_told and is_bound)):
            continue
        if not covered.issuperset(item.pods):
            items.append(item)
    return items


def _covers_bound_pods(job: JobWhy) -> bool:
    if job.cause is None:
        return False
    # That the pods of a half-started job do not work is only its symptom.
    return job.cause.kind in {"Deadlock", "HalfStarted"} or bool(job.cause.pod and not job.pending)


def _headline(name: str, wants: str, answer: str) -> str:
    subject = f"{name} ({wants})" if wants else name
    return f"{subject} {without_subject(answer)}"


def _format_demands(demands: Sequence[PodDemand]) -> str:
    """Return `4 pods of 8 H100 and 1 other pod`."""
    shown = [item for item in demands if item.resource != CPU][:_SHAPES_MAX] or demands[:1]
    parts = [" of ".join(filter(None, (pluralize(item.pods, "pod"), item.text))) for item in shown]
    if others := sum(item.pods for item in demands) - sum(item.pods for item in shown):
        parts.append(pluralize(others, "other pod"))
    return " and ".join(parts)
