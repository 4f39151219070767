"""Turns a diagnosis into the entry of the report: the cause's sentence, and those that follow it."""

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final

from springtide.apps.plan.compose import format_added
from springtide.apps.plan.moves_report import describe_moves
from springtide.apps.why.causes.base import Diagnosis, Remedy
from springtide.apps.why.report import (
    GETTING_ROOM,
    WAITING,
    AddedNodes,
    Advice,
    CauseReport,
    JobWhy,
    QuotaHolder,
    ShortfallReport,
    Verdict,
)
from springtide.apps.why.selection.waiting import created
from springtide.apps.why.wording.advice import ADVICE_MAX, FREE_WASTED, sentence
from springtide.apps.why.wording.pod_status import describe_stall, explains_all, overdue_step
from springtide.apps.why.wording.wait_text import describe_wait
from springtide.base.formatting import join_truncated
from springtide.base.timestamps import format_timestamp
from springtide.engine.explain.changes import ChangeKind
from springtide.model.admission import QuotaShortfall
from springtide.model.capacity_request import Condition, ProvisioningRequest, RequestState
from springtide.model.step import Step
from springtide.state.reporting.text import conjugate_fit

HOLDERS_MAX: Final = 100
_PROMISES: Final = frozenset({*GETTING_ROOM, Verdict.AFTER_PREEMPTION})


def job_report(job: Diagnosis) -> JobWhy:
    """Return the entry of the report. A doubt makes the verdict provisional."""
    cause, doubt, wait, victims = job.cause, job.doubt, job.wait, job.cause.victims
    verdict, provisional = cause.verdict, None
    remedy = _describe_remedies(cause.remedies(job) or _unaccepted(job))
    if doubt and verdict is not Verdict.UNKNOWN:
        remedy = ": ".join(filter(None, (doubt.object, doubt.field, doubt.message)))
        verdict, provisional = Verdict.UNKNOWN, verdict
    if job.stall:
        remedy, provisional = job.stall.remedy, None
        verdict = Verdict.UNKNOWN if verdict in _PROMISES else verdict
    hold, added, offer = cause.queue_hold, cause.added_nodes, cause.offer
    admission, deciding = hold or next(iter(job.admissions), None), _cause_report(job)
    answer = f"It {_describe_capacity(job) if job.capacity_object else _describe_job(job)}"
    evidence = (*cause.evidence(job), *filter(None, [job.idle_pods, job.news]))
    if job.warning and (quoted := job.warning.sentence_after(answer, *evidence)):
        evidence = (quoted, *evidence)
    return JobWhy(
        job=job.job,
        verdict=verdict,
        answer=answer,
        remedy=remedy,
        pending=tuple(pod.key for pod in job.pending),
        starting=job.starting,
        queue=admission.queue if admission else "",
        flavors=job.flavors,
        scale_up=tuple(AddedNodes(group=name, nodes=count) for name, count in added.items()),
        shortfalls=tuple(map(_shortfall, hold.shortfalls)) if hold else (),
        behind=hold.behind if hold else "",
        provisional=provisional,
        preempted_by=victims.by if victims else "",
        victims=victims.jobs if victims else (),
        created=created(job.pending),
        wants=job.wants,
        scheduled=job.size - len(job.pending),
        cause=deciding,
        evidence=evidence,
        advice=tuple(islice({item.text: item for item in _advice(job)}.values(), ADVICE_MAX)),
        possible_victims=victims.race.victims if victims and victims.race else (),
        place=len(wait.ahead) + 1 if wait else None,
        ahead=wait.ahead[:HOLDERS_MAX] if wait else (),
        must_end=wait.must_end if wait else (),
        latest_start=format_timestamp(wait.latest_start_s) if wait and wait.latest_start_s else "",
        reused=job.reused,
        overdue=overdue_step(job.stall, with_time=True) if job.stall else None,
        failure=job.failure,
        outlook=job.outlook,
        without_new_nodes=offer.without if offer and verdict is Verdict.AFTER_SCALE_UP else None,
    )


def _precedes_stall(job: Diagnosis) -> bool:
    """Return whether the job needs no new node, and so its cause says more than a refusal of one."""
    return job.stall is not None and job.stall.step is Step.ADD_NODE and job.cause.offer is not None


def _cause_report(job: Diagnosis) -> CauseReport:
    cause, alone = job.cause, job.cause.explained_pod()
    is_promise = cause.verdict in GETTING_ROOM and not cause.offer
    reason = job.doubt_clause if job.doubt and is_promise else cause.reason(job)
    reason = (
        reason or f"it {_describe_capacity(job) if job.capacity_object else cause.describe(job)}"
    )
    pod = alone.pods[0] if alone else job.pod
    stall = None if _precedes_stall(job) else job.stall
    text = sentence(stall.describe() if stall else reason)
    # The list of waiting jobs shows nothing but this text.
    if job.warning:
        text = f"{text} {job.warning.sentence_after(text)}".rstrip()
    return CauseReport(
        kind="Overdue" if stall else cause.kind,
        text=text,
        pod=pod,
        obstacle=alone.obstacle if alone else None,
        key=job.key,
    )


