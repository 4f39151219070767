"""A leader election candidate: acquires, renews and releases a Lease.

At most one request is in flight. Leadership lasts `renewal_s_max` from the time the last successful
renewal was sent. Other candidates start waiting later and wait longer. This assumes that the clock
keeps running while the process is paused, and callers must check `is_leading` before acting.
"""

from typing import assert_never

import msgspec
from msgspec.structs import replace

from springtide.engine.election.messages import (
    ElectionCommand,
    ElectionConfig,
    ElectionEvent,
    ElectionFinished,
    ElectionStopped,
    ElectionTick,
    LeaseRead,
    LeaseRequestFailed,
    LeaseSeen,
    LeaseWritten,
    ReadLease,
    ScheduleTick,
    StartedLeading,
    StoppedLeading,
    WriteLease,
)
from springtide.model.lease import Lease

RELEASED_S = 1
"""Duration written to a released lease."""

Commands = tuple[ElectionCommand, ...]


class CandidateState(msgspec.Struct, frozen=True, kw_only=True):
    """The last observed lease and the time of its last change.

    `renewed_s` is when the last successful renewal was sent, and `asked_s` when the request in
    flight was sent. The next request is due at `next_s`. `is_doubtful` means that the lease must be
    read again first.
    """

    seen: Lease | None = None
    seen_s: float = 0.0
    renewed_s: float | None = None
    asked_s: float | None = None
    next_s: float = 0.0
    is_doubtful: bool = True
    is_stopping: bool = False
    is_finished: bool = False

    def is_leading(self, election: ElectionConfig, now_s: float) -> bool:
        """Return whether this replica may act as leader now."""
        return self.renewed_s is not None and now_s < self.renewed_s + election.renewal_s_max


def step(
    election: ElectionConfig, state: CandidateState, event: ElectionEvent
) -> tuple[CandidateState, Commands]:
    """Handle one event and return the new state with the commands to run."""
    if state.is_finished:
        return state, ()
    state, lost = _check_deadline(election, state, event.now_s)
    state, commands = _handle(election, state, event)
    return state, (*lost, *commands)


def _handle(
    election: ElectionConfig, state: CandidateState, event: ElectionEvent
) -> tuple[CandidateState, Commands]:
    match event:
        case ElectionTick(now_s):
            return _on_tick(election, state, now_s)
        case LeaseRead(lease, now_s):
            state = _observe(replace(state, asked_s=None, is_doubtful=False), lease, now_s)
            return _acquire_or_renew(election, state, now_s)
        case LeaseWritten(lease, now_s):
            return _on_written(election, state, lease, now_s)
        case LeaseRequestFailed(now_s):
            state = replace(state, asked_s=None, is_doubtful=True)
            return _finish(state) if state.is_stopping else _retry_later(election, state, now_s)
        case LeaseSeen(lease, now_s):
            return _on_watch_event(election, state, lease, now_s)
        case ElectionStopped(now_s):
            state, lost = _step_down(
                replace(state, is_stopping=True), "the process is shutting down"
            )
            state, commands = (
                (state, ()) if state.asked_s is not None else _release(election, state, now_s)
            )
            return state, (*lost, *commands)
        case _:
            assert_never(event)


def _on_tick(
    election: ElectionConfig, state: CandidateState, now_s: float
) -> tuple[CandidateState, Commands]:
    if state.asked_s is not None or state.is_stopping:
        return state, _wake(election, state)
    if now_s < state.next_s:
        return state, _wake(election, state)
    if state.is_doubtful or state.renewed_s is None:
        return replace(state, asked_s=now_s), (ReadLease(election.request_timeout_s),)
    return _acquire_or_renew(election, state, now_s)


def _acquire_or_renew(
    election: ElectionConfig, state: CandidateState, now_s: float
) -> tuple[CandidateState, Commands]:
    """Write the observed lease if it is free or held by this candidate."""
    lease = state.seen
    if state.is_stopping:
        return _release(election, state, now_s)
    if lease is not None and lease.holder == election.identity:
        return _write_lease(election, state, lease, now_s)
    state, lost = _step_down(
        state,
        f"{lease.holder or 'no candidate'} holds the lease" if lease else "the lease was deleted",
    )
    if lease is None or _is_free(election, state, lease, now_s):
        state, commands = _write_lease(election, state, lease, now_s)
    else:
        state, commands = _retry_later(election, state, now_s)
    return state, (*lost, *commands)


