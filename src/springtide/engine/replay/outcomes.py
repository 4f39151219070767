"""Compares a pod's placement under two policies."""

from collections.abc import Sequence
from enum import StrEnum
from typing import Final

import msgspec

from springtide.model.device import DeviceShare

NO_ROW: Final = -1

Positions = tuple[tuple[str, tuple[int, ...]], ...]
"""By family, the positions of devices on their node, ascending."""


class OutcomeChange(StrEnum):
    """How the second outcome differs from the first. The values are stable."""

    PLACED = "Placed"
    REFUSED = "Refused"
    NODE = "Node"
    DEVICES = "Devices"


class PodOutcome(msgspec.Struct, frozen=True, kw_only=True):
    """A pod's row, or `NO_ROW`, and its devices."""

    row: int = NO_ROW
    devices: Positions = ()

    @property
    def is_placed(self) -> bool:
        return self.row != NO_ROW


def pod_outcome(row: int, shares: Sequence[tuple[str, Sequence[DeviceShare]]]) -> PodOutcome:
    """Return the outcome of a pod that holds these shares."""
    devices = (
        (family, tuple(sorted({share.position for share in family_shares})))
        for family, family_shares in shares
        if family_shares
    )
    return PodOutcome(row=row, devices=tuple(sorted(devices)))


def compare_outcomes(first: PodOutcome, second: PodOutcome) -> OutcomeChange | None:
    """Return how the second outcome differs, or None.

    If either has no known devices, only the nodes are compared.
    """
    if first.is_placed != second.is_placed:
        return OutcomeChange.PLACED if second.is_placed else OutcomeChange.REFUSED
    if first.row != second.row:
        return OutcomeChange.NODE
    is_known = bool(first.devices) and bool(second.devices)
    return OutcomeChange.DEVICES if is_known and first.devices != second.devices else None
