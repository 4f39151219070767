"""Selects the pods to replay and their order.

Nodes are sorted by name and pods by creation time, so input order does not affect the result.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Set
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.formatting import pluralize
from springtide.model.pod import Pod
from springtide.wire.documents import DecodedInput
from springtide.wire.hami import keys

# These annotations make an unbound pod count as assigned to a node.
_BINDING_ANNOTATIONS: Final = frozenset({keys.NODE, keys.BIND_PHASE})

SkipReason = tuple[str, str]
"""Why pods are not replayed, in singular and plural."""

FINISHED: Final = ("is finished", "are finished")
NODE_BOUND: Final = ("is a DaemonSet or static pod", "are DaemonSet or static pods")
HAS_CLAIMS: Final = ("claims devices (resourceClaims)", "claim devices (resourceClaims)")
NO_DEVICES: Final = ("requests no devices", "request no devices")
# Empty, because the input summary already reports pods on unknown nodes.
UNKNOWN_NODE: Final = ("", "")

_OUTCOMES: Final = (
    ("stays on its node", "stay on their nodes"),
    ("is skipped", "are skipped"),
)


class ReplayScenario(msgspec.Struct, frozen=True, kw_only=True):
    """An input as `recorded`, and `cleared`, with the pods to replay made pending.

    `is_recorded` means that some replayed pod had a node. `notes` describe skipped pods.
    """

    recorded: DecodedInput
    cleared: DecodedInput
    is_recorded: bool
    notes: tuple[str, ...]


def build_scenario(
    decoded: DecodedInput, *, managed: Set[str], is_devices_only: bool
) -> ReplayScenario:
    """Prepare an input for replay.

    With `is_devices_only`, only pods that request a `managed` resource are replayed.
    """
    required = managed if is_devices_only else None
    node_names = {node.name for node in decoded.nodes}
    stored = [
        (pod, _skip_reason(pod, node_names, required)) for pod in sort_by_creation(decoded.pods)
    ]
    planned = [
        (pod, _no_devices_reason(pod, required)) for pod in sort_by_creation(decoded.manifests)
    ]
    retained = [(pod, reason) for pod, reason in stored if reason is None or _occupies_node(pod)]
    base = replace(
        decoded,
        nodes=tuple(sorted(decoded.nodes, key=lambda node: node.name)),
        manifests=tuple(pod for pod, reason in planned if reason is None or _occupies_node(pod)),
        # A replay adds no nodes.
        groups=(),
        profiles=(),
        daemon_sets=(),
    )
    return ReplayScenario(
        recorded=replace(base, pods=tuple(replace(pod, nominated_node="") for pod, _ in retained)),
        cleared=replace(
            base, pods=tuple(_unbound(pod) if reason is None else pod for pod, reason in retained)
        ),
        is_recorded=any(reason is None and pod.node_name for pod, reason in retained),
        notes=tuple(_skip_notes([*stored, *planned])),
    )


def sort_by_creation(pods: Iterable[Pod]) -> list[Pod]:
    """Sort by creation time, then name; pods without a timestamp come last."""
    return sorted(pods, key=lambda pod: (not pod.created, pod.created, pod.key))


def _skip_reason(pod: Pod, node_names: Set[str], managed: Set[str] | None) -> SkipReason | None:
    """Return why a pod is not replayed, or None. If set, it must request from `managed`."""
    if pod.is_finished:
        return FINISHED
    if pod.node_name and pod.node_name not in node_names:
        return UNKNOWN_NODE
    if pod.is_mirror or (pod.is_daemon and pod.node_name):
        return NODE_BOUND
    # The allocation is stored in the claim, which is reserved for this pod.
    if pod.node_name and pod.spec.device_claims:
        return HAS_CLAIMS
    return _no_devices_reason(pod, managed)


def _no_devices_reason(pod: Pod, managed: Set[str] | None) -> SkipReason | None:
    if managed is None:
        return None
    containers = (*pod.spec.init_containers, *pod.spec.containers)
    names = (
        name for container in containers for name, _ in (*container.limits, *container.requests)
    )
    return NO_DEVICES if managed.isdisjoint(names) else None


def _occupies_node(pod: Pod) -> bool:
    return bool(pod.node_name) and not pod.is_finished


def _unbound(pod: Pod) -> Pod:
    """Reset a pod to its state at creation. An unbound terminating pod stays terminating."""
    return replace(
        pod,
        node_name="",
        nominated_node="",
        phase="Pending",
        resize=None,
        is_terminating=pod.is_terminating and not pod.node_name,
        annotations={
            name: value
            for name, value in pod.annotations.items()
            if name not in _BINDING_ANNOTATIONS
        },
    )


def _skip_notes(reasons: Iterable[tuple[Pod, SkipReason | None]]) -> Iterator[str]:
    """Yield a note per skip reason."""
    counts = Counter(
        (not _occupies_node(pod), reason)
        for pod, reason in reasons
        if reason not in {None, UNKNOWN_NODE}
    )
    for (is_absent, reason), count in sorted(counts.items()):
        assert reason is not None
        outcome = _OUTCOMES[is_absent]
        yield f"{pluralize(count, 'pod')} {reason[count > 1]} and {outcome[count > 1]}."