def _describe_job(job: Diagnosis) -> str:
    cause, victims = job.cause, job.cause.victims
    if job.stall and _precedes_stall(job):
        return f"{cause.describe(job)}. {sentence(job.stall.describe())}"
    if job.stall:
        later = "" if explains_all(job.stall) else cause.describe_later(job)
        if job.stall.step is Step.START and job.pending:
            later = f"That is its pod {job.pod.partition('/')[2]}." if job.pod else ""
        return " ".join(filter(None, (describe_stall(job.stall), later, job.eviction)))
    finding = cause.describe_doubted(job, job.doubt) if job.doubt else cause.describe(job)
    sentences = [f"{finding}{_unless_evicting(job)}."]
    if job.starting and cause.counts_starting():
        verb = "starts" if job.starting == 1 else "start"
        sentences.append(f"{job.starting} of its {len(job.pending)} pods {verb} now.")
    is_enqueued = not any(item.enqueue_limit for item in job.admissions)
    if cause.is_scale_up and is_enqueued and (queue := job.admitting_queue):
        sentences.append(f"{queue} admits it{job.with_flavors}.")
    if victims and cause.verdict is not Verdict.AFTER_PREEMPTION:
        sentences.append(f"{victims.describe()} for it.")
    if victims and victims.race and victims.race.victims:
        more = join_truncated([name.partition("/")[2] for name in victims.race.victims])
        sentences.append(f"Depending on Kueue's timing, {more} may have to go too.")
    sentences += describe_wait(job.wait, cause.queue_hold.behind if cause.queue_hold else "")
    sentences += filter(None, [job.eviction, job.share])
    if job.surplus:
        size = job.size
        sentences.append(f"Kueue lowers its parallelism from {size + job.surplus} to {size}.")
    return " ".join(sentences)


def _unless_evicting(job: Diagnosis) -> str:
    waits = job.cause.verdict in WAITING
    evictions = (item.eviction for item in job.admissions if waits and item.eviction)
    return next((f", unless {clause}" for clause in evictions), "")


def _describe_capacity(job: Diagnosis) -> str:
    """Describe a request or a buffer, which holds room for pods and starts none."""
    item, own = job.capacity_object, job.cause.describe_capacity(job)
    text = f"{own}." if own else _describe_job(job)
    is_booked = isinstance(item, ProvisioningRequest) and item.state is RequestState.BOOKED
    if is_booked and not job.cause.is_deletion:
        return f"is booked. It {text}"
    return f"{text} {_quote(job.status)}" if job.status else text


def _advice(job: Diagnosis) -> Iterator[Advice]:
    if job.stall and not _precedes_stall(job):
        yield Advice(kind="Overdue", text=job.stall.remedy)
        if explains_all(job.stall):
            return
    if job.wasted:
        yield Advice(kind=FREE_WASTED, text=job.wasted.text)
    if job.replica_moves:
        yield Advice(kind="MoveReplicas", text=job.replica_moves)
    if job.reused:
        own = {pod.key for pod in job.pending}
        starting = sum(pod in own for node in job.reused for pod in node.starting)
        effect = f"{starting} of its pods then {conjugate_fit(starting)}"
        if starting + job.starting >= len(own):
            effect = "it then starts"
        text = f"{describe_moves(job.reused)}; {effect} without a new node"
        yield Advice(kind=ChangeKind.MOVE_PODS.value, text=sentence(text))
    yield from (Advice(kind=remedy.kind, text=remedy.text) for remedy in _unaccepted(job))
    advice = job.cause.advice(job)
    if offer := job.cause.offer:
        yield from islice(advice, 1)
        unseen = "" if offer.is_refused else " (the input shows no autoscaler)"
        text = f"Add {format_added(offer.added)} yourself{unseen}{offer.price}."
        yield Advice(kind=ChangeKind.ADD_NODE.value, text=text)
    yield from advice
    if job.stall and _precedes_stall(job):
        yield Advice(kind="Overdue", text=job.stall.remedy)


def _unaccepted(job: Diagnosis) -> Sequence[Remedy]:
    """Return the remedy for a stored request on which no autoscaler has reported."""
    item = job.capacity_object
    is_new = isinstance(item, ProvisioningRequest) and item.uid and not item.conditions
    if not is_new or job.cause.is_deletion or job.cause.remedies(job):
        return ()
    assert isinstance(item, ProvisioningRequest)
    text = f"No autoscaler has accepted it; check that one serves the class {item.class_name}."
    return (Remedy("CheckAutoscaler", text),)


def _describe_remedies(remedies: Sequence[Remedy]) -> str:
    texts = [remedy.text for remedy in remedies]
    if not remedies or not remedies[0].is_clause:
        return " ".join(texts)
    if len(texts) > 1:
        texts[-1] = f"or {texts[-1]}"
    return f"Smallest change: {', '.join(texts)}."


def _quote(condition: Condition) -> str:
    text = ": ".join(filter(None, (condition.reason, condition.message)))
    return f"Its status is {condition.type}={condition.status}" + (f' ("{text}").' if text else ".")


def _shortfall(item: QuotaShortfall) -> ShortfallReport:
    return ShortfallReport(
        resource=item.resource,
        flavor=item.flavor,
        requested=item.requested,
        missing=item.missing,
        holders=tuple(QuotaHolder(*holder) for holder in item.holders[:HOLDERS_MAX]),
    )
