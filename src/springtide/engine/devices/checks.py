"""Codes of the per-device checks, and their rejection reasons.

The order is that of HAMi's standard fit; a family skips checks that do not apply. Earlier checks
have higher codes, so the first failure is the maximum. Unlike reasons, codes distinguish a busy
device from one that could never fit.
"""

from collections.abc import Mapping
from typing import Final

import numpy as np
import numpy.typing as npt

from springtide.engine.devices.family import ABSENT, ACCEPTED
from springtide.engine.devices.reasons import NODE_UNREGISTERED, DeviceReason
from springtide.model.rejection import Rejection, format_reasons

OTHER_DEVICE: Final = 21
"""The pod's containers must share one device. Checked last, and never in vectorized form."""

SGPU_UNHEALTHY: Final = 20
OTHER_APP_CLASS: Final = 19
OTHER_QOS: Final = 18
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
"""A chosen device was dropped because NUMA binding moved to the next NUMA node."""

NODE_SHORT: Final = 200
"""Node-level: fewer candidate devices than requested."""

UNREGISTERED: Final = 201
"""Node-level: no registered devices."""

NODE_MODE: Final = 202
"""Node-level, set on candidates: the requested sharing mode is not supported."""

REASONS: Final[Mapping[int, DeviceReason]] = {
    OTHER_DEVICE: DeviceReason.CARD_NOT_FOUND_CUSTOM_FILTER_RULE,
    SGPU_UNHEALTHY: DeviceReason.CARD_UNHEALTHY,
    OTHER_APP_CLASS: DeviceReason.CARD_APP_CLASS_MISMATCH,
    OTHER_QOS: DeviceReason.CARD_QOS_POLICY_MISMATCH,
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
"""Checks that run before NUMA binding."""

UNRESOLVABLE: Final = frozenset(
    {
        UNHEALTHY,
        SGPU_UNHEALTHY,
        CORDONED,
        OTHER_TYPE,
        OTHER_ID,
        WITHOUT_SLOTS,
        MEMORY_TOO_SMALL,
        CORES_TOO_FEW,
    }
)
"""Checks that would fail even on an idle device."""


def rejection_of(
    family: str, counts: Mapping[int, int], *, picked: int, total: int, reports_zero: bool = False
) -> Rejection:
    """Build a node's rejection from device counts by code.

    `picked` of `total` candidates passed. A count of zero is reported only with `reports_zero`.
    """
    reasons: dict[str, int] = {}
    for code, count in counts.items():
        reasons[REASONS[code]] = reasons.get(REASONS[code], 0) + count
    if picked or reports_zero:
        reasons[DeviceReason.ALLOCATED_CARDS_INSUFFICIENT_REQUEST] = picked
    return Rejection(
        rule=family,
        # kube-scheduler treats an extender's message as a single reason.
        reasons=(format_reasons(reasons, total),),
        is_unresolvable=not picked and counts.keys() <= UNRESOLVABLE,
    )


def rejection_of_codes(family: str, codes: npt.NDArray[np.uint8]) -> Rejection:
    counts: dict[int, int] = {}
    for code in codes.tolist():
        counts[code] = counts.get(code, 0) + 1
    if NODE_SHORT in counts:
        return node_short(family)
    if UNREGISTERED in counts:
        return Rejection(rule=family, reasons=(NODE_UNREGISTERED,), is_unresolvable=True)
    if NODE_MODE in counts:
        return node_mode(family, counts[NODE_MODE])
    counts.pop(ABSENT, None)
    total = sum(counts.values())
    return rejection_of(family, counts, picked=counts.pop(ACCEPTED, 0), total=total)


def node_short(family: str) -> Rejection:
    """Return the rejection for a node with too few candidate devices."""
    return Rejection(
        rule=family, reasons=(DeviceReason.NODE_INSUFFICIENT_DEVICE,), is_unresolvable=True
    )


def node_mode(family: str, total: int) -> Rejection:
    """Return the rejection for a node that lacks the requested sharing mode."""
    reasons = (format_reasons({DeviceReason.MODE_NOT_FIT: 1}, total),)
    return Rejection(rule=family, reasons=reasons, is_unresolvable=True)


def no_topology(family: str, total: int) -> Rejection:
    """Return the rejection of a node whose free devices are not connected as required."""
    return Rejection(rule=family, reasons=(format_reasons({DeviceReason.NUMA_NOT_FIT: 1}, total),))
