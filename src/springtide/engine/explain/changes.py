"""Suggested changes, ranked from least to most disruptive.

The tiers are: relax a placement constraint, reduce a request, raise a quota, move pods, preempt
pods, add a node, raise a group's maximum size, cut a request by more than half or switch to another
resource, and stop pods that preemption would not evict. Within a tier, the smaller change is first.
"""

from enum import StrEnum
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


_TIER_RELAX: Final = 0
_TIER_REDUCE: Final = 1
_TIER_QUOTA: Final = 2
_TIER_MOVE: Final = 3
_TIER_PREEMPT: Final = 4
_TIER_ADD_NODE: Final = 5
_TIER_MAX_SIZE: Final = 6
_TIER_REWORK: Final = 7
_TIER_STOP: Final = 8
HALF: Final = 0.5
_TIERS: Final = {
    ChangeKind.LIFT_GATES: _TIER_RELAX,
    ChangeKind.ADD_TOLERATION: _TIER_RELAX,
    ChangeKind.DROP_NODE_SELECTOR: _TIER_RELAX,
    ChangeKind.DROP_AFFINITY: _TIER_RELAX,
    ChangeKind.DROP_ANNOTATION: _TIER_RELAX,
    ChangeKind.DROP_HOST_PORT: _TIER_RELAX,
    ChangeKind.RESTORE_NODE: _TIER_RELAX,
    ChangeKind.ASK_LESS: _TIER_REDUCE,
    ChangeKind.RAISE_QUOTA: _TIER_QUOTA,
    ChangeKind.MOVE_PODS: _TIER_MOVE,
    ChangeKind.FREE_PODS: _TIER_PREEMPT,
    ChangeKind.ADD_NODE: _TIER_ADD_NODE,
    ChangeKind.RAISE_MAX_SIZE: _TIER_MAX_SIZE,
    ChangeKind.SWITCH_RESOURCE: _TIER_REWORK,
    ChangeKind.RELEASE_DEVICES: _TIER_STOP,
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


def smallest_first(changes: list[SuggestedChange]) -> tuple[SuggestedChange, ...]:
    """Sort changes by tier and size, keeping the order of ties."""
    return tuple(sorted(changes, key=lambda change: (_tier(change), change.size)))


def _tier(change: SuggestedChange) -> int:
    if change.kind is ChangeKind.ASK_LESS and change.size > HALF:
        return _TIER_REWORK
    return _TIERS[change.kind]
