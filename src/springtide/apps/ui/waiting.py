"""Groups the unscheduled pods into jobs, and joins each job with its verdict and its queue's quota."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from itertools import chain, islice
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.headroom.display_names import format_requests, requests_of
from springtide.apps.headroom.report import QueueRoom
from springtide.apps.why.report import HELD_UP, Advice, JobWhy, PodWhy, State, Verdict, WhyReport
from springtide.apps.why.selection.job_selection import SelectedJob
from springtide.apps.why.selection.waiting import created, unscheduled_jobs, with_scheduled
from springtide.apps.why.wording.advice import ADVICE_MAX, pod_advice
from springtide.wire.documents import DecodedInput

VERDICTS_MAX: Final = 1_000
_EVALUATING: Final = "Evaluating"
_NO_NODE: Final = "Fits no node"
_QUEUED: Final = "Held by its queue"
_OTHER: Final = "Not evaluated"
CAUSES: Final = {
    HELD_UP: HELD_UP,
    Verdict.NEVER: "Can never start",
    Verdict.WAITS_FOR_NODES: "Waits for nodes",
    _NO_NODE: _NO_NODE,
    Verdict.WAITS_FOR_QUOTA: "Waits for quota",
    _QUEUED: _QUEUED,
    Verdict.WAITS_FOR_PODS: "Waits for its pods",
    Verdict.UNKNOWN: "Unknown",
    _OTHER: _OTHER,
    Verdict.AFTER_PREEMPTION: "Starts after preemption",
    Verdict.AFTER_SCALE_UP: "Starts after a scale-up",
    Verdict.STARTS_NOW: "Starts now",
    Verdict.SCHEDULED: "Starts now",
    _EVALUATING: _EVALUATING,
}
"""The title of each verdict, or of what is known without one. The most urgent comes first."""


class QueueQuotas(msgspec.Struct, frozen=True):
    """`headroom`'s queues, and the ClusterQueue of each LocalQueue."""

    rooms: Sequence[QueueRoom] = ()
    cluster_queues: Mapping[str, str] = {}


class WaitingJob(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A workload's unscheduled `pods`. `requests` are per pod, with the number of such pods.

    `created` is that of the oldest pod, and empty for a manifest. `summary` is the cause in a
    sentence, `remedy` the first advice, and `doubt` what leaves the verdict open.
    """

    job: str
    pods: Sequence[str]
    requests: Sequence[tuple[int, str]]
    created: str
    cause: str = _EVALUATING
    verdict: Verdict | None = None
    answer: str = ""
    summary: str = ""
    evidence: Sequence[str] = ()
    advice: Sequence[Advice] = ()
    remedy: str = ""
    doubt: str = ""
    queue: str = ""
    quotas: Sequence[QueueRoom] = ()


def pending_jobs(decoded: DecodedInput) -> list[SelectedJob]:
    """Return the workloads that have unscheduled pods, the oldest first."""
    return unscheduled_jobs(chain(decoded.pods, decoded.manifests))


def jobs_to_evaluate(decoded: DecodedInput) -> tuple[SelectedJob, ...]:
    """Return the oldest jobs, with their scheduled pods."""
    return with_scheduled(pending_jobs(decoded)[:VERDICTS_MAX], decoded.pods)


def waiting_jobs(
    jobs: Sequence[SelectedJob], why: WhyReport | None, quotas: QueueQuotas
) -> list[WaitingJob]:
    """Return the jobs by cause, then by age. `why` may describe an earlier state of the cluster."""
    verdicts = {pod: entry for entry in (why.jobs if why else ()) for pod in entry.pending}
    entries = {pod: entry for entry in (why.pods if why else ()) for pod in entry.pods}
    rows = []
    for job in jobs:
        keys, shapes = [pod.key for pod in job.pods], Counter[str]()
        for spec, count in Counter(pod.spec for pod in job.pods).items():
            shapes[format_requests(requests_of(spec))] += count
        row = WaitingJob(
            job=job.label,
            pods=keys,
            requests=[(count, text) for text, count in shapes.items()],
            created=created(job.pods),
        )
        explained = [entries[key] for key in keys if key in entries]
        worst = min(explained, key=lambda entry: entry.fits, default=None)
        if verdict := next((verdicts[key] for key in keys if key in verdicts), None):
            row = _with_verdict(row, verdict)
            row = replace(row, quotas=tuple(_quotas(job, verdict.queue, quotas)))
        elif worst:
            row = _without_verdict(row, worst)
        rows.append(row)
    order = list(CAUSES.values())
    return sorted(rows, key=lambda row: order.index(row.cause))


def _with_verdict(row: WaitingJob, job: JobWhy) -> WaitingJob:
    return replace(
        row,
        cause=CAUSES[HELD_UP if job.overdue else job.verdict],
        verdict=job.verdict,
        answer=job.answer,
        summary=job.cause.text if job.cause and not job.starts_now else "",
        evidence=job.evidence,
        advice=job.advice,
        remedy=job.advice[0].text if job.advice else job.remedy,
        doubt=job.remedy if job.provisional else "",
        queue=job.queue,
    )


def _without_verdict(row: WaitingJob, pod: PodWhy) -> WaitingJob:
    """Describe a job by one of its pods. That a pod fits on its own does not mean that it starts."""
    cause = _QUEUED if pod.state is State.QUEUED else _OTHER
    if pod.state is State.WAITING and not any(verdict.fits for verdict in pod.verdicts):
        cause = _OTHER if pod.fits else _NO_NODE
    answer = "It is not evaluated, because too many jobs wait." if pod.fits else pod.answer
    advice = tuple(islice(pod_advice(pod), ADVICE_MAX))
    remedy = advice[0].text if advice else ""
    return replace(row, cause=cause, answer=answer, advice=advice, remedy=remedy)


def _quotas(job: SelectedJob, queue: str, quotas: QueueQuotas) -> Iterator[QueueRoom]:
    name = quotas.cluster_queues.get(queue, queue)
    requested = {
        resource for spec in {pod.spec for pod in job.pods} for resource in requests_of(spec)
    }
    return (room for room in quotas.rooms if room.queue == name and room.resource in requested)
