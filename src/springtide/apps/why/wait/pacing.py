"""Decides when to evaluate again, so that a wait costs a few percent of a core on any cluster."""

from math import inf
from typing import Final

from msgspec import MsgspecError, Raw, Struct, json
from msgspec.structs import replace

from springtide.base.annotations import HEARTBEATS
from springtide.base.errors import SpringtideError
from springtide.model.node import Node
from springtide.wire.k8s.decode_cache import DecodeCache
from springtide.wire.k8s.decoders import decode_node, decode_pod

URGENT_RATIO: Final = 2
RATIO: Final = 30
"""A pause is this many times the CPU time of the last evaluation, unless the job itself has changed."""
OWN_RATIO: Final = 50
"""For the job's namespace, whose other pods seldom matter. That leaves more time for the cluster."""
LONG_PAUSE_S: Final = 40.0
RATIO_MIN: Final = 20
"""A long pause is cut short, down to this ratio, so that a new cause shows within a minute."""
PAUSE_S_MIN: Final = 1.0
RECHECK_S: Final = 300.0
"""Events expire and an autoscaler's status goes stale without any change."""
_ABSENT: Final = Raw(b"null")


class _Metadata(Struct, gc=False, rename="camel"):
    labels: Raw = _ABSENT
    annotations: dict[str, Raw] | None = None
    deletion_timestamp: Raw = _ABSENT


class _Outline(Struct, gc=False):
    """The parts of a node that can change its record, mostly unparsed."""

    metadata: _Metadata
    spec: Raw = _ABSENT
    status: Raw = _ABSENT


_OUTLINE: Final = json.Decoder(_Outline)


class Pacer:
    """The schedule of one kind of evaluation, in seconds of a monotonic clock."""

    def __init__(self, ratio: int = RATIO) -> None:
        self._ratio = ratio
        self.has_changed = self.is_urgent = True
        self._ended_s, self._cost_s = -inf, 0.0

    def is_due(self, now_s: float) -> bool:
        paused_s = now_s - self._ended_s
        if self.is_urgent:
            return paused_s >= URGENT_RATIO * self._cost_s
        pause_s = PAUSE_S_MIN if self.has_changed else RECHECK_S
        by_cost_s = min(self._ratio * self._cost_s, LONG_PAUSE_S)
        return paused_s >= max(pause_s, by_cost_s, RATIO_MIN * self._cost_s)

    def record(self, ended_s: float, cpu_s: float) -> None:
        """Note an evaluation. Its wall time would stretch the pause on a busy machine."""
        self.has_changed = self.is_urgent = False
        self._ended_s, self._cost_s = ended_s, cpu_s


def can_matter(kind: str, before: bytes | None, after: bytes | None) -> bool:
    """Return whether the change of another object than the job's own can change its verdict."""
    if before is None or after is None or kind not in {"Node", "Pod"}:
        return True
    try:
        # Most changes of a quiet cluster are HAMi's handshakes, and need not be decoded.
        if kind == "Node" and _outline(before) == _outline(after):
            return False
        essence, cache = _node_essence if kind == "Node" else _pod_essence, DecodeCache()
        return essence(before, cache) != essence(after, cache)
    except SpringtideError, MsgspecError:
        return True


def _outline(data: bytes) -> _Outline:
    outline = _OUTLINE.decode(data)
    pairs = (outline.metadata.annotations or {}).items()
    outline.metadata.annotations = {k: v for k, v in pairs if not k.startswith(HEARTBEATS)}
    return outline


def _node_essence(data: bytes, cache: DecodeCache) -> object:
    return without_heartbeats(decode_node(data, cache))


def without_heartbeats(node: Node) -> Node:
    kept = {key: value for key, value in node.annotations.items() if not key.startswith(HEARTBEATS)}
    return replace(node, annotations=kept)


def _pod_essence(data: bytes, cache: DecodeCache) -> object:
    """Return what decides the room that a pod takes, and whom it attracts or repels."""
    pod = decode_pod(data, cache)
    place = pod.node_name, pod.nominated_node, pod.is_finished, pod.is_terminating
    return pod.spec, pod.labels, pod.annotations, pod.resize, place
