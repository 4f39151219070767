"""Words a diagnosis. Every sentence of a verdict on a job is made here, and none is read back.

Most functions return what follows "It", so that the subject is chosen last.
"""

from collections.abc import Sequence
from typing import Final

from springtide.apps.plan.compose import format_added
from springtide.apps.plan.gang_report import gang_report
from springtide.apps.why.cause import Cause, CauseKind, Diagnosis, Remedy, RemedyKind
from springtide.apps.why.report import (
    AddedNodes,
    JobWhy,
    QuotaHolder,
    ShortfallReport,
    Verdict,
    Victim,
)
from springtide.base.formatting import pluralize
from springtide.engine.scaleup.plan_types import ConstraintKind
from springtide.model.admission import AdmissionState, QuotaShortfall
from springtide.model.capacity_request import Condition, ProvisioningRequest, RequestState
from springtide.state.queues.admission import describe_hold
from springtide.state.reporting.text import join_words, with_detail
from springtide.state.reporting.upcoming import describe_awaited

HOLDERS_MAX: Final = 100
VICTIMS_NAMED_MAX: Final = 3
_DELAYS: Final = {
    CauseKind.SCALE_UP,
    CauseKind.NODES_STARTING,
    CauseKind.SCALE_UP_FAILED,
    CauseKind.PREEMPTION,
    CauseKind.QUEUE,
    CauseKind.NAMESPACE_QUOTA,
    CauseKind.NODES_IN_USE,
}
_CHANGES: Final = {
    RemedyKind.FEWER_PODS: "run at most {pods}",
    RemedyKind.FEWER_PODS_PER_DOMAIN: "put fewer pods in one domain",
    RemedyKind.WIDER_DOMAIN: "allow a wider domain",
    RemedyKind.LARGER_DOMAIN: "add nodes to one",
    RemedyKind.LARGER_GROUP: "allow {more_nodes} in group {subject}",
    RemedyKind.ADD_NODES: "add nodes that fit its pods",
    RemedyKind.POD_CHANGE: "{text}",
}
_SENTENCES: Final = {
    RemedyKind.LOWER_MIN_RESOURCES: "Lower the minResources, or add nodes: none is planned for pods that do not exist.",
    RemedyKind.NAMESPACE_QUOTA: "Its pod {subject} {text}.",
    RemedyKind.PREEMPT: "It may start sooner by preempting pods of lower priority.",
    RemedyKind.NEW_REQUEST: "Create a new request.",
    RemedyKind.CHECK_AUTOSCALER: "No autoscaler has accepted it; check that one serves the class {subject}.",
    RemedyKind.ADVICE: "{text}",
}


def job_report(diagnosis: Diagnosis) -> JobWhy:
    """Return the entry of the report. A doubt makes the verdict provisional."""
    cause, doubt, hold = diagnosis.cause, diagnosis.doubt, diagnosis.cause.hold
    subject, remedy = "It", _describe_remedies(cause.remedies)
    verdict, provisional = cause.verdict, None
    if doubt and verdict is not Verdict.UNKNOWN:
        subject = "It cannot be evaluated in full. Apart from that, it"
        remedy = ": ".join(filter(None, (doubt.object, doubt.field, doubt.message)))
        verdict, provisional = Verdict.UNKNOWN, verdict
    describe = _describe_capacity if diagnosis.capacity_object else _describe_job
    admission = hold or next(iter(diagnosis.admissions), None)
    return JobWhy(
        job=diagnosis.job,
        verdict=verdict,
        answer=f"{subject} {describe(diagnosis)}",
        remedy=remedy,
        pending=tuple(pod.key for pod in diagnosis.pending),
        starting=diagnosis.starting,
        queue=admission.queue if admission else "",
        flavors=diagnosis.flavors,
        scale_up=tuple(AddedNodes(group=name, nodes=count) for name, count in cause.added.items()),
        shortfalls=tuple(map(_shortfall, hold.shortfalls)) if hold else (),
        behind=hold.behind if hold else "",
        provisional=provisional,
        preempted_by=cause.preempted_by,
        victims=cause.victims,
    )


