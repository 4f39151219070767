"""Describes the pods that `why` does not evaluate against nodes."""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from springtide.apps.why.report import JobWhy, OverdueStep, PodWhy, State, without_subject
from springtide.apps.why.selection.pod_selection import SelectedPod
from springtide.apps.why.wording.advice import sentence, wait_for_nodes
from springtide.base.timestamps import format_timestamp
from springtide.engine.explain.changes import ChangeKind
from springtide.engine.explain.units import format_memory, join_truncated
from springtide.engine.templates.launch import companion_remedy
from springtide.model.admission import Admission
from springtide.model.device import Allocation
from springtide.model.event import InputEvent
from springtide.model.pod import Pod
from springtide.model.step import Delay, Stall, Step
from springtide.model.timeline import quote
from springtide.state.checks.evidence import Events, describe_reservation, quote_events
from springtide.state.checks.gap import Gap
from springtide.state.checks.pods import has_hidden_request
from springtide.state.cluster_state import ClusterState
from springtide.state.devices.missed_allocation import missed_allocation
from springtide.state.pod_owners import PodOwners
from springtide.state.queues.admission import describe_admission
from springtide.state.reporting.sections import GroupVerdict
from springtide.state.timeline.containers import pod_failure
from springtide.state.timeline.scheduler import SCHEDULER_ERROR
from springtide.state.timeline.scheduler_activity import is_untried
from springtide.state.timeline.steps import PodPrediction, Steps

_OBSTACLES: Final = frozenset(
    {Step.LEAVE, Step.CREATE_VOLUME, Step.JOIN, Step.RESTART, Step.ROLL_OUT, Step.RUN, Step.UNGATE}
)


def describe_status(selected: SelectedPod, state: ClusterState, steps: Steps) -> PodWhy:
    """Return the entry for a pod that is not evaluated against nodes."""
    pod, remedy, failure = selected.pod, "", ""
    step = steps.next(pod, PodPrediction()) if pod.node_name and not selected.is_applied else None
    if selected.is_applied:
        text = f"It names node {selected.node}, whose kubelet has room for it."
    elif isinstance(step, Delay):
        text, remedy = f"It {step.text}.", step.remedy
        failure = step.text if step.is_failing and not selected.is_notice else ""
    elif selected.state is State.FINISHED and pod.phase == "Failed":
        failure, remedy = _describe_failure(pod, steps.timelines.now_s)
        text = f"It {failure}."
    else:
        text = _sentences(selected, state)
    is_well = selected.state in {State.RUNNING, State.FINISHED} and not (failure or step)
    return PodWhy(
        pods=(pod.key,),
        state=selected.state,
        fits=is_well or selected.is_notice,
        node=selected.node,
        answer=text,
        chain=f"{text} {remedy}".rstrip(),
        remedy=remedy,
        failure=failure,
    )


def _describe_failure(pod: Pod, now_s: float) -> tuple[str, str]:
    """Return what follows "It" for a pod that has failed, and the remedy."""
    text = f"has failed on node {pod.node_name}" if pod.node_name else "has failed"
    if failure := pod_failure(pod, now_s):
        return f"{text}: {failure.text}", failure.remedy
    return f"{text}, and its status gives no reason", ""


def with_hold(entry: PodWhy, admission: Admission) -> PodWhy:
    """Return the entry of a pod that its queue holds back, which no other change would start."""
    text = f"It {describe_admission(admission)}."
    return replace(
        entry,
        state=State.QUEUED if entry.state is State.WAITING else entry.state,
        fits=False,
        answer=text,
        chain=f"{text} {admission.remedy}".rstrip(),
        changes=(),
        groups=(),
        obstacle=None,
        remedy=admission.remedy,
    )


def with_jobs_cause(entry: PodWhy, job: JobWhy) -> PodWhy:
    """Return the entry of a pod that waits for a reason which only its whole job shows."""
    text = f"It waits, because {job.job.replace('/', ' ', 1)} {without_subject(job.answer)}"
    remedy = " ".join(item.text for item in job.advice)
    return replace(entry, answer=text, chain=f"{text} {remedy}".rstrip(), remedy=remedy)


def with_blocker(entry: PodWhy, gap: Gap | None) -> PodWhy:
    """Return the entry of a pod that would not start on any node that it gets."""
    if gap is None:
        return entry
    text = f"It cannot start: {gap.message}"
    entry = replace(entry, fits=False, verdicts=(), changes=(), groups=(), remedy=gap.remedy)
    return replace(entry, answer=text, chain=f"{text} {gap.remedy}")


def karpenter_refusal(entry: PodWhy) -> GroupVerdict | None:
    """Return the verdict of a NodePool that only a companion would scale, if no group adds a node."""
    if not entry.obstacle or any(item.kind is ChangeKind.ADD_NODE for item in entry.changes):
        return None
    remedy = companion_remedy(is_karpenter=True)
    return next((item for item in entry.groups if item.detail == remedy), None)


def with_karpenter_refusal(entry: PodWhy) -> PodWhy:
    """Return the entry of a pod with that verdict and its remedy, if it has one."""
    refusal = karpenter_refusal(entry)
    if refusal is None:
        return entry
    answer, remedy = entry.answer, sentence(refusal.detail)
    if refusal.reason not in answer:
        answer = f"{answer.removesuffix('.')}, and {refusal.reason}."
    return replace(entry, answer=answer, chain=f"{answer} {remedy}", remedy=remedy)


