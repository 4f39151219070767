"""Leader election state machine. Times are monotonic.

A new leader reads the status and waits for a full metric poll before it decides.
A leader that cannot renew steps down before the lock expires. The store's fencing rejects
late writes.
"""

from enum import StrEnum
from typing import TypeAlias, assert_never

import msgspec
from msgspec.structs import replace


class LeadershipStage(StrEnum):
    FOLLOWER = "Follower"
    WAITING = "Waiting"
    TRYING = "Trying"
    WARMING = "Warming"
    LEADING = "Leading"


class LeadershipTiming(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    ttl_ms: int = 15_000
    safety_ms: int = 5_000
    preference_delay_ms: int = 1_000
    pull_interval_ms: int = 180_000

    @property
    def renew_deadline_ms(self) -> int:
        """How long leadership lasts after the last renewal."""
        return self.ttl_ms - self.safety_ms


class LeadershipState(msgspec.Struct, frozen=True, kw_only=True):
    """`rank` is the member's position in the order of preference, starting at 0."""

    stage: LeadershipStage = LeadershipStage.FOLLOWER
    is_eligible: bool = False
    rank: int = 0
    is_lock_free: bool = False
    try_at_ms: int = 0
    token: int = 0
    renewed_ms: int = 0
    decide_from_ms: int = 0

    @property
    def holds_lock(self) -> bool:
        return self.stage in {LeadershipStage.WARMING, LeadershipStage.LEADING}


class EligibilitySeen(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    is_eligible: bool
    rank: int
    now_ms: int
    cause: str


class LockSeen(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    is_free: bool
    now_ms: int
    cause: str


class Won(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The lock was acquired. Its TTL counts from `requested_ms`."""

    token: int
    requested_ms: int
    now_ms: int
    cause: str


class NotWon(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The lock is held by another member, or the attempt failed."""

    cause: str


class Renewed(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The lock was renewed. Its TTL counts from `requested_ms`."""

    requested_ms: int
    cause: str


class Deposed(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The store reports that the lock was lost."""

    token: int
    cause: str


class Pulled(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Every policy has been polled since the lock was acquired."""

    now_ms: int
    cause: str


class Tick(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    now_ms: int
    cause: str


class TryLock(msgspec.Struct, frozen=True):
    """Try to acquire the lock."""


class BeginLeading(msgspec.Struct, frozen=True):
    """Read the status and start polling."""

    token: int


class EndLeading(msgspec.Struct, frozen=True):
    """Stop polling and deciding."""


class ReleaseLock(msgspec.Struct, frozen=True):
    token: int


class WakeAt(msgspec.Struct, frozen=True):
    """Deliver a `Tick` at this time."""

    at_ms: int


Event: TypeAlias = EligibilitySeen | LockSeen | Won | NotWon | Renewed | Deposed | Pulled | Tick
Command: TypeAlias = TryLock | BeginLeading | EndLeading | ReleaseLock | WakeAt
Transition: TypeAlias = tuple[LeadershipState, tuple[Command, ...]]


def step(timing: LeadershipTiming, state: LeadershipState, event: Event) -> Transition:
    match event:
        case EligibilitySeen(is_eligible=is_eligible, rank=rank, now_ms=now_ms):
            state = replace(state, is_eligible=is_eligible, rank=rank)
            return _schedule_attempt(timing, state, now_ms) if is_eligible else _resign(state)
        case LockSeen(is_free=is_free, now_ms=now_ms):
            return _schedule_attempt(timing, replace(state, is_lock_free=is_free), now_ms)
        case Won() | NotWon() | Renewed() | Deposed():
            return _on_lock_result(timing, state, event)
        case Pulled(now_ms=now_ms):
            return _on_pulled(timing, state, now_ms)
        case Tick(now_ms=now_ms):
            return _on_tick(timing, state, now_ms)
        case _:
            assert_never(event)


def _on_lock_result(
    timing: LeadershipTiming, state: LeadershipState, event: Won | NotWon | Renewed | Deposed
) -> Transition:
    match event:
        case Won():
            return _on_won(timing, state, event)
        case Renewed(requested_ms=requested_ms):
            return _on_renewed(timing, state, requested_ms)
        case Deposed(token=token):
            if not state.holds_lock or token != state.token:
                return state, ()
            return replace(state, stage=LeadershipStage.FOLLOWER, token=0), (EndLeading(),)
        case NotWon():
            is_loss = state.stage is LeadershipStage.TRYING
            lost = replace(state, stage=LeadershipStage.FOLLOWER, is_lock_free=False)
            return lost if is_loss else state, ()
        case _:
            assert_never(event)


def _schedule_attempt(timing: LeadershipTiming, state: LeadershipState, now_ms: int) -> Transition:
    """Schedule or cancel an attempt on the lock. Preferred members try first."""
    if state.stage is LeadershipStage.WAITING and not state.is_lock_free:
        return replace(state, stage=LeadershipStage.FOLLOWER), ()
    is_idle = state.stage is LeadershipStage.FOLLOWER and state.is_eligible and state.is_lock_free
    if not is_idle:
        return state, ()
    try_at_ms = now_ms + state.rank * timing.preference_delay_ms
    state = replace(state, stage=LeadershipStage.WAITING, try_at_ms=try_at_ms)
    return _on_tick(timing, state, now_ms)


def _on_won(timing: LeadershipTiming, state: LeadershipState, event: Won) -> Transition:
    is_late = event.now_ms >= event.requested_ms + timing.renew_deadline_ms
    if state.stage is not LeadershipStage.TRYING or not state.is_eligible or is_late:
        return replace(state, stage=LeadershipStage.FOLLOWER), (ReleaseLock(event.token),)
    state = replace(
        state,
        stage=LeadershipStage.WARMING,
        token=event.token,
        is_lock_free=False,
        renewed_ms=event.requested_ms,
        decide_from_ms=event.now_ms + timing.pull_interval_ms,
    )
    return state, (BeginLeading(event.token), WakeAt(event.requested_ms + timing.renew_deadline_ms))


def _on_renewed(timing: LeadershipTiming, state: LeadershipState, requested_ms: int) -> Transition:
    if not state.holds_lock or requested_ms <= state.renewed_ms:
        return state, ()
    return replace(state, renewed_ms=requested_ms), (
        WakeAt(requested_ms + timing.renew_deadline_ms),
    )


def _on_pulled(timing: LeadershipTiming, state: LeadershipState, now_ms: int) -> Transition:
    state, commands = _on_tick(timing, state, now_ms)
    if state.stage is LeadershipStage.WARMING and now_ms >= state.decide_from_ms:
        state = replace(state, stage=LeadershipStage.LEADING)
    return state, commands


def _on_tick(timing: LeadershipTiming, state: LeadershipState, now_ms: int) -> Transition:
    if state.stage is LeadershipStage.WAITING:
        if now_ms < state.try_at_ms:
            return state, (WakeAt(state.try_at_ms),)
        return replace(state, stage=LeadershipStage.TRYING), (TryLock(),)
    if state.holds_lock and now_ms >= state.renewed_ms + timing.renew_deadline_ms:
        return replace(state, stage=LeadershipStage.FOLLOWER, token=0), (EndLeading(),)
    return state, ()


def _resign(state: LeadershipState) -> Transition:
    """Step down. If an attempt in flight succeeds, the lock is released then."""
    if state.holds_lock:
        commands = (EndLeading(), ReleaseLock(state.token))
        return replace(state, stage=LeadershipStage.FOLLOWER, token=0), commands
    if state.stage is LeadershipStage.WAITING:
        return replace(state, stage=LeadershipStage.FOLLOWER), ()
    return state, ()
