"""Sanity checks on a stored status, so that one bad write cannot drain every member."""

from typing import Final

from springtide.replicas.model.limits import ReplicaLimits
from springtide.replicas.model.status import ScalingStatus

AHEAD_MS_MAX: Final = 24 * 3600 * 1000
"""How far ahead a round may be planned."""


def expect_max(limits: ReplicaLimits) -> int:
    """Return the highest count that members accept in a status."""
    return 2 * limits.maximum


def status_problem(status: ScalingStatus, *, limits: ReplicaLimits, now_ms: int) -> str:
    """Return why the status is invalid, or an empty string."""
    if not 1 <= status.expect <= expect_max(limits):
        return f"It expects {status.expect} replicas; the valid range is 1 to {expect_max(limits)}."
    if status.current < 0:
        return f"Its current replica count is negative ({status.current})."
    if not status.start_ms <= status.end_ms <= status.scaling_ms:
        return "Its round starts after its end, or ends after the scaling."
    if status.scaling_ms > now_ms + AHEAD_MS_MAX:
        return "Its round is more than a day ahead."
    return ""