def _describe_job(diagnosis: Diagnosis) -> str:
    cause, size = diagnosis.cause, diagnosis.size
    sentences = [f"{_describe_cause(diagnosis)}."]
    if diagnosis.starting and cause.kind in _DELAYS and cause.verdict is not Verdict.NEVER:
        verb = "starts" if diagnosis.starting == 1 else "start"
        sentences.append(f"{diagnosis.starting} of its {len(diagnosis.pending)} pods {verb} now.")
    if cause.kind in {CauseKind.HAS_ROOM, CauseKind.SCALE_UP} and diagnosis.admissions:
        first = diagnosis.admissions[0]
        if first.state is AdmissionState.ADMITTED:
            sentences.append(
                f"{first.system}'s queue {first.queue} admits it{_flavors(diagnosis)}."
            )
    if diagnosis.surplus:
        sentences.append(f"Kueue lowers its parallelism from {size + diagnosis.surplus} to {size}.")
    return " ".join(sentences)


def _describe_cause(diagnosis: Diagnosis) -> str:  # noqa: C901, PLR0912 - one case for each kind
    cause = diagnosis.cause
    match cause.kind:
        case CauseKind.SCHEDULED if diagnosis.size:
            text = f"has been scheduled, with {pluralize(diagnosis.size, 'pod')}"
        case CauseKind.SCHEDULED:
            text = "has no pod to start"
        case CauseKind.HAS_ROOM:
            text = "starts now"
        case CauseKind.SCALE_UP:
            text = f"starts after adding {format_added(cause.added)}"
        case CauseKind.NODES_STARTING:
            text = f"waits for {describe_awaited(cause.awaited)}"
        case CauseKind.SCALE_UP_FAILED:
            text = f"waits for nodes: {_failure(cause)}"
        case CauseKind.PREEMPTION:
            text = f"starts after {cause.preempted_by} preempts {_victims(cause.victims)}"
        case CauseKind.QUEUE:
            assert cause.hold is not None
            text = describe_hold(cause.hold)
        case CauseKind.NAMESPACE_QUOTA:
            text = "waits for the quota of its namespace"
        case CauseKind.NODES_IN_USE:
            text = ": ".join(filter(None, ("waits for other jobs to free nodes", _obstacle(cause))))
        case CauseKind.POD_NOT_EVALUATED:
            text = f"cannot be evaluated: its pod {cause.pod} {cause.pod_reason}"
        case CauseKind.CHIP_HOLDERS_UNKNOWN:
            text = (
                f"does not fit now: {_obstacle(cause) or 'no node has room'}. "
                "MindCluster's reports do not show which chips other jobs would free"
            )
        case _:
            text = _describe_never(diagnosis)
    return text


def _describe_never(diagnosis: Diagnosis) -> str:
    cause, pending = diagnosis.cause, len(diagnosis.pending)
    goal = "get its capacity" if diagnosis.capacity_object else "start"
    if cause.unplaced < pending:
        goal = "run all its pods at once"
    match cause.kind:
        case CauseKind.POD_DENIED:
            reason = f"its pod {cause.pod} {cause.pod_reason}"
        case CauseKind.POD_FITS_NOWHERE:
            reason = f"its pod {cause.pod} fits no node, even an empty one"
        case CauseKind.CONSTRAINT:
            reason = _obstacle(cause) or "no node takes its pods"
        case _:
            assert cause.kind is CauseKind.TOO_LARGE
            reason = (
                f"{cause.fitting} of its {pluralize(pending, 'pod')} would fit if nothing else ran"
            )
            if cause.gang and cause.gang.constraint:
                reason += f" ({cause.gang.constraint})"
    return f"can never {goal}{_flavors(diagnosis)}: {reason}"


