"""Checks a replica change against the floor and explains rejections."""

from enum import StrEnum
from typing import Final

import msgspec


class GuardReason(StrEnum):
    HOLDS_STATE = "HoldsState"
    FLOOR_UNKNOWN = "FloorUnknown"
    WORKLOAD_UNREAD = "WorkloadUnread"


class ReplicaChange(msgspec.Struct, frozen=True, kw_only=True):
    """`autoscaler` names the HPA if the change is to its `maxReplicas`."""

    kind: str
    namespace: str
    name: str
    before: int
    after: int
    autoscaler: str = ""

    @property
    def workload(self) -> str:
        return f"{self.kind} {self.namespace}/{self.name}"

    @property
    def is_scale_down(self) -> bool:
        return self.after < self.before


class UnknownFloor(msgspec.Struct, frozen=True, kw_only=True):
    reason: GuardReason
    why: str


class ScaleDownRejection(msgspec.Struct, frozen=True, kw_only=True):
    reason: GuardReason
    message: str


EXEMPT: Final = "or make the change as a user who is exempt in the guard's configuration"


def check_scale_down(change: ReplicaChange, floor: int | UnknownFloor) -> ScaleDownRejection | None:
    """Return a rejection, or None. `floor` is the highest index that holds state."""
    if not change.is_scale_down:
        return None
    if isinstance(floor, UnknownFloor):
        return ScaleDownRejection(
            reason=floor.reason, message=_unknown_floor_message(change, floor)
        )
    if change.after >= floor:
        return None
    return ScaleDownRejection(
        reason=GuardReason.HOLDS_STATE, message=_holds_state_message(change, floor)
    )


def _holds_state_message(change: ReplicaChange, floor: int) -> str:
    drained = "it is" if floor == change.after + 1 else f"{change.after + 1} to {floor} are"
    return (
        f"{_rejection_prefix(change)}: replica {floor} still holds state, and {_effect(change)}. "
        f"Wait until {drained} drained. If the state cannot be saved, run `springtide replicas "
        f"release-protection {floor}`, {EXEMPT}."
    )


def _unknown_floor_message(change: ReplicaChange, floor: UnknownFloor) -> str:
    return (
        f"{_rejection_prefix(change)}: it is not known which of its replicas hold state. "
        f"{floor.why} Retry later, {EXEMPT}."
    )


def _rejection_prefix(change: ReplicaChange) -> str:
    if change.autoscaler:
        return (
            f"HorizontalPodAutoscaler {change.namespace}/{change.autoscaler} cannot have a maximum of "
            f"{change.after} for {change.workload}"
        )
    return f"{change.workload} cannot be scaled to {change.after}"


def _effect(change: ReplicaChange) -> str:
    if change.autoscaler:
        return "the HPA immediately deletes replicas above its maximum"
    return "scaling down would delete it"
