"""Finds what the cluster reports against a prediction. The cluster is believed first."""

from collections.abc import Iterable, Iterator
from typing import Final

from msgspec.structs import replace

from springtide.base.annotations import NODE_LOCK
from springtide.base.patterns import lazy_pattern
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.state.checks.events import PodEvents
from springtide.state.checks.scheduler_activity import SchedulerActivity
from springtide.state.cluster_state import ClusterState
from springtide.state.pod_owners import PodOwners
from springtide.state.snapshot import ClusterSnapshot
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s import schema
from springtide.wire.k8s.custom_objects import conditions_of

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
    failures: dict[object, str] = {}
    for pod in pods:
        if pod.owner is not None and pod.owner.uid in by_owner:
            yield pod, by_owner[pod.owner.uid]
        if failed := events.latest(pod, "ProvisioningFailed"):
            claim, event = failed
            yield (
                pod,
                f"its volume is not created: {claim} reports {quote(event.reason, event.message)}.",
            )
        if not owners.is_manifest(pod):
            if schedulers.is_ignored(pod):
                name = pod.spec.scheduler_name
                yield (
                    pod,
                    f'its scheduler "{name}" has never reported on it, and may not be running.',
                )
        elif pod.owner is not None:
            if pod.owner not in failures:
                failures[pod.owner] = creation_failure(pod, owners, events) or _stalled_workload(
                    pod, owners, schedulers
                )
            if failures[pod.owner]:
                yield pod, failures[pod.owner]


def with_quoted_denials(decoded: DecodedInput, snapshot: ClusterSnapshot) -> ClusterSnapshot:
    """Add to each denial what the pod's workload reports, which confirms it."""
    owners, events = PodOwners(decoded), PodEvents(decoded)
    denied = tuple(
        (pod, f"{reason}. {failure.removesuffix('.')}" if failure else reason)
        for pod, reason in snapshot.denied
        for failure in (creation_failure(pod, owners, events),)
    )
    return replace(snapshot, denied=denied)


def scheduler_rejections(state: ClusterState, fitting: Iterable[Pod]) -> Iterator[tuple[Pod, str]]:
    """Yield those pods that fit an existing node although their scheduler has rejected them."""
    ledger = state.snapshot.ledger
    verdicts: dict[object, bool] = {}
    for pod in fitting:
        # Schedulers always give a message. Without one, the condition only says "pending".
        if not pod.scheduled_message or pod.scheduled_reason == _GATED or pod.nominated_node:
            continue
        pod_class = state.classifier.classify(pod)
        key = pod_class, pod.scheduled_message, pod.scheduled_since
        if key not in verdicts:
            nodes = [ledger.nodes[row] for row in state.tables.candidates(pod_class).tolist()]
            verdicts[key] = bool(nodes) and not _is_outdated(pod, nodes, ledger.count)
        if verdicts[key]:
            yield (
                pod,
                (
                    "it seems to fit an existing node, but its scheduler reports "
                    f"{quote(pod.scheduled_reason, pod.scheduled_message)}. The scheduler applies a "
                    "rule or sees objects that this input lacks, or is about to retry."
                ),
            )


def _is_outdated(pod: Pod, fitting: Iterable[Node], node_count: int) -> bool:
    """Return whether the input shows a change that the scheduler had not seen.

    The condition keeps the time of the first rejection through all retries, so a younger node
    proves nothing if the message already counts it, unless it was still tainted as not ready.
    """
    counted = _NODE_COUNT.search(pod.scheduled_message)
    if counted and int(counted[1]) < node_count:
        return True
    since = pod.scheduled_since
    return (
        bool(since)
        and (not counted or "taint" in pod.scheduled_message)
        and any(max(node.created, node.ready_since) > since for node in fitting)
    )


def creation_failure(pod: Pod, owners: PodOwners, events: PodEvents) -> str:
    workload = owners.workload(pod)
    for condition in conditions_of(workload.workload) if workload else ():
        if workload and (condition.type, condition.status) == ("ReplicaFailure", "True"):
            status = quote(condition.reason, condition.message)
            return f"{workload.key.label} cannot create its pods; it reports {status}."
    if failed := events.latest(pod, "FailedCreate"):
        label, event = failed
        return f"{label} cannot create its pods; it reports {quote(event.reason, event.message)}."
    return ""


def _stalled_workload(pod: Pod, owners: PodOwners, schedulers: SchedulerActivity) -> str:
    """Describe a stored Job or StatefulSet without any pod. These kinds have no condition for it."""
    workload = owners.workload(pod)
    if (
        workload is None
        or workload.is_manifest
        or not workload.workload.metadata.creation_timestamp
    ):
        return ""
    match workload.workload:
        case schema.Job(spec=spec, status=status):
            is_due = not (spec.suspend or status.active or status.succeeded or status.failed)
        case other:
            is_due = isinstance(other, schema.StatefulSet)
    if not is_due or not schedulers.has_conditions or owners.has_pods(workload):
        return ""
    kind, namespace, name = workload.key[1:]
    return (
        f"{workload.key.label} has created no pod, so something may reject them. "
        f"`kubectl describe {kind.lower()} {name} -n {namespace}` shows its events."
    )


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
