"""Finds the time at which an input shows the cluster."""

from collections.abc import Iterator
from itertools import chain
from operator import attrgetter
from typing import Final

from springtide.base.timestamps import parse_timestamp
from springtide.wire.documents import DecodedInput

_WORKLOAD_CREATED: Final = attrgetter("workload.metadata.creation_timestamp")
_KUBELET: Final = "kubelet"
_WITNESSES_MIN: Final = 2


def present_s(decoded: DecodedInput) -> float:
    """Return when the cluster was read. For a dump, that is the latest time that it confirms.

    A time that a kubelet wrote may be later.
    """
    return decoded.read_at_s or max(_control_plane_s(decoded), _kubelets_s(decoded))


def is_dated(decoded: DecodedInput) -> bool:
    """Return whether the present is known. If not, the newest object sets it, and seems new."""
    return bool(decoded.read_at_s or decoded.heartbeats)


def _control_plane_s(decoded: DecodedInput) -> float:
    """Return the latest time that the API server or a controller wrote."""
    workloads = decoded.kueue.workloads if decoded.kueue else ()
    created = (
        *map(attrgetter("created"), chain(decoded.nodes, decoded.pods)),
        *filter(None, map(_WORKLOAD_CREATED, decoded.workloads.values())),
        *chain.from_iterable(map(attrgetter("queued", "admitted_at", "evicted_at"), workloads)),
    )
    events = chain.from_iterable(decoded.events.values())
    seen = (event.seen_s for event in events if event.component != _KUBELET)
    claimed = (claim.created_s for claim in decoded.node_claims)
    return max(0.0, parse_timestamp(max(created, default="")), *seen, *claimed)


def _kubelets_s(decoded: DecodedInput) -> float:
    """Return the latest time that two nodes have reached, because one clock may be ahead."""
    events = list(_kubelet_events(decoded))
    # A node that has stopped reporting would hold the present back.
    lost = {node.name for node in decoded.nodes if node.conditions.get("Ready") == "Unknown"}
    times = {name: beat_s for name, beat_s in decoded.heartbeats.items() if name not in lost}
    if len(times) < _WITNESSES_MIN:
        # Only a heartbeat is renewed while nothing happens, so only it can contradict a time.
        return max((*decoded.heartbeats.values(), *(seen_s for _, seen_s in events)), default=0.0)
    nodes = {pod.key: pod.node_name for pod in decoded.pods} if events else {}
    for label, seen_s in events:
        kind, _, name = label.partition("/")
        node = name if kind == "Node" else nodes.get(name, "")
        if node in times:
            times[node] = max(times[node], seen_s)
    return sorted(times.values())[-_WITNESSES_MIN]


def _kubelet_events(decoded: DecodedInput) -> Iterator[tuple[str, float]]:
    """Yield the object and time of each event that a kubelet wrote."""
    for label, events in decoded.events.items():
        yield from ((label, event.seen_s) for event in events if event.component == _KUBELET)
