"""Groups the unscheduled pods into jobs, and joins each job with its verdict and its queue's quota."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from itertools import chain, islice
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.headroom.display_names import format_requests, requests_of
from springtide.apps.headroom.report import QueueRoom
from springtide.apps.why.report import (
    STUCK,
    VERDICT_TITLES,
    Advice,
    JobWhy,
    PodDemand,
    PodWhy,
    State,
    Verdict,
    WhyReport,
)
from springtide.apps.why.selection.job_selection import SelectedJob
from springtide.apps.why.selection.waiting import created, unscheduled_jobs, with_scheduled
from springtide.apps.why.wording.advice import ADVICE_MAX, CHECKED_JOBS_MAX, pod_advice
from springtide.apps.why.wording.demand import format_quantity, main_request
from springtide.wire.documents import DecodedInput

VERDICTS_MAX: Final = 1_000
_EVALUATING: Final = "Evaluating"
_NO_NODE: Final = "Fits no node"
_QUEUED: Final = "Waiting in its queue"
_OTHER: Final = "Not evaluated"
_CAUSES: Final = (STUCK, *VERDICT_TITLES.values(), _NO_NODE, _QUEUED, _OTHER, _EVALUATING)
"""The titles in the order of `why`, and then what is known of a job without a verdict."""


class QueueQuotas(msgspec.Struct, frozen=True):
    """`headroom`'s queues, and the ClusterQueue of each LocalQueue."""

    rooms: Sequence[QueueRoom] = ()
    cluster_queues: Mapping[str, str] = {}


class WaitingJob(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A workload's unscheduled `pods`. `requests` are per pod, with the number of such pods.

    `created` is that of the oldest pod, and empty for a manifest. `summary` is the cause in a
    sentence, `remedy` the first advice, and `doubt` what leaves the verdict open. `wants` are the
    requests as `why` names them. If it `needs_check`, `why` knows more when asked about it alone.
    """

    job: str
    pods: Sequence[str]
    requests: Sequence[tuple[int, str]]
    wants: Sequence[PodDemand]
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
    needs_check: bool = False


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
    is_long_list = why is not None and len(why.jobs) > CHECKED_JOBS_MAX
    rows = []
    for job in jobs:
        keys, shapes = [pod.key for pod in job.pods], Counter[str]()
        demands = Counter[tuple[str, int]]()
        for spec, count in Counter(pod.spec for pod in job.pods).items():
            shapes[format_requests(requests_of(spec))] += count
            demands[main_request(spec)] += count
        row = WaitingJob(
            job=job.label,
            pods=keys,
            requests=[(count, text) for text, count in shapes.items()],
            wants=[_demand(*request, pods=count) for request, count in demands.items()],
            created=created(job.pods),
        )
        explained = [entries[key] for key in keys if key in entries]
        worst = min(explained, key=lambda entry: entry.fits, default=None)
        if verdict := next((verdicts[key] for key in keys if key in verdicts), None):
            row = _with_verdict(row, verdict)
            row = replace(row, quotas=tuple(_quotas(job, verdict.queue, quotas)))
            row = replace(row, needs_check=is_long_list and not verdict.starts_now)
        elif worst:
            row = _without_verdict(row, worst)
        rows.append(row)
    return sorted(rows, key=lambda row: _CAUSES.index(row.cause))


def _demand(resource: str, amount: int, *, pods: int) -> PodDemand:
    """Name a request without its model, which only the verdict knows."""
    text = format_quantity(resource, amount) if amount else ""
    return PodDemand(pods=pods, resource=resource, amount=amount, text=text)


def _with_verdict(row: WaitingJob, job: JobWhy) -> WaitingJob:
    return replace(
        row,
        cause=STUCK if job.overdue else VERDICT_TITLES[job.verdict],
        wants=job.wants,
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
