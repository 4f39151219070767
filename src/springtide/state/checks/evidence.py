"""Finds what the cluster reports against a prediction. The cluster is believed first."""

from collections.abc import Iterable, Iterator, Sequence
from functools import cache, partial
from typing import Final

from msgspec.structs import replace

from springtide.base.annotations import BOOKING_LABEL, NODE_LOCK
from springtide.base.patterns import lazy_pattern
from springtide.base.timestamps import parse_timestamp
from springtide.engine.placement.classes import PodClass
from springtide.model.event import InputEvent
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.step import Step
from springtide.state.checks.events import FAILED_SCALE_UP, NO_SCALE_UP, PodEvents
from springtide.state.checks.scheduler_activity import SchedulerActivity, is_untried
from springtide.state.cluster_state import ClusterState
from springtide.state.pod_owners import PodOwners
from springtide.state.snapshot import ClusterSnapshot
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.custom_objects import conditions_of
from springtide.wire.k8s.workloads import WorkloadEntry

EVENTS_MAX: Final = 2
Events = Sequence[tuple[str, InputEvent]]
_BEFORE_BINDING: Final = frozenset(
    {"FailedScheduling", "Nominated", "TriggeredScaleUp", FAILED_SCALE_UP, NO_SCALE_UP}
)
_PREPARING: Final = frozenset({"ContainerCreating", "PodInitializing"})
"""The reasons of a waiting container that say nothing about the cause."""
SCHEDULER_ERROR: Final = "SchedulerError"
_GATED: Final = "SchedulingGated"
_NODE_COUNT: Final = lazy_pattern(r"0/([0-9]{1,9}) nodes are available")
_KUBELET_REJECTION: Final = lazy_pattern(
    r"OutOf.*|.*(Admission|Affinity|Alignment)Error|NodeAffinity"
)


def quote(reason: str, message: str) -> str:
    """Return a status as `Reason: "message"`."""
    return ": ".join(filter(None, (reason, message and f'"{message.strip()}"')))


def is_rejected_by_kubelet(pod: Pod) -> bool:
    status = pod.status_reason
    return (
        pod.phase == "Failed"
        and status is not None
        and (
            status.message.startswith("Pod was rejected")
            or _KUBELET_REJECTION.fullmatch(status.reason) is not None
        )
    )


def describe_reservation(pod: Pod, node: Node | None) -> str:
    """Return what an unbound pod with reserved devices waits for, as sentences; '' if unknown."""
    sentences = []
    since, _, owner = node.annotations.get(NODE_LOCK, "").partition(",") if node else ("", "", "")
    if since and (holder := owner.replace(",", "/")) != pod.key:
        sentences.append(
            f"The node has been locked{f' by {holder}' if holder else ''} since {since}, until the "
            "device plugin has allocated that pod's devices."
        )
    if pod.scheduled_reason:
        sentences.append(f"Last attempt: {quote(pod.scheduled_reason, pod.scheduled_message)}.")
    return " ".join(sentences)


def stalled_binds(decoded: DecodedInput, state: ClusterState) -> Iterator[tuple[Pod, str]]:
    """Yield the unbound pods that hold devices on a node and have failed to bind there."""
    ledger = state.snapshot.ledger
    for pod in decoded.pods:
        if pod.node_name or not pod.scheduled_reason or pod.nominated_node:
            continue
        if (holding := ledger.holdings.get(pod.uid)) is not None:
            node = ledger.nodes[holding.row]
            cause = describe_reservation(pod, node)
            yield pod, f"it has devices reserved on {node.name}, but is not bound. {cause}"


def contradictions(
    decoded: DecodedInput, state: ClusterState, pods: Iterable[Pod]
) -> Iterator[tuple[Pod, str]]:
    """Yield what speaks against these pending pods starting, wherever they would be placed."""
    owners, schedulers = PodOwners(decoded), SchedulerActivity(decoded, state)
    events = PodEvents(decoded)
    by_owner = dict(_rejected_siblings(decoded.pods))
    for pod in pods:
        if pod.owner is not None and pod.owner.uid in by_owner:
            yield pod, by_owner[pod.owner.uid]
        name = pod.spec.scheduler_name
        is_absent = (
            is_untried(pod) and not owners.is_manifest(pod) and not schedulers.has_trace(name)
        )
        # Later on, this is no longer a doubt but an overdue step.
        if is_absent and events.now_s - parse_timestamp(pod.created) < Step.SCHEDULE.normal_s:
            yield pod, f'its scheduler "{name}" has never reported on it, and may not be running.'


def with_quoted_denials(decoded: DecodedInput, snapshot: ClusterSnapshot) -> ClusterSnapshot:
    """Add to each denial what the pod's workload reports, which confirms it."""
    owners, events = PodOwners(decoded), PodEvents(decoded)
    denied = []
    for pod, reason in snapshot.denied:
        entry = owners.workload(pod)
        failure = workload_failure(entry, owners, events) if entry else ""
        denied.append((pod, f"{reason}. {failure}" if failure else reason))
    return replace(snapshot, denied=tuple(denied))


