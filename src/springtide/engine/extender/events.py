"""Pod events. Filter and bind messages match HAMi's, because other tools parse them."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from springtide.model.event import RecordEvent
from springtide.model.pod import Pod
from springtide.model.rejection import parse_reasons

FILTERING_FAILED: Final = "FilteringFailed"
FILTERING_SUCCEED: Final = "FilteringSucceed"
BINDING_FAILED: Final = "BindingFailed"
BINDING_SUCCEED: Final = "BindingSucceed"

NAMES_MAX: Final = 16
"""Maximum node names per event, to stay within the 1 KiB message limit."""


def no_node_fits(pod: Pod, rejections: Mapping[str, str], *, total: int) -> tuple[RecordEvent, ...]:
    """Return one event per rejection reason, followed by a summary."""
    by_reason: dict[str, list[str]] = {}
    reasons = {text: tuple(parse_reasons(text)) for text in set(rejections.values())}
    for name, text in rejections.items():
        for reason in reasons[text]:
            by_reason.setdefault(reason, []).append(name)
    messages = [
        f"{len(names)} nodes {reason}({_format_names(sorted(names))})"
        for reason, names in sorted(by_reason.items())
    ]
    messages.append(f"no available node, {total} nodes do not meet")
    return tuple(filtering_failed(pod, text) for text in messages)


def filtering_failed(pod: Pod, message: str) -> RecordEvent:
    return _event(pod, FILTERING_FAILED, message, is_warning=True)


def filtering_succeeded(
    pod: Pod, node: str, scores: Sequence[tuple[str, float]], *, total: int, fits: int
) -> RecordEvent:
    """Return the success event; `scores` has all feasible nodes, ascending, or the best."""
    best = ",".join(f"{name}:{score:.2f}" for name, score in scores)
    listed = best if len(scores) == fits else f"...,{best}"
    text = f"find fit node({node}), {total - fits} nodes not fit, {fits} nodes fit({listed})"
    return _event(pod, FILTERING_SUCCEED, text)


def binding_succeeded(pod: Pod, node: str) -> RecordEvent:
    return _event(pod, BINDING_SUCCEED, f"Successfully binding node [{node}] to {pod.key}")


def binding_failed(pod: Pod, message: str) -> RecordEvent:
    return _event(pod, BINDING_FAILED, message, is_warning=True)


def bound_without_allocation(pod: Pod) -> RecordEvent:
    """Return the warning for a device pod that reached a managed node without this extender."""
    return binding_failed(
        pod,
        f"the pod was bound to node {pod.node_name} without a device allocation, so the device "
        "plugin will reject it or give it another pod's devices; remove spec.nodeName and use "
        "the extender's scheduler",
    )


def nominated(pod: Pod, node: str, victims: int) -> RecordEvent:
    """Return the event for a pod that waits for devices to be released."""
    return _event(
        pod, "Preempting", f"Waiting for devices on node {node}; pods to evict: {victims}"
    )


def preempted(victim: Pod, preemptor: Pod) -> RecordEvent:
    """Return the event for a victim. It gives only the UID of a pod that may be another tenant's."""
    return _event(
        victim, "Preempted", f"Preempted by pod {preemptor.uid} on node {victim.node_name}"
    )


def eviction_failed(pod: Pod, victim: Pod, error: str) -> RecordEvent:
    """Return the event for a preemptor whose victim could not be evicted."""
    message = f"Could not free devices on node {victim.node_name}: {error}"
    return _event(pod, "PreemptionFailed", message, is_warning=True)


def _event(pod: Pod, reason: str, message: str, *, is_warning: bool = False) -> RecordEvent:
    return RecordEvent(
        uid=pod.uid,
        namespace=pod.namespace,
        name=pod.name,
        reason=reason,
        message=message,
        is_warning=is_warning,
    )


def _format_names(names: Iterable[str]) -> str:
    items = list(names)
    return ",".join(items if len(items) <= NAMES_MAX else [*items[:NAMES_MAX], "..."])
