"""Lists the waiting jobs, the failing jobs and the stuck pods of `why`, with their queues' quotas.

A simulation takes seconds, so the counts say meanwhile which jobs are new, and which have started.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from itertools import chain, islice
from operator import attrgetter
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
from springtide.apps.why.request import WhyRequest
from springtide.apps.why.selection.job_selection import SelectedJob, applied_manifests, new_pods
from springtide.apps.why.selection.pod_names import PodSelection
from springtide.apps.why.selection.waiting import created, unscheduled_jobs
from springtide.apps.why.wording.advice import ADVICE_MAX, CHECKED_JOBS_MAX, pod_advice
from springtide.apps.why.wording.demand import format_quantity, main_request
from springtide.model.pod import Pod
from springtide.model.resource_claims import DraObjects
from springtide.state.pod_owners import top_name
from springtide.state.scope import Scope
from springtide.state.workload_demand import with_workload_demand
from springtide.wire.documents import DecodedInput

VERDICTS_MAX: Final = 1_000
_HAS_NODE: Final = frozenset({State.RESERVED, State.STARTING, State.RUNNING})
_EVALUATING: Final = "Evaluating"
_NO_NODE: Final = "Fits no node"
_QUEUED: Final = "Waiting in its queue"
_OTHER: Final = "Not evaluated"
FAILING: Final = "Failing"
_CAUSES: Final = (STUCK, FAILING, *VERDICT_TITLES.values(), _NO_NODE, _QUEUED, _OTHER, _EVALUATING)
"""The titles in the order of `why`, and then what is known of a job without a verdict."""

_Pods = Callable[[], Mapping[str, Pod]]
"""Returns pods by key. Finding them takes a pass over all pods, which is seldom needed."""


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
    without_new_nodes: Verdict | None = None
    answer: str = ""
    summary: str = ""
    evidence: Sequence[str] = ()
    advice: Sequence[Advice] = ()
    remedy: str = ""
    doubt: str = ""
    queue: str = ""
    quotas: Sequence[QueueRoom] = ()
    needs_check: bool = False


class Verdicts(msgspec.Struct, frozen=True, kw_only=True):
    """The `report` of `why`, with all verdicts in its `jobs`, on an input that had the jobs `seen`.

    If it `is_cut`, only the oldest have a verdict. At `due_s`, a step becomes overdue.
    """

    report: WhyReport
    seen: frozenset[str]
    is_cut: bool
    due_s: float

    @property
    def has_answers(self) -> bool:
        return bool(self.report.pods or self.report.jobs or self.report.failing)


def pending_jobs(decoded: DecodedInput) -> list[SelectedJob]:
    """Return the workloads that have unscheduled pods, the oldest first."""
    decoded = with_workload_demand(decoded, Scope())
    return unscheduled_jobs(chain(decoded.pods, decoded.manifests), top_name)


def list_request(decoded: DecodedInput) -> WhyRequest:
    """Return the request of `why` without arguments, whose list manifests would displace."""
    has_manifests = bool(new_pods(decoded) or applied_manifests(decoded))
    return WhyRequest(names=PodSelection(with_pending=has_manifests), waiting_max=VERDICTS_MAX)


def verdicts_of(report: WhyReport, decoded: DecodedInput, due_s: float) -> Verdicts:
    listed = report.waiting.jobs if report.waiting else ()
    return Verdicts(
        report=replace(report, jobs=(*report.jobs, *listed), waiting=None),
        seen=frozenset(job.label for job in pending_jobs(decoded)),
        is_cut=report.waiting is not None and report.waiting.total > len(listed),
        due_s=due_s,
    )


def waiting_jobs(
    jobs: Sequence[SelectedJob],
    unwell: _Pods,
    verdicts: Verdicts | None,
    quotas: QueueQuotas,
    dra: DraObjects,
) -> list[WaitingJob]:
    """Return the rows by cause, then by age.

    The `verdicts` may be on an earlier state than the `jobs` and the pods that are `unwell`.
    """
    if verdicts is None:
        return [_row(job.label, job.pods, dra) for job in jobs]
    why, pods = verdicts.report, {pod.key: pod for job in jobs for pod in job.pods}
    current = {job.label: job.pods for job in jobs}
    rows = [*_failing_jobs(why, unwell, current, dra), *_stuck_pods(why, unwell, dra)]
    for job in why.jobs:
        if job.job in verdicts.seen and job.job not in current:
            continue
        own = current.get(job.job) or [pods[key] for key in job.pending if key in pods]
        row = _with_verdict(_row(job.job, own, dra), job)
        needs_check = len(why.jobs) > CHECKED_JOBS_MAX and not job.starts_now
        rooms = tuple(_quotas(own, job.queue, quotas))
        rows.append(replace(row, quotas=rooms, needs_check=needs_check))
    judged = {key for row in rows for key in row.pods}
    entries = {pod: entry for entry in why.pods for pod in entry.pods}
    for label, own in current.items():
        if any(pod.key in judged for pod in own):
            continue
        explained = [entries[pod.key] for pod in own if pod.key in entries]
        if label not in verdicts.seen:
            rows.append(_row(label, own, dra))
        elif verdicts.is_cut and explained:
            rows.append(
                _without_verdict(_row(label, own, dra), min(explained, key=attrgetter("fits")))
            )
    return sorted(rows, key=lambda row: (_CAUSES.index(row.cause), not row.created, row.created))


def _failing_jobs(
    why: WhyReport, unwell: _Pods, waiting: Container[str], dra: DraObjects
) -> Iterator[WaitingJob]:
    """Yield their rows, unless they have recovered or are `waiting` for a node by now."""
    for job in why.failing:
        pods = [unwell()[key] for key in job.pods if key in unwell()]
        if job.why.job in waiting or (job.pods and not pods):
            continue
        yield replace(
            _with_verdict(_row(job.why.job, pods, dra), job.why),
            cause=STUCK if job.why.overdue else FAILING,
            summary=job.why.answer,
            requests=[(item.pods, item.text) for item in job.holds],
            wants=job.holds,
            created=job.created,
        )


def _stuck_pods(why: WhyReport, unwell: _Pods, dra: DraObjects) -> Iterator[WaitingJob]:
    """Yield a row for the pods of each workload that have a node, and do not start or keep failing."""
    members = defaultdict(list)
    told = {key for job in why.failing for key in job.pods}
    for entry in why.pods:
        if entry.state in _HAS_NODE and (entry.overdue or entry.failure):
            cause = FAILING if entry.state is State.RUNNING and not entry.overdue else STUCK
            for pod in filter(None, map(unwell().get, entry.pods)):
                if pod.key not in told:
                    members[top_name(pod), cause].append((pod, entry))
    for (_, cause), own in members.items():
        (first, entry), pods = own[0], [pod for pod, _ in own]
        row = _without_verdict(_row(f"Pod/{first.key}", pods, dra), entry)
        yield replace(row, cause=cause, answer=entry.answer, summary=entry.answer)


def _row(label: str, pods: Sequence[Pod], dra: DraObjects) -> WaitingJob:
    shapes, demands = Counter[str](), Counter(main_request(pod, dra) for pod in pods)
    for spec, count in Counter(pod.spec for pod in pods).items():
        shapes[format_requests(requests_of(spec))] += count
    return WaitingJob(
        job=label,
        pods=[pod.key for pod in pods],
        requests=[(count, text) for text, count in shapes.items()],
        wants=[_demand(*request, pods=count) for request, count in demands.items()],
        created=created(pods),
    )


def _demand(resource: str, amount: int, *, pods: int) -> PodDemand:
    """Name a request without its model, which only the verdict knows."""
    text = format_quantity(resource, amount) if amount else ""
    return PodDemand(pods=pods, resource=resource, amount=amount, text=text)


def _with_verdict(row: WaitingJob, job: JobWhy) -> WaitingJob:
    return replace(
        row,
        cause=STUCK if job.overdue else VERDICT_TITLES[job.shown_verdict],
        pods=row.pods or job.pending,
        created=job.created,
        wants=job.wants,
        verdict=job.verdict,
        without_new_nodes=job.without_new_nodes,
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


def _quotas(pods: Sequence[Pod], queue: str, quotas: QueueQuotas) -> Iterator[QueueRoom]:
    name = quotas.cluster_queues.get(queue, queue)
    requested = {resource for spec in {pod.spec for pod in pods} for resource in requests_of(spec)}
    return (room for room in quotas.rooms if room.queue == name and room.resource in requested)
