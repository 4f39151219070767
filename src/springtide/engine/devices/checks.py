"""Why one device refuses one request, as small numbers: the checks in order, and their reasons.

The earlier a check, the larger its number, so that the first check of many is their maximum. The
order is that of HAMi's standard fit, which all families share; a family leaves out what it has not.

A number says more than its reason: whether anything that runs on the device stands in the way, or
the device could not serve the request even if it were empty.
"""

from collections.abc import Mapping
from typing import Final

import numpy as np
import numpy.typing as npt

from springtide.engine.devices.family import ABSENT, ACCEPTED
from springtide.engine.devices.reasons import NODE_UNREGISTERED, DeviceReason, format_reasons
from springtide.model.rejection import Rejection

UNHEALTHY: Final = 17
OPAQUE: Final = 16
CORDONED: Final = 15
OTHER_TYPE: Final = 14
OTHER_ID: Final = 13
WITHOUT_SLOTS: Final = 12
SLOTS_TAKEN: Final = 11
MUTEX_TAKEN: Final = 10
QUOTA_EXCEEDED: Final = 9
MEMORY_TOO_SMALL: Final = 8
MEMORY_TAKEN: Final = 7
CORES_TOO_FEW: Final = 6
CORES_TAKEN: Final = 5
EXCLUSIVE_TAKEN: Final = 4
COMPUTE_TAKEN: Final = 3
MIG_INFEASIBLE: Final = 2
NUMA_LEFT: Final = 1
"""Not a card's own verdict: picked devices that were given up as NUMA binding moved on."""

NODE_SHORT: Final = 200
"""In every cell of a row: the node has fewer candidates than the request wants."""

UNREGISTERED: Final = 201
"""In every cell of a row: the node has registered nothing."""

NODE_MODE: Final = 202
"""In every candidate's cell: the node as a whole cannot share devices as the request wants."""

REASONS: Final[Mapping[int, DeviceReason]] = {
    UNHEALTHY: DeviceReason.CARD_NOT_HEALTH,
    OPAQUE: DeviceReason.CARD_NOT_HEALTH,
    CORDONED: DeviceReason.CARD_CORDONED,
    OTHER_TYPE: DeviceReason.CARD_TYPE_MISMATCH,
    OTHER_ID: DeviceReason.CARD_UUID_MISMATCH,
    WITHOUT_SLOTS: DeviceReason.CARD_TIME_SLICING_EXHAUSTED,
    SLOTS_TAKEN: DeviceReason.CARD_TIME_SLICING_EXHAUSTED,
    MUTEX_TAKEN: DeviceReason.EXCLUSIVE_DEVICE_ALLOCATE_CONFLICT,
    QUOTA_EXCEEDED: DeviceReason.RESOURCE_QUOTA_NOT_FIT,
    MEMORY_TOO_SMALL: DeviceReason.CARD_INSUFFICIENT_MEMORY,
    MEMORY_TAKEN: DeviceReason.CARD_INSUFFICIENT_MEMORY,
    CORES_TOO_FEW: DeviceReason.CARD_INSUFFICIENT_CORE,
    CORES_TAKEN: DeviceReason.CARD_INSUFFICIENT_CORE,
    EXCLUSIVE_TAKEN: DeviceReason.EXCLUSIVE_DEVICE_ALLOCATE_CONFLICT,
    COMPUTE_TAKEN: DeviceReason.CARD_COMPUTE_UNITS_EXHAUSTED,
    MIG_INFEASIBLE: DeviceReason.CARD_MIG_TOPOLOGY_INFEASIBLE,
    NUMA_LEFT: DeviceReason.NUMA_NOT_FIT,
}

BEFORE_NUMA: Final = frozenset({UNHEALTHY, OPAQUE, CORDONED, OTHER_TYPE})
"""Checks that refuse a device before NUMA binding looks at it."""

UNRESOLVABLE: Final = frozenset(
    {UNHEALTHY, CORDONED, OTHER_TYPE, OTHER_ID, WITHOUT_SLOTS, MEMORY_TOO_SMALL, CORES_TOO_FEW}
)
"""Checks that would refuse the device even if nothing ran on it."""


def rejection_of(
    family: str, counts: Mapping[int, int], *, picked: int, total: int, tells_none: bool = False
) -> Rejection:
    """Return the refusal of a node: devices by code, how many would do, number of candidates.

    That none would do is said only where `tells_none`.
    """
    reasons: dict[str, int] = {}
    for code, count in counts.items():
        reasons[REASONS[code]] = reasons.get(REASONS[code], 0) + count
    if picked or tells_none:
        reasons[DeviceReason.ALLOCATED_CARDS_INSUFFICIENT_REQUEST] = picked
    return Rejection(
        rule=family,
        # One reason, as an extender's message is one to kube-scheduler.
        reasons=(format_reasons(reasons, total),),
        is_unresolvable=not picked and counts.keys() <= UNRESOLVABLE,
    )


def rejection_of_codes(family: str, codes: npt.NDArray[np.uint8]) -> Rejection:
    """Return the refusal that one row's codes amount to."""
    found: dict[int, int] = {}
    for code in codes.tolist():
        found[code] = found.get(code, 0) + 1
    if NODE_SHORT in found:
        return node_short(family)
    if UNREGISTERED in found:
        return Rejection(rule=family, reasons=(NODE_UNREGISTERED,), is_unresolvable=True)
    if NODE_MODE in found:
        return node_mode(family, found[NODE_MODE])
    found.pop(ABSENT, None)
    total = sum(found.values())
    return rejection_of(family, found, picked=found.pop(ACCEPTED, 0), total=total)


def node_short(family: str) -> Rejection:
    """Return the refusal of a node with fewer candidates than the request wants."""
    return Rejection(
        rule=family, reasons=(DeviceReason.NODE_INSUFFICIENT_DEVICE,), is_unresolvable=True
    )


def node_mode(family: str, total: int) -> Rejection:
    """Return the refusal of a node whose so many candidates are not shared as the request wants."""
    reasons = (format_reasons({DeviceReason.MODE_NOT_FIT: 1}, total),)
    return Rejection(rule=family, reasons=reasons, is_unresolvable=True)
