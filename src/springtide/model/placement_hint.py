"""The autoscaler's planned placement of a pending pod, which an annotation carries to the extender."""

from typing import Final

import msgspec

from springtide.model.pod import Pod

HINT_ANNOTATION: Final = "springtide.io/placement-hint"
AWAITING_PLANNED_NODE: Final = "AwaitingPlannedNode"
HOLD_S_MAX: Final = 3600


class PlacementHint(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Pods with the same `slot` share a new node of `group`; `node` is its name once it is ready.

    `devices` are positions in the node's inventory, and `expires` is in Unix seconds.
    """

    group: str
    slot: str
    node: str = ""
    devices: tuple[int, ...] = ()
    expires: int

    def encode(self) -> str:
        return msgspec.json.encode(self).decode()


def active_hint(pod: Pod, now_s: float) -> PlacementHint | None:
    """Return the pod's hint, unless it is malformed, has expired, or would last too long."""
    text = pod.annotations.get(HINT_ANNOTATION)
    if not text:
        return None
    try:
        hint = msgspec.json.decode(text, type=PlacementHint)
    except msgspec.DecodeError, RecursionError:
        return None
    return hint if now_s < hint.expires <= now_s + HOLD_S_MAX else None
