"""The one record of each device, and the rule that gives its state from all sources."""

from collections.abc import Container, Mapping, Sequence
from typing import Final

import msgspec

from springtide.apps.usage.devices import DeviceCell
from springtide.apps.usage.report import CardState
from springtide.apps.usage.samples.readings import Reading
from springtide.state.usage.holders import Fault
from springtide.state.usage.records import DeviceState

_PAUSE_S: Final = 3600
"""A process that has requested nothing may pause for this long without seeming to have ended."""


class Card(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A device with its hourly price, the `parts` that its shares hold, and what was measured.

    It `is_disputed` if it works although the cluster says that its pods cannot.
    """

    cell: DeviceCell
    price: float | None
    parts: Sequence[float]
    reading: Reading | None
    state: CardState
    is_disputed: bool


class NodeDoubts(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """Why a device that seems to be free, or broken, may not be wasted."""

    is_starting: bool
    may_have_users: bool


def judge(
    cell: DeviceCell,
    price: float | None,
    reading: Reading | None,
    faults: Mapping[str, Fault],
    doubts: NodeDoubts,
) -> Card:
    """Return the record of a device. Recent work, and any doubt, comes before waste."""
    is_disputed = False
    if not cell.shares:
        state = _free_state(cell, reading, doubts)
    else:
        state = _held_state(cell, faults)
        if reading and state is CardState.RUNNING and reading.activity.is_unused:
            state = CardState.UNUSED
        elif reading and state is not CardState.RUNNING and _contradicts(reading, cell, faults):
            state, is_disputed = CardState.RUNNING, True
    return Card(
        cell=cell,
        price=price,
        parts=_parts(cell),
        reading=reading,
        state=state,
        is_disputed=is_disputed,
    )


def _free_state(cell: DeviceCell, reading: Reading | None, doubts: NodeDoubts) -> CardState:
    if reading and reading.is_stray:
        return CardState.UNREQUESTED
    if cell.state is DeviceState.UNAVAILABLE:
        return CardState.STARTING if doubts.is_starting else CardState.UNAVAILABLE
    if reading and reading.unexplained_s is not None:
        is_doubted = doubts.may_have_users or reading.unexplained_s < _PAUSE_S
    else:
        is_doubted = doubts.may_have_users and not (reading and reading.activity.is_enough)
    return CardState.UNKNOWN if is_doubted else CardState.IDLE


def _contradicts(reading: Reading, cell: DeviceCell, faults: Mapping[str, Fault]) -> bool:
    """Return whether a card works now, or has lately worked since its pods should have stopped."""
    if reading.activity.holder_works_now:
        return True
    if reading.activity.is_unused:
        return False
    ends_s = [faults[share.pod].ended_s if share.pod in faults else 0 for share in cell.shares]
    return all(ends_s) and reading.activity.last_step_unix_s >= max(ends_s)


def _held_state(cell: DeviceCell, faulty: Container[str]) -> CardState:
    """Return the state by the cluster's own evidence."""
    if cell.state is DeviceState.UNAVAILABLE:
        return CardState.UNAVAILABLE
    if all(share.pod in faulty for share in cell.shares):
        return CardState.NOT_RUNNING
    return CardState.RUNNING


def _parts(device: DeviceCell) -> list[float]:
    """Return each holder's fraction: of memory or cores, whichever is larger, or else of slots."""
    parts = [
        share.fraction
        or max(
            share.memory_mib / device.memory_mib if device.memory_mib else 0.0,
            share.cores / device.cores if device.cores else 0.0,
        )
        or share.slots / (device.slots or 1)
        for share in device.shares
    ]
    total = sum(parts)
    return [part / total for part in parts] if total > 1 else parts
