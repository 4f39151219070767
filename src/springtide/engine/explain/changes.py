"""Suggested changes, in the order in which an operator would try them.

What keeps the pod's intent comes first: a setting that shares the present devices; a new node, which
an autoscaler adds by itself; what an operator can do; and what the owner evidently meant. Then come
changes to the pod, of which leaving its pool is the last, as another may have other devices. The
end of pods that preemption would not evict is the last resort. Within a tier, the smaller change is
first.
"""

from enum import IntEnum, StrEnum, auto
from typing import Final

import msgspec

from springtide.model.pod import Pod


class ChangeKind(StrEnum):
    """The kind of a suggested change. The values are stable."""

    LIFT_GATES = "LiftGates"
    ADD_TOLERATION = "AddToleration"
    DROP_NODE_SELECTOR = "DropNodeSelector"
    DROP_AFFINITY = "DropAffinity"
    DROP_ANNOTATION = "DropAnnotation"
    DROP_HOST_PORT = "DropHostPort"
    RESTORE_NODE = "RestoreNode"
    ASK_LESS = "AskLess"
    RAISE_QUOTA = "RaiseQuota"
    FREE_PODS = "FreePods"
    ADD_NODE = "AddNode"
    RAISE_MAX_SIZE = "RaiseMaxSize"
    RELEASE_DEVICES = "ReleaseDevices"
    SWITCH_RESOURCE = "SwitchResource"
    MOVE_PODS = "MovePods"
    SHARE_DEVICES = "ShareDevices"


class ObstacleKind(StrEnum):
    """What keeps a pod off some nodes, from the nearest to the farthest. The values are stable."""

    CONFLICT = "Conflict"
    IN_USE = "InUse"
    CONSTRAINT = "Constraint"
    DEVICE_FAULT = "DeviceFault"
    UNAVAILABLE = "Unavailable"
    TAINT = "Taint"
    WRONG_DEVICES = "WrongDevices"
    TOO_SMALL = "TooSmall"
    NOT_OFFERED = "NotOffered"
    SELECTOR = "Selector"
    INVALID = "Invalid"
    NO_NODES = "NoNodes"


HALF: Final = 0.5


class _Tier(IntEnum):
    SHARE = auto()
    ADD_NODE = auto()
    RESTORE = auto()
    INTENDED = auto()
    QUOTA = auto()
    MOVE = auto()
    MAX_SIZE = auto()
    PREEMPT = auto()
    RELAX = auto()
    REDUCE = auto()
    REWORK = auto()
    COMPOUND = auto()
    LEAVE = auto()
    STOP = auto()


_TIERS: Final = {
    ChangeKind.SHARE_DEVICES: _Tier.SHARE,
    ChangeKind.ADD_NODE: _Tier.ADD_NODE,
    ChangeKind.LIFT_GATES: _Tier.INTENDED,
    ChangeKind.RESTORE_NODE: _Tier.RESTORE,
    ChangeKind.RAISE_QUOTA: _Tier.QUOTA,
    ChangeKind.MOVE_PODS: _Tier.MOVE,
    ChangeKind.RAISE_MAX_SIZE: _Tier.MAX_SIZE,
    ChangeKind.FREE_PODS: _Tier.PREEMPT,
    ChangeKind.ADD_TOLERATION: _Tier.RELAX,
    ChangeKind.DROP_NODE_SELECTOR: _Tier.LEAVE,
    ChangeKind.DROP_AFFINITY: _Tier.RELAX,
    ChangeKind.DROP_ANNOTATION: _Tier.RELAX,
    ChangeKind.DROP_HOST_PORT: _Tier.RELAX,
    ChangeKind.ASK_LESS: _Tier.REDUCE,
    ChangeKind.SWITCH_RESOURCE: _Tier.REWORK,
    ChangeKind.RELEASE_DEVICES: _Tier.STOP,
}


class PodMove(msgspec.Struct, frozen=True, kw_only=True):
    """The eviction of a pod from the node `source`; its replacement fits `destination`."""

    pod: Pod
    source: str
    destination: str


class SuggestedChange(msgspec.Struct, frozen=True, kw_only=True):
    """One suggestion; `text` is an imperative phrase.

    `subject` (a resource, taint, label, annotation, node or group) changes from `before` to
    `after`, where it has a value. The pod then fits `node`. `pods` are the pods to remove, or to
    move as in `moves`. `pod` is the modified pod, if it changes. `size` ranks changes within a tier.
    A change to the pod `is_intended` if its owner evidently meant it. One that `leaves_pool`
    drops a part of the pod's choice of nodes. One that `is_compound` removes two obstacles at once.
    `command` makes the change.
    """

    kind: ChangeKind
    text: str
    subject: str
    before: str = ""
    after: str = ""
    node: str
    pods: tuple[Pod, ...] = ()
    moves: tuple[PodMove, ...] = ()
    pod: Pod | None = None
    size: float = 1.0
    is_intended: bool = False
    leaves_pool: bool = False
    is_compound: bool = False
    command: tuple[str, ...] = ()


def smallest_first(changes: list[SuggestedChange]) -> tuple[SuggestedChange, ...]:
    """Sort changes by tier and size, keeping the order of ties."""
    return tuple(sorted(changes, key=lambda change: (_tier(change), change.size)))


def _tier(change: SuggestedChange) -> _Tier:
    if change.leaves_pool:
        return _Tier.LEAVE
    if change.is_compound:
        return _Tier.COMPOUND
    if change.is_intended and change.kind is not ChangeKind.RESTORE_NODE:
        return _Tier.INTENDED
    if change.kind is ChangeKind.ASK_LESS and change.size > HALF:
        return _Tier.REWORK
    return _TIERS[change.kind]
