"""Events delivered to the application.

Listeners run sequentially on the controller's event loop, in subscription order and with a timeout;
longer work needs its own task. A failing listener is logged and does not affect the others.
"""

from collections.abc import Callable
from typing import Any, Final, Literal, TypeAlias, get_args

import msgspec

from springtide.edge.json_log import Log
from springtide.replicas.engine.phases import RoundPhase
from springtide.replicas.member.callbacks import Callback, Failed
from springtide.replicas.model.member import Member, ProtectionRecord
from springtide.replicas.model.status import ScalingStatus

LISTENERS_MAX: Final = 256


class TargetChanged(msgspec.Struct, frozen=True, kw_only=True):
    """The Target label changed: start accepting state, or migrate it away."""

    is_target: bool


class ReadyChanged(msgspec.Struct, frozen=True, kw_only=True):
    """The Ready label changed: the member may serve, or may no longer."""

    is_ready: bool


class RoundChanged(msgspec.Struct, frozen=True, kw_only=True):
    """A round started or entered its next phase."""

    phase: RoundPhase
    status: ScalingStatus


class LeaderChanged(msgspec.Struct, frozen=True, kw_only=True):
    """This member gained or lost leadership."""

    is_leader: bool


class InputUnknown(msgspec.Struct, frozen=True, kw_only=True):
    """A policy's value is unusable; `reason` is a code and `words` the message."""

    policy: str
    reason: str
    words: str


class MembersChanged(msgspec.Struct, frozen=True):
    """A member joined, left or changed."""

    members: tuple[Member, ...]


class MemberLost(msgspec.Struct, frozen=True, kw_only=True):
    """A member that may hold state crashed or was partitioned without draining."""

    index: int
    record: ProtectionRecord


class Complaint(msgspec.Struct, frozen=True):
    """A problem that needs an operator's attention; `words` is the message."""

    words: str


MemberEvent: TypeAlias = (
    TargetChanged
    | ReadyChanged
    | RoundChanged
    | LeaderChanged
    | InputUnknown
    | MembersChanged
    | MemberLost
    | Complaint
)
Kind: TypeAlias = Literal[
    "target_changed",
    "ready_changed",
    "round",
    "leader",
    "input_unknown",
    "members",
    "member_lost",
    "complaint",
]
KINDS: Final[tuple[Kind, ...]] = get_args(Kind)
_KINDS: Final[dict[type, Kind]] = {
    TargetChanged: "target_changed",
    ReadyChanged: "ready_changed",
    RoundChanged: "round",
    LeaderChanged: "leader",
    InputUnknown: "input_unknown",
    MembersChanged: "members",
    MemberLost: "member_lost",
    Complaint: "complaint",
}


def kind_of(event: MemberEvent) -> Kind:
    """Return the name used to subscribe to this event."""
    return _KINDS[type(event)]


class EventDispatcher:
    def __init__(self, log: Log) -> None:
        self._log = log
        self._listeners: dict[Kind, list[Callback]] = {}

    def subscribe(self, kind: Kind, callback: Callback) -> Callable[[], None]:
        """Add a listener; return a function that removes it."""
        if kind not in KINDS:
            kinds = ", ".join(KINDS)
            raise ValueError(f'Unknown event kind "{kind}"; use one of: {kinds}.')
        listeners = self._listeners.setdefault(kind, [])
        if len(listeners) >= LISTENERS_MAX:
            raise ValueError(
                f"The limit of {LISTENERS_MAX} listeners for {kind} is reached; unsubscribe some "
                "first."
            )
        listeners.append(callback)

        def unsubscribe() -> None:
            if callback in listeners:
                listeners.remove(callback)

        return unsubscribe

    async def emit(self, event: MemberEvent) -> None:
        """Call the event's listeners in order."""
        kind = kind_of(event)
        for listener in list(self._listeners.get(kind, ())):
            result = await listener.call(event)
            if isinstance(result, Failed):
                name: Any = getattr(listener.function, "__qualname__", repr(listener.function))
                self._log("listener_failed", is_fault=True, kind=kind, name=name, why=result.why)