def with_events(entry: PodWhy, events: Events) -> PodWhy:
    """Return the entry of an unscheduled pod with what the cluster has reported about it."""
    is_known = _awaits_node(entry) or bool(entry.obstacle and entry.obstacle.limit)
    if entry.fits or not (text := describe_news(events, knows_scale_up=is_known)):
        return entry
    return replace(entry, answer=f"{entry.answer} {text}", chain=f"{entry.chain} {text}")


def with_coming_node(entry: PodWhy) -> PodWhy:
    """Return the entry of a pod for which a node is coming, so that nothing else has to change."""
    remedy = wait_for_nodes(1)
    return replace(entry, chain=f"{entry.answer} {remedy}", remedy=remedy)


def _awaits_node(entry: PodWhy) -> bool:
    return any(item.kind is ChangeKind.ADD_NODE and not item.after for item in entry.changes[:1])


def describe_news(events: Events, *, knows_scale_up: bool) -> str:
    """Return a sentence with the latest event of each actor, unless the answer says the same."""
    latest: dict[tuple[str, str], tuple[str, InputEvent]] = {}
    for label, event in events:
        if event.is_warning or (label.startswith("Pod/") and not knows_scale_up):
            latest.setdefault((label, event.component), (label, event))
    return f"The cluster reports {quote_events(list(latest.values()))}." if latest else ""


def with_stall(entry: PodWhy, stall: Stall, *, is_doubted: bool = False) -> PodWhy:
    """Return the entry of a pod whose next step is overdue. The prediction follows.

    A fit that `is_doubted` is left out.
    """
    text = f"It {describe_stall(stall)}"
    later = "" if explains_all(stall) or stall.step is Step.START else entry.answer
    if entry.fits and not entry.node:
        later = "" if is_doubted else "There is room for it."
    is_refused = stall.has_failed and stall.step in {Step.ADD_NODE, Step.JOIN}
    return replace(
        entry,
        fits=False,
        answer=f"{text} {later}".rstrip(),
        chain=" ".join(filter(None, (text, later, stall.remedy))),
        remedy=stall.remedy,
        changes=tuple(
            item for item in entry.changes if not (is_refused and item.kind is ChangeKind.ADD_NODE)
        ),
        last_message="" if stall.step is Step.RETRY else entry.last_message,
        overdue=overdue_step(stall, with_time=False),
        wasted=None if explains_all(stall) else entry.wasted,
    )


def describe_stall(stall: Stall) -> str:
    """Return what follows "It"."""
    return f"is stuck: {stall.describe()}."


def explains_all(stall: Stall) -> bool:
    """Return whether a prediction would only describe the effect of the missing step."""
    return stall.step in _OBSTACLES


def overdue_step(stall: Stall, *, with_time: bool) -> OverdueStep:
    """Without the time, the pods of a job can still share their entry."""
    since = format_timestamp(stall.since_s) if with_time and stall.since_s else ""
    return OverdueStep(role=stall.step.role, actor=stall.actor, since=since, message=stall.word)


def fit_caveat(pod: Pod, owners: PodOwners) -> str:
    """Return the sentence that qualifies a pod's fit, or ''."""
    if has_hidden_request(pod):
        return "That leaves out its devices, which were not evaluated."
    if is_untried(pod) and not owners.is_manifest(pod):
        return f'Its scheduler "{pod.spec.scheduler_name}" has not reported on it yet.'
    return ""


def _sentences(selected: SelectedPod, state: ClusterState) -> str:
    pod, node, status = selected.pod, selected.node, selected.pod.status_reason
    cause = quote(status.reason, status.message) if status else ""
    match selected.state:
        case State.RUNNING:
            return f"It is on node {node}{_describe_devices(pod, state)}."
        case State.STARTING:
            return f"It is bound to node {node}, but has not started."
        case State.RESERVED:
            ledger = state.snapshot.ledger
            row = ledger.rows.get(node)
            # An error of the scheduler is an overdue step, which is quoted first.
            waiting = (
                replace(pod, scheduled_reason="")
                if pod.scheduled_reason == SCHEDULER_ERROR
                else pod
            )
            details = describe_reservation(waiting, None if row is None else ledger.nodes[row])
            devices = _describe_devices(pod, state)
            return f"It is pending, and reserved on node {node}{devices}. {details}".rstrip()
        case State.REJECTED:
            missed = missed_allocation(pod, state.device_models)
            return f"It was rejected by the kubelet of node {node}: {cause}. {missed}".rstrip()
        case State.FINISHED:
            where = f" on node {node}" if node else ""
            return f"It has finished{where} ({pod.phase}) and uses no resources."
        case _:
            return f"It {selected.reason}."


def _describe_devices(pod: Pod, state: ClusterState) -> str:
    """Describe the devices in a pod's allocation annotations."""
    parts = [
        part
        for family in state.families.values()
        if isinstance(result := family.decode(pod), Allocation)
        for part in _grants(result)
    ]
    return f", with {join_truncated(parts, limit=8)}" if parts else ""


def _grants(allocation: Allocation) -> Iterator[str]:
    for grants in allocation.containers:
        for grant in grants:
            cores = f" and {grant.cores} cores" if grant.cores else ""
            yield f"{format_memory(grant.memory_mib)}{cores} of {grant.device_id}"
