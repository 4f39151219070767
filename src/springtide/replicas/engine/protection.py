"""Protection records, which keep a crash from lowering the floor.

A record exists from when a member becomes Ready until it drains, its next boot declares what it
recovered, or an operator releases it. A record without a member means a crash or a partition.
"""

from collections.abc import Mapping
from typing import TypeAlias, assert_never

import msgspec
from msgspec.structs import replace

from springtide.replicas.model.member import ProtectionRecord


class ProtectionState(msgspec.Struct, frozen=True, kw_only=True):
    """Records by index, live boot IDs, and the boot IDs already reported as lost."""

    records: dict[int, ProtectionRecord] = {}
    live_boots: frozenset[str] = frozenset()
    reported_boots: frozenset[str] = frozenset()


class BecameReady(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    index: int
    record: ProtectionRecord
    cause: str


class DrainedFully(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """This boot of the member holds no more state."""

    index: int
    boot: str
    cause: str


class Recovered(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """A restarted member declares whether it recovered its state."""

    index: int
    record: ProtectionRecord
    holds_state: bool
    cause: str


class Released(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """An operator released an index whose state is lost or has moved."""

    index: int
    operator: str
    cause: str


class RecordsSeen(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    records: dict[int, ProtectionRecord]
    cause: str


class MembersSeen(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    live_boots: frozenset[str]
    cause: str


class PutRecord(msgspec.Struct, frozen=True):
    index: int
    record: ProtectionRecord


class DeleteRecord(msgspec.Struct, frozen=True):
    """Delete the record only if it belongs to `boot`."""

    index: int
    boot: str


class Audit(msgspec.Struct, frozen=True):
    """Log an operator's action."""

    message: str


class MemberLost(msgspec.Struct, frozen=True):
    """Report that a member disappeared without draining."""

    index: int
    record: ProtectionRecord


Event: TypeAlias = BecameReady | DrainedFully | Recovered | Released | RecordsSeen | MembersSeen
Command: TypeAlias = PutRecord | DeleteRecord | Audit | MemberLost
Transition: TypeAlias = tuple[ProtectionState, tuple[Command, ...]]


def floor(
    records: Mapping[int, ProtectionRecord], ready_indexes: frozenset[int] = frozenset()
) -> int:
    """Return the highest index that is Ready or has a record."""
    return max((0, *records, *ready_indexes))


def step(state: ProtectionState, event: Event) -> Transition:
    """Apply an event. Records read from the store are authoritative."""
    match event:
        case BecameReady(index=index, record=record):
            return _put(state, index, record)
        case DrainedFully(index=index, boot=boot):
            return _delete(state, index, boot)
        case Recovered(index=index, record=record, holds_state=holds_state):
            return _on_recovered(state, index, record, holds_state=holds_state)
        case Released():
            return _on_released(state, event)
        case RecordsSeen(records=records):
            return _detect_losses(replace(state, records=records))
        case MembersSeen(live_boots=live_boots):
            return _detect_losses(replace(state, live_boots=live_boots))
        case _:
            assert_never(event)


def _put(state: ProtectionState, index: int, record: ProtectionRecord) -> Transition:
    """Write a record, unless an earlier boot's record still awaits recovery."""
    existing = state.records.get(index)
    if existing is not None and existing.boot != record.boot:
        return state, ()
    records = {**state.records, index: record}
    return replace(state, records=records), (PutRecord(index, record),)


def _delete(state: ProtectionState, index: int, boot: str) -> Transition:
    existing = state.records.get(index)
    if existing is None or existing.boot != boot:
        return state, ()
    records = {key: record for key, record in state.records.items() if key != index}
    return replace(state, records=records), (DeleteRecord(index, boot),)


def _on_recovered(
    state: ProtectionState, index: int, record: ProtectionRecord, *, holds_state: bool
) -> Transition:
    existing = state.records.get(index)
    if holds_state:
        records = {**state.records, index: record}
        return replace(state, records=records), (PutRecord(index, record),)
    return _delete(state, index, existing.boot) if existing is not None else (state, ())


def _on_released(state: ProtectionState, event: Released) -> Transition:
    existing = state.records.get(event.index)
    if existing is None:
        message = f"{event.operator} released index {event.index}, which was not protected."
        return state, (Audit(message),)
    state, commands = _delete(state, event.index, existing.boot)
    message = (
        f"{event.operator} released index {event.index}, which was protected for {existing.member}."
    )
    return state, (Audit(message), *commands)


def _detect_losses(state: ProtectionState) -> Transition:
    """Report each boot that has a record but is not alive, once."""
    missing = {
        index: record
        for index, record in state.records.items()
        if record.boot not in state.live_boots
    }
    reported = frozenset(record.boot for record in missing.values())
    lost = tuple(
        MemberLost(index, record)
        for index, record in sorted(missing.items())
        if record.boot not in state.reported_boots
    )
    return replace(state, reported_boots=reported), lost
