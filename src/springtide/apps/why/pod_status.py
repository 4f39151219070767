"""Describes the pods that `why` does not evaluate against nodes."""

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.apps.why.obstacle import describe_obstacle
from springtide.apps.why.pod_selection import SelectedPod
from springtide.apps.why.report import PodWhy, State
from springtide.base.annotations import NODE
from springtide.engine.explain import ChangeKind
from springtide.engine.explain.units import format_memory, join_truncated
from springtide.model.admission import Admission
from springtide.model.device import Allocation
from springtide.model.event import WarningEvent
from springtide.model.pod import Pod
from springtide.state.checks.evidence import describe_reservation, quote
from springtide.state.checks.gap import Gap
from springtide.state.checks.pods import has_hidden_request
from springtide.state.checks.scheduler_activity import is_untried
from springtide.state.cluster_state import ClusterState
from springtide.state.pod_owners import PodOwners
from springtide.state.queues.admission import describe_hold

EVENTS_MAX: Final = 2
_BEFORE_BINDING: Final = frozenset({"FailedScheduling", "FailedScaleUp"})
_PREPARING: Final = frozenset({"ContainerCreating", "PodInitializing"})
"""The reasons of a waiting container that say nothing about the cause."""
Events = Sequence[tuple[str, WarningEvent]]


def describe_status(selected: SelectedPod, state: ClusterState, events: Events = ()) -> PodWhy:
    """Return the entry for a pod that is not evaluated against nodes."""
    text = _sentences(selected, state, events)
    return PodWhy(
        pods=(selected.pod.key,),
        state=selected.state,
        fits=selected.state in {State.RUNNING, State.FINISHED},
        node=selected.node,
        answer=text,
        chain=text,
    )


def with_hold(entry: PodWhy, hold: Admission) -> PodWhy:
    """Return the entry of a pod that its queue holds back, which no other change would start."""
    text = f"It {describe_hold(hold)}."
    return replace(
        entry,
        state=State.QUEUED if entry.state is State.WAITING else entry.state,
        fits=False,
        answer=text,
        chain=f"{text} {hold.remedy}".rstrip(),
        changes=(),
        groups=(),
        obstacle=None,
        remedy=hold.remedy,
    )


def with_blocker(entry: PodWhy, gap: Gap | None) -> PodWhy:
    """Return the entry of a pod that would not start on any node that it gets."""
    if gap is None:
        return entry
    text = f"It cannot start: {gap.message}"
    entry = replace(entry, fits=False, verdicts=(), changes=(), groups=(), remedy=gap.remedy)
    return replace(entry, answer=text, chain=f"{text} {gap.remedy}")


def with_failure(entry: PodWhy, event: WarningEvent) -> PodWhy:
    """Return the entry of a pod that needs a new node, which its autoscaler has failed to add."""
    assert entry.obstacle is not None
    failure = f"the autoscaler reports {quote(event.reason, event.message)}"
    text = f"It waits for nodes: {describe_obstacle(entry.obstacle)}, and its scale-up failed; {failure}."
    changes = tuple(change for change in entry.changes if change.kind is not ChangeKind.ADD_NODE)
    return replace(entry, answer=text, chain=text, changes=changes)


def with_events(entry: PodWhy, events: Events) -> PodWhy:
    """Return the entry of an unscheduled pod with what the cluster has reported about it."""
    if entry.fits or not events:
        return entry
    text = f"The cluster reports {_quote_events(events)}."
    return replace(entry, answer=f"{entry.answer} {text}", chain=f"{entry.chain} {text}")


def _quote_events(events: Events) -> str:
    quotes = []
    for label, event in events[:EVENTS_MAX]:
        subject = "" if label.startswith("Pod/") else f" on {label}"
        quotes.append(quote(event.reason + subject, event.message))
    return ", and ".join(quotes)


def fit_caveat(pod: Pod, owners: PodOwners) -> str:
    """Return the sentence that qualifies a pod's fit, or ''."""
    if has_hidden_request(pod):
        return "That leaves out its devices, which were not evaluated."
    if is_untried(pod) and not owners.is_manifest(pod):
        return f'Its scheduler "{pod.spec.scheduler_name}" has not reported on it yet.'
    return ""


def kubelet_reason(pod: Pod, events: Events) -> str:
    """Return why a bound pod does not run, as the rest of a sentence that says so."""
    events, status = (
        [item for item in events if item[1].reason not in _BEFORE_BINDING],
        pod.status_reason,
    )
    if events and (status is None or status.reason in _PREPARING):
        return f": {_quote_events(events)}"
    if status:
        container = f"container {status.container} is waiting: " if status.container else ""
        return f": {container}{quote(status.reason, status.message)}"
    return ". The kubelet gives no reason; `kubectl describe pod` shows its events"


def has_only_begun(pod: Pod, events: Events) -> bool:
    """Return whether the kubelet reports nothing wrong with a pod that it has not started."""
    status = pod.status_reason
    is_preparing = status is None or status.reason in _PREPARING
    return is_preparing and all(event.reason in _BEFORE_BINDING for _, event in events)


def _sentences(selected: SelectedPod, state: ClusterState, events: Events) -> str:
    pod, node, status = selected.pod, selected.node, selected.pod.status_reason
    cause = quote(status.reason, status.message) if status else ""
    detail = f" Container {status.container} is waiting: {cause}." if status else ""
    if status and not status.container:
        detail = f" Its status is {cause}."
    match selected.state:
        case State.RUNNING:
            return f"It is on node {node}{_describe_devices(pod, state)}.{detail}"
        case State.STARTING:
            return f"It is bound to node {node}, but has not started{kubelet_reason(pod, events)}."
        case State.RESERVED:
            ledger = state.snapshot.ledger
            row = ledger.rows.get(node)
            details = describe_reservation(pod, None if row is None else ledger.nodes[row])
            devices = _describe_devices(pod, state)
            return f"It is pending, and reserved on node {node}{devices}. {details}".rstrip()
        case State.REJECTED:
            return f"It was rejected by the kubelet of node {node}: {cause}.{_bypass(pod, state)}"
        case State.FINISHED:
            where = f" on node {node}" if node else ""
            result = f"{pod.phase}, {cause}" if status and not status.container else pod.phase
            return f"It has finished{where} ({result}) and uses no resources."
        case _:
            return f"It {selected.reason}."


def _bypass(pod: Pod, state: ClusterState) -> str:
    """Explain the rejection of a pod that reached HAMi's device plugin without an allocation."""
    selector, nodes = state.device_models, state.device_models.nodes
    counts = selector.device_resources(pod.spec) & nodes.family_of.keys()
    is_on_hami = any(pod.node_name in nodes.hami_nodes[nodes.family_of[name]] for name in counts)
    if not (pod.has_failed_allocation and is_on_hami) or NODE in pod.annotations:
        return ""
    return (
        " It was bound without a device allocation, which HAMi's device plugin needs. Check the "
        "webhook with `springtide doctor`, then recreate the pod without spec.nodeName, so that it "
        f"gets schedulerName: {selector.hami_scheduler}."
    )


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