def _write_lease(
    election: ElectionConfig, state: CandidateState, lease: Lease | None, now_s: float
) -> tuple[CandidateState, Commands]:
    before = lease or Lease(namespace=election.namespace, name=election.name, transitions=-1)
    acquires = before.holder != election.identity
    updated = replace(
        before,
        holder=election.identity,
        duration_s=election.duration_s,
        transitions=before.transitions + acquires,
    )
    write = WriteLease(lease=updated, takes=acquires, within_s=election.request_timeout_s)
    state = replace(state, asked_s=now_s)
    return state, (write, *_wake(election, state))


def _on_written(
    election: ElectionConfig, state: CandidateState, lease: Lease, now_s: float
) -> tuple[CandidateState, Commands]:
    sent_s = state.asked_s
    assert sent_s is not None, "no lease write is in flight"
    state = _observe(replace(state, asked_s=None, is_doubtful=False), lease, now_s)
    if state.is_stopping:
        return _release(election, state, now_s)
    assert lease.holder == election.identity
    was_leading = state.renewed_s is not None
    renewed = replace(state, renewed_s=sent_s)
    if not renewed.is_leading(election, now_s):
        return _retry_later(election, state, now_s)
    state, commands = _retry_later(election, renewed, now_s)
    return state, commands if was_leading else (StartedLeading(lease.transitions), *commands)


def _on_watch_event(
    election: ElectionConfig, state: CandidateState, lease: Lease | None, now_s: float
) -> tuple[CandidateState, Commands]:
    """Record a watch event, and try to acquire a released lease immediately."""
    if state.asked_s is not None or state.is_stopping or state.renewed_s is not None:
        return state, ()
    state = _observe(state, lease, now_s)
    is_free = lease is None or not lease.holder
    return _on_tick(election, replace(state, next_s=now_s) if is_free else state, now_s)


def _release(
    election: ElectionConfig, state: CandidateState, now_s: float
) -> tuple[CandidateState, Commands]:
    """Release the lease if this candidate holds it."""
    lease = state.seen
    if lease is None or lease.holder != election.identity:
        return _finish(state)
    released = replace(lease, holder="", duration_s=RELEASED_S)
    write = WriteLease(lease=released, takes=False, within_s=election.request_timeout_s)
    return replace(state, asked_s=now_s), (write,)


def _finish(state: CandidateState) -> tuple[CandidateState, Commands]:
    return replace(state, is_finished=True), (ElectionFinished(),)


def _check_deadline(
    election: ElectionConfig, state: CandidateState, now_s: float
) -> tuple[CandidateState, Commands]:
    if state.renewed_s is None or state.is_leading(election, now_s):
        return state, ()
    return _step_down(state, f"the lease was not renewed within {election.renewal_s_max:g} s")


def _step_down(state: CandidateState, reason: str) -> tuple[CandidateState, Commands]:
    if state.renewed_s is None:
        return state, ()
    return replace(state, renewed_s=None, is_doubtful=True), (
        StoppedLeading(f"No longer the leader: {reason}."),
    )


def _observe(state: CandidateState, lease: Lease | None, now_s: float) -> CandidateState:
    return state if lease == state.seen else replace(state, seen=lease, seen_s=now_s)


def _is_free(election: ElectionConfig, state: CandidateState, lease: Lease, now_s: float) -> bool:
    duration_s = lease.duration_s or election.duration_s
    return not lease.holder or now_s >= state.seen_s + duration_s


def _retry_later(
    election: ElectionConfig, state: CandidateState, now_s: float
) -> tuple[CandidateState, Commands]:
    state = replace(state, next_s=now_s + election.retry_s)
    return state, _wake(election, state)


def _wake(election: ElectionConfig, state: CandidateState) -> Commands:
    """Schedule a tick for the next retry or the renewal deadline."""
    times_s = [] if state.asked_s is not None or state.is_stopping else [state.next_s]
    if state.renewed_s is not None:
        times_s.append(state.renewed_s + election.renewal_s_max)
    return (ScheduleTick(min(times_s)),) if times_s else ()
