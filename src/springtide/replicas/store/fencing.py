"""Fencing of status writes.

A write needs the current lock token and the current status revision, so a paused leader that
resumes cannot overwrite anything. etcd compares the same two numbers in a transaction.
"""

from enum import StrEnum

import msgspec

from springtide.replicas.model.status import ScalingStatus


class FenceReason(StrEnum):
    DEPOSED = "Deposed"
    CHANGED = "Changed"
    GENERATION_NOT_GROWN = "GenerationNotGrown"


class StoredStatus(msgspec.Struct, frozen=True, kw_only=True):
    """The current lock token, status and revision."""

    token: int
    revision: int
    status: ScalingStatus | None = None


class StatusWrite(msgspec.Struct, frozen=True, kw_only=True):
    """A new status, its writer's token and the revision it is based on."""

    token: int
    revision: int
    status: ScalingStatus


def check_fence(stored: StoredStatus, offer: StatusWrite) -> FenceReason | None:
    """Return the reason to reject the write, or None."""
    if offer.token != stored.token:
        return FenceReason.DEPOSED
    if offer.revision != stored.revision:
        return FenceReason.CHANGED
    if stored.status is not None and not _has_valid_generation(stored.status, offer.status):
        return FenceReason.GENERATION_NOT_GROWN
    return None


def _has_valid_generation(before: ScalingStatus, after: ScalingStatus) -> bool:
    """A new replica count needs a higher generation; other updates may keep it."""
    if after.expect != before.expect:
        return after.generation > before.generation
    return after.generation >= before.generation