def _describe_capacity(diagnosis: Diagnosis) -> str:
    """Describe a request or a buffer, which holds room for pods and starts none."""
    cause, item = diagnosis.cause, diagnosis.capacity_object
    room = f"has room for its {pluralize(len(diagnosis.pending), 'pod')}"
    match cause.kind:
        case CauseKind.DELETED:
            return "is being deleted."
        case CauseKind.REQUEST_ENDED:
            text = "has ended, and holds no capacity."
        case CauseKind.BUFFER_NOT_READY:
            text = "holds no capacity."
        case CauseKind.SCHEDULED:
            text = "has no pod left to find room for."
        case CauseKind.HAS_ROOM:
            text = f"{room}."
        case CauseKind.SCALE_UP:
            text = f"{room} after adding {format_added(cause.added)}."
        case _:
            text = _describe_job(diagnosis)
    if isinstance(item, ProvisioningRequest) and item.state is RequestState.BOOKED:
        return f"is booked. It {text}"
    return f"{text} {_quote(cause.condition)}" if cause.condition else text


def _obstacle(cause: Cause) -> str:
    """Return why the plan leaves the pod out, as a clause; or ''."""
    gang, obstacle = cause.gang, cause.obstacle
    if gang and gang.constraint_kind is ConstraintKind.DOMAIN:
        return f"it {gang.constraint.rstrip('.')}"
    if gang:
        return f"its gang is {gang_report(gang).why.rstrip('.')}"
    if obstacle and (rejection := dict(obstacle.on_groups).get(obstacle.closest)):
        return f"a new node of {obstacle.closest} does not help: {with_detail(rejection)}"
    return obstacle.message.rstrip(".") if obstacle and not obstacle.on_nodes else ""


def _failure(cause: Cause) -> str:
    subject = f"the scale-up of {cause.group}" if cause.group else "its scale-up"
    text = f"{subject} failed; {cause.failure}"
    if cause.retry_s is None:
        return text
    return f"{text}. The next try is in {pluralize(max(1, round(cause.retry_s / 60)), 'minute')}"


def _victims(victims: Sequence[Victim]) -> str:
    names = []
    for victim in victims[:VICTIMS_NAMED_MAX]:
        devices = f", {pluralize(victim.devices, 'device')}" if victim.devices else ""
        names.append(
            f"{victim.job.replace('/', ' ', 1)} ({pluralize(victim.pods, 'pod')}{devices})"
        )
    if others := len(victims) - len(names):
        names.append(f"{others} more")
    return join_words(names)


def _flavors(diagnosis: Diagnosis) -> str:
    return f" with flavor {join_words(diagnosis.flavors)}" if diagnosis.flavors else ""


def _quote(condition: Condition) -> str:
    text = ": ".join(filter(None, (condition.reason, condition.message)))
    return f"Its status is {condition.type}={condition.status}" + (f' ("{text}").' if text else ".")


def _describe_remedies(remedies: Sequence[Remedy]) -> str:
    texts = [
        (_CHANGES.get(remedy.kind) or _SENTENCES[remedy.kind]).format(
            subject=remedy.subject,
            text=remedy.text,
            pods=pluralize(remedy.count, "pod"),
            more_nodes=pluralize(remedy.count, "more node") if remedy.count else "more nodes",
        )
        for remedy in remedies
    ]
    if not remedies or remedies[0].kind in _SENTENCES:
        return " ".join(texts)
    if len(texts) > 1:
        texts[-1] = f"or {texts[-1]}"
    return f"Smallest change: {', '.join(texts)}."


def _shortfall(item: QuotaShortfall) -> ShortfallReport:
    return ShortfallReport(
        resource=item.resource,
        flavor=item.flavor,
        requested=item.requested,
        missing=item.missing,
        holders=tuple(QuotaHolder(*holder) for holder in item.holders[:HOLDERS_MAX]),
    )