def obstacles_to_fit(
    decoded: DecodedInput, state: ClusterState, fitting: Iterable[Pod]
) -> Iterator[tuple[Pod, str]]:
    """Yield those pods that fit an existing node, but lack a label there or have been rejected."""
    is_in_error = cache(partial(is_rejected_in_error, state))
    for pod in fitting:
        if label := decoded.owed_labels.get(pod.key):
            yield pod, f"the autoscaler has yet to put {BOOKING_LABEL}={label} on a node for it."
            continue
        # Schedulers always give a message. Without one, the condition only says "pending".
        if not pod.scheduled_message or pod.nominated_node:
            continue
        pod_class = state.classifier.classify(pod)
        if is_in_error(pod_class, pod.scheduled_reason, pod.scheduled_message, pod.scheduled_since):
            yield (
                pod,
                (
                    "it seems to fit an existing node, but its scheduler reports "
                    f"{quote(pod.scheduled_reason, pod.scheduled_message)}. The scheduler applies a "
                    "rule or sees objects that this input lacks, or is about to retry."
                ),
            )


def is_rejected_in_error(
    state: ClusterState, pod_class: PodClass, reason: str, message: str, since: str
) -> bool:
    """Return whether a scheduler has given this rejection for nodes of which one has room."""
    ledger = state.snapshot.ledger
    nodes = [ledger.nodes[row] for row in state.tables.candidates(pod_class).tolist()]
    return (
        bool(nodes) and reason != _GATED and not _is_outdated(message, since, nodes, ledger.count)
    )


def _is_outdated(message: str, since: str, fitting: Iterable[Node], node_count: int) -> bool:
    """Return whether the input shows a change that the scheduler had not seen.

    The condition keeps the time of the first rejection through all retries, so a younger node
    proves nothing if the message already counts it, unless it was still tainted as not ready.
    """
    counted = _NODE_COUNT.search(message)
    if counted and int(counted[1]) < node_count:
        return True
    return (
        bool(since)
        and (not counted or "taint" in message)
        and any(max(node.created, node.ready_since) > since for node in fitting)
    )


def workload_failure(
    workload: WorkloadEntry, owners: PodOwners, events: PodEvents, since_s: float = 0
) -> str:
    """Return the error of a workload that lacks pods, or of a child, as a clause; or ''."""
    for member in owners.family(workload):
        for item in conditions_of(member.workload):
            if item.type.endswith("Failure") and item.status == "True":
                return f"{member.key.label} reports {quote(item.reason, item.message)}"
    for label, event in events.of_workload(workload):
        if event.is_warning and event.seen_s >= since_s:
            return f"{label} reports {quote(event.reason, event.message)}"
    return ""


def quote_events(events: Events) -> str:
    quotes = []
    for label, event in events[:EVENTS_MAX]:
        subject = "" if label.startswith("Pod/") else f" on {label}"
        quotes.append(quote(event.reason + subject, event.message))
    return ", and ".join(quotes)


def kubelet_events(events: Events) -> Events:
    """Return the warnings on a bound pod, or else its latest step."""
    events = [item for item in events if item[1].reason not in _BEFORE_BINDING]
    return [item for item in events if item[1].is_warning] or events[:1]


def kubelet_word(pod: Pod, events: Events) -> str:
    """Return why a bound pod does not run, or '' if the kubelet gives no reason."""
    events, status = kubelet_events(events), pod.status_reason
    if events and (status is None or status.reason in _PREPARING):
        return quote_events(events)
    if status is None:
        return ""
    container = f"container {status.container} is waiting: " if status.container else ""
    return f"{container}{quote(status.reason, status.message)}"


def has_only_begun(pod: Pod, events: Events) -> bool:
    """Return whether the kubelet reports nothing wrong with a pod that it has not started."""
    is_preparing = pod.status_reason is None or pod.status_reason.reason in _PREPARING
    return is_preparing and not any(event.is_warning for _, event in kubelet_events(events))


def _rejected_siblings(pods: Iterable[Pod]) -> Iterator[tuple[str, str]]:
    """Yield the UID of each controller whose newest bound pod was rejected by a kubelet."""
    pods = tuple(pods)
    owners = {pod.owner for pod in pods if pod.status_reason and is_rejected_by_kubelet(pod)}
    if not owners:
        return
    bound = (pod for pod in pods if pod.node_name and pod.owner in owners)
    newest = {
        pod.owner: pod for pod in sorted(bound, key=lambda pod: (pod.created, not pod.is_finished))
    }
    for owner, pod in newest.items():
        if owner is not None and pod.status_reason and is_rejected_by_kubelet(pod):
            status = quote(pod.status_reason.reason, pod.status_reason.message)
            yield (
                owner.uid,
                (
                    f"the kubelet of {pod.node_name} rejected {pod.key} of the same workload with "
                    f"{status}. The scheduler does not check this, so it may happen again."
                ),
            )
