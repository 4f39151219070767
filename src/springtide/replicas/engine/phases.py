"""Phases and transitions of a scaling round.

A round has start, end and scaling times. State migrates between start and end. The old replica
count is exported until the scaling time, so that no member is deleted early.
"""

from enum import StrEnum
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.replicas.model.behavior import SAFE, Publication, ScalingBehavior
from springtide.replicas.model.limits import RoundSchedule
from springtide.replicas.model.status import ScalingStatus

_SECOND_MS: Final = 1000


class RoundPhase(StrEnum):
    """Before the start, until the end, until the scaling time, and after it."""

    PENDING = "Pending"
    MIGRATING = "Migrating"
    WAITING = "Waiting"
    DONE = "Done"


PHASE_BITS: Final = {
    RoundPhase.PENDING: 0x100,
    RoundPhase.MIGRATING: 0x200,
    RoundPhase.WAITING: 0x400,
    RoundPhase.DONE: 0x800,
}
"""Phase bits of the member status mask."""


def phase(status: ScalingStatus, now_ms: int, *, knobs: ScalingBehavior = SAFE) -> RoundPhase:
    def is_past(at_ms: int) -> bool:
        return is_reached(at_ms, now_ms=now_ms, is_strict=knobs.is_strict_time)

    if is_past(status.scaling_ms):
        return RoundPhase.WAITING if _is_draining(status, knobs) else RoundPhase.DONE
    if is_past(status.end_ms):
        return RoundPhase.WAITING
    return RoundPhase.MIGRATING if is_past(status.start_ms) else RoundPhase.PENDING


def is_due(status: ScalingStatus, now_ms: int, *, knobs: ScalingBehavior = SAFE) -> bool:
    """Return whether the round is past its scaling time and waits only for drains."""
    is_past = is_reached(status.scaling_ms, now_ms=now_ms, is_strict=knobs.is_strict_time)
    return is_past and _is_draining(status, knobs)


def _is_draining(status: ScalingStatus, knobs: ScalingBehavior) -> bool:
    return knobs.waits_for_drain and status.expect < status.current


def current_replicas(status: ScalingStatus, now_ms: int, *, knobs: ScalingBehavior = SAFE) -> int:
    """Return the replica count that the next decision starts from."""
    is_done = phase(status, now_ms, knobs=knobs) is RoundPhase.DONE
    return status.expect if is_done else status.current


def exported_replicas(status: ScalingStatus, now_ms: int, *, knobs: ScalingBehavior = SAFE) -> int:
    """Return the count for the autoscaler. A scale-down is never exported early."""
    is_done = phase(status, now_ms, knobs=knobs) is RoundPhase.DONE
    if knobs.publication is Publication.EARLY and not is_done:
        return max(status.current, status.expect)
    return current_replicas(status, now_ms, knobs=knobs)


class RoundDecision(msgspec.Struct, frozen=True, kw_only=True):
    current: int
    expect: int
    why: str


def start_round(
    before: ScalingStatus | None, decision: RoundDecision, schedule: RoundSchedule, *, now_ms: int
) -> ScalingStatus:
    """Return the status of a new round, with the next generation."""
    start_ms = now_ms + schedule.start_delay_ms
    end_ms = start_ms + schedule.period_ms
    return ScalingStatus(
        current=decision.current,
        expect=decision.expect,
        start_ms=start_ms,
        end_ms=end_ms,
        scaling_ms=end_ms + schedule.scaling_delay_ms,
        generation=1 + (before.generation if before is not None else 0),
        reason=decision.why,
        written_ms=now_ms,
        victims=before.victims if before is not None else (),
        workload_replicas=before.workload_replicas if before is not None else None,
    )


def finish_round(status: ScalingStatus, *, now_ms: int) -> ScalingStatus:
    return replace(status, current=status.expect, written_ms=now_ms)


def cancel_round(status: ScalingStatus, *, now_ms: int) -> ScalingStatus:
    """Return a round that keeps the current count and completes immediately."""
    why = f"Scale-down cancelled because its inputs stayed unknown; keeping {status.current}."
    decision = RoundDecision(current=status.current, expect=status.current, why=why)
    return start_round(status, decision, RoundSchedule(), now_ms=now_ms)


def reschedule_round(status: ScalingStatus, wanted: RoundSchedule, *, now_ms: int) -> ScalingStatus:
    """Postpone the round's times; they never move earlier."""
    start_ms = max(status.start_ms, now_ms + wanted.start_delay_ms)
    end_ms = max(status.end_ms, start_ms + wanted.period_ms)
    scaling_ms = max(status.scaling_ms, end_ms + wanted.scaling_delay_ms)
    return replace(
        status, start_ms=start_ms, end_ms=end_ms, scaling_ms=scaling_ms, written_ms=now_ms
    )


def shift_round(status: ScalingStatus, by_ms: int) -> ScalingStatus:
    low_loads = [
        replace(low, since_ms=low.since_ms + by_ms) if low.since_ms else low
        for low in status.low_loads
    ]
    return replace(
        status,
        low_loads=tuple(low_loads),
        start_ms=status.start_ms + by_ms,
        end_ms=status.end_ms + by_ms,
        scaling_ms=status.scaling_ms + by_ms,
        written_ms=status.written_ms + by_ms,
    )


def is_reached(at_ms: int, *, now_ms: int, is_strict: bool = False) -> bool:
    """Return whether `at_ms` has come; with the legacy `is_strict`, from the next second."""
    if is_strict:
        return now_ms // _SECOND_MS > at_ms // _SECOND_MS
    return now_ms >= at_ms
