"""Reports the pending pods that waiting will not start, with the explanations of `why`."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.apps.doctor.report import Finding
from springtide.apps.groups import resolve_groups
from springtide.apps.why.report import PodWhy, State
from springtide.apps.why.request import WhyRequest
from springtide.apps.why.run import evaluate_input, explain
from springtide.apps.why.selection.pod_names import PodSelection
from springtide.apps.why.wording.advice import pod_advice
from springtide.apps.why.wording.pod_status import karpenter_refusal
from springtide.base.clock import Clock
from springtide.base.formatting import join_truncated, pluralize
from springtide.base.timestamps import format_timestamp
from springtide.engine.explain.changes import ChangeKind, ObstacleKind
from springtide.model.admission import Admission, AdmissionState
from springtide.model.pod import Pod
from springtide.state.claim_charges import ClaimCharges
from springtide.state.quota_admission import waits_for_quota
from springtide.state.timeline.scheduler_activity import is_untried
from springtide.wire.documents import DecodedInput

CHECK: Final = "pending-pods"
GRACE_S: Final = 30
"""How long a scheduler may take to report on a new pod."""
_NEEDS_ROOM: Final = frozenset(
    {
        ChangeKind.ADD_NODE,
        ChangeKind.FREE_PODS,
        ChangeKind.MOVE_PODS,
        ChangeKind.RELEASE_DEVICES,
        ChangeKind.RAISE_MAX_SIZE,
    }
)
_UNSCHEDULED: Final = frozenset({State.WAITING, State.QUEUED, State.GATED, State.DENIED})


def check_pending(
    decoded: DecodedInput, *, now_s: float, clock: Clock, notes: list[str]
) -> Iterator[Finding]:
    """Yield the findings. Pods that wait only for room or quota are counted in `notes`."""
    since = format_timestamp(now_s - GRACE_S)
    pods = tuple(pod for pod in decoded.pods if not (is_untried(pod) and pod.created > since))
    decoded = resolve_groups(replace(decoded, pods=pods), label="")
    if not decoded.manifests and all(pod.node_name or pod.is_finished for pod in pods):
        return
    request = WhyRequest(names=PodSelection(with_pending=True, with_crashing=False))
    evaluation = evaluate_input(decoded, request)
    report = explain(evaluation, request, clock=clock)
    forecasts = evaluation.gang_forecast.pods
    by_cycle = {pod.key for pod in (*pods, *decoded.manifests) if pod.uid in forecasts}
    entries = [e for e in report.pods if e.state in _UNSCHEDULED or e.pods[0] in by_cycle]
    problems = {item.object: item.message for item in report.problems if item.is_blocking}
    held = any(entry.state is not State.WAITING for entry in entries)
    rejected = _rejected_by_queues(decoded, evaluation.state.admissions) if held else set()
    claims = ClaimCharges(decoded.device_objects, decoded.nodes)
    denials = {pod.key: (pod, reason) for pod, reason in evaluation.state.snapshot.denied}
    waiting = 0
    for entry in entries:
        denial = denials.get(entry.pods[0])
        # Nobody waits for a suspended job, unless a queue holds it.
        is_wanted = entry.state is State.QUEUED or not decoded.suspended_pods.issuperset(entry.pods)
        is_blocked = (
            _is_stuck(entry)
            # A pod for which the gang scheduler keeps or frees room has no obstacle.
            and (entry.obstacle is not None or entry.pods[0] not in by_cycle)
            and not _awaits_retry(entry, decoded)
            and not (denial and waits_for_quota(decoded.quotas, claims, *denial))
        )
        label, others = f"Pod/{entry.pods[0]}", _also(entry.pods[1:])
        problem = next(filter(None, (problems.get(f"Pod/{key}") for key in entry.pods)), "")
        if entry.overdue or not rejected.isdisjoint(entry.pods) or (is_wanted and is_blocked):
            yield Finding(CHECK, label, entry.answer + others, _remedy(entry))
        elif problem:
            message = problem[0].upper() + problem[1:]
            yield Finding(CHECK, label, message, f"Run springtide why {entry.pods[0]}.")
        elif is_wanted and not entry.fits:
            waiting += len(entry.pods)
    if waiting:
        notes.append(
            f"Pending for room, quota or a scheduling gate: {pluralize(waiting, 'pod')}. "
            "'springtide why -A' explains each."
        )


def _is_stuck(entry: PodWhy) -> bool:
    """Return whether neither a new node nor the end of other pods would start these.

    Pods for which Karpenter would launch a node, if it saw the cards, count too.
    """
    if entry.state is not State.WAITING:
        return entry.state is State.DENIED
    if karpenter_refusal(entry):
        return True
    has_room = any(verdict.fits for verdict in entry.verdicts)
    if entry.obstacle and entry.obstacle.kind is ObstacleKind.IN_USE:
        return False
    return not (entry.fits or has_room) and _NEEDS_ROOM.isdisjoint(c.kind for c in entry.changes)


def _awaits_retry(entry: PodWhy, decoded: DecodedInput) -> bool:
    """Return whether a failed scale-up, which is a finding of its own, keeps these pods pending."""
    failed = {name for name, status in decoded.scale_ups.items() if status.failure}
    blocked = {(g.name, g.scale_up_blocked_by) for g in decoded.groups if g.name in failed}
    return any((item.group, item.reason) in blocked for item in entry.groups)


def _rejected_by_queues(decoded: DecodedInput, admissions: Mapping[str, Admission]) -> set[str]:
    """Return the keys of the pods whose queue is missing, or too small even if it were empty."""
    pods: Sequence[Pod] = (*decoded.pods, *decoded.manifests)
    return {
        pod.key
        for pod in pods
        if (admission := admissions.get(pod.uid)) and admission.state is AdmissionState.NEVER
    }


def _remedy(entry: PodWhy) -> str:
    change = next((f"{advice.text} " for advice in pod_advice(entry)), "")
    return entry.remedy or f"{change}For details, run springtide why {entry.pods[0]}."


def _also(keys: Sequence[str]) -> str:
    return f" The same applies to {join_truncated(list(keys))}." if keys else ""
