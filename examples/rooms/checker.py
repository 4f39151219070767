"""Detects lost rooms, lost writes and duplicate owners from user responses.

Every accepted write has its own version, so a repeated version means two owners. A response must
never be older than one received before the request.
"""

from collections.abc import Mapping
from typing import Final

import msgspec

from examples.rooms.room import Room

VIOLATIONS_MAX: Final = 100
"""Later violations are not stored."""


class RequestCounts(msgspec.Struct, kw_only=True):
    """Request counts by outcome."""

    sent: int = 0
    first_try: int = 0
    """Succeeded on the first attempt."""
    retried: int = 0
    """Succeeded after a retry."""
    failed: int = 0
    """Timed out."""
    reasons: dict[str, int] = {}


class ConsistencyChecker:
    def __init__(self) -> None:
        self.counts = RequestCounts()
        self.violations: list[str] = []
        self._newest: dict[str, int] = {}
        self._written: dict[str, dict[int, str]] = {}

    @property
    def rooms(self) -> list[str]:
        """Return the rooms that were opened."""
        return list(self._newest)

    def newest(self, room: str) -> int:
        """Return the latest version seen, a lower bound for later responses."""
        return self._newest.get(room, 0)

    def record_open(self, room: Room, by: str) -> None:
        """Record a new room."""
        if room.id in self._newest:
            self._add_violation(f"{room.id} was opened twice, the second time by {by}.")
        self._newest[room.id] = room.version

    def record_write(self, room: Room, by: str, *, since: int) -> None:
        """Check a write. `since` was the latest version when it was sent."""
        written = self._written.setdefault(room.id, {})
        if room.version in written:
            other = written[room.version]
            self._add_violation(f"{other} and {by} both wrote version {room.version} of {room.id}.")
        written[room.version] = by
        self._check_version(room, by, is_new=room.version > since, since=since)

    def record_read(self, room: Room, by: str, *, since: int) -> None:
        """Check a read. `since` was the latest version when it was sent."""
        self._check_version(room, by, is_new=room.version >= since, since=since)

    def record_lost(self, room: str) -> None:
        """Record that no member knows the room."""
        self._add_violation(f"{room} is lost: no member knows it.")

    def record_unavailable(self, errors: Mapping[str, str]) -> None:
        """Record rooms that are still unavailable after all faults were cleared."""
        for room, reason in errors.items():
            self._add_violation(f"{room} is unavailable at the end: {reason}")

    def _check_version(self, room: Room, by: str, *, is_new: bool, since: int) -> None:
        if not is_new:
            self._add_violation(
                f"{by} showed version {room.version} of {room.id} after version {since}."
            )
        self._newest[room.id] = max(self.newest(room.id), room.version)

    def _add_violation(self, message: str) -> None:
        if len(self.violations) < VIOLATIONS_MAX:
            self.violations.append(message)
