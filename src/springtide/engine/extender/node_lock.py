"""HAMi's node lock, an annotation that identifies the pod being allocated on a node.

Its value is `<RFC 3339>,<namespace>,<name>`; older schedulers wrote only the time. A lock can be
taken over once it expires or its owner is gone.
"""

from datetime import datetime
from enum import Enum

import msgspec

from springtide.base.timestamps import format_timestamp

LockOwner = tuple[str, str]
"""A pod's namespace and name."""

_PARTS = 3


class NodeLock(msgspec.Struct, frozen=True, kw_only=True):
    """A held lock. The legacy format has no owner."""

    acquired_s: float
    owner: LockOwner | None = None


class MalformedLock(msgspec.Struct, frozen=True):
    """An unparsable value, which has no owner and would never expire."""

    error: str


class LockStatus(Enum):
    """The state of a lock from one pod's point of view."""

    FREE = "free"
    OWN = "own"
    EXPIRED = "expired"
    OTHERS = "others"


def encode(now_s: float, owner: LockOwner | tuple[()]) -> str:
    """Return the annotation value that acquires the lock."""
    return ",".join((format_timestamp(now_s), *owner))


def parse(value: str) -> NodeLock | MalformedLock:
    parts = value.split(",")
    if len(parts) not in {1, _PARTS}:
        error = f"malformed lock annotation: expected 3 parts, got {len(parts)} from {value}"
        return MalformedLock(error)
    try:
        timestamp = datetime.fromisoformat(parts[0])
    except ValueError:
        timestamp = None
    if timestamp is None or timestamp.tzinfo is None:
        return MalformedLock(
            f'parsing time "{parts[0]}" as "2006-01-02T15:04:05Z07:00": '
            f'cannot parse "{parts[0]}" as "2006"'
        )
    owner = (parts[1], parts[2]) if len(parts) == _PARTS else None
    return NodeLock(acquired_s=timestamp.timestamp(), owner=owner)


def is_own(value: str | None, owner: LockOwner) -> bool:
    """Return whether the lock is this pod's."""
    return value is not None and value.endswith(f",{owner[0]},{owner[1]}")


def status(
    lock: NodeLock | None, owner: LockOwner, *, now_s: float, timeout_s: float
) -> LockStatus:
    """Classify a lock for the pod that wants it."""
    if lock is None:
        return LockStatus.FREE
    if lock.owner == owner:
        return LockStatus.OWN
    return LockStatus.EXPIRED if now_s - lock.acquired_s > timeout_s else LockStatus.OTHERS
