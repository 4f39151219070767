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

    asked: int = 0
    at_first: int = 0
    """Succeeded on the first attempt."""
    again: int = 0
    """Succeeded after a retry."""
    failed: int = 0
    """Timed out."""
    why: dict[str, int] = {}


class ConsistencyChecker:
    def __init__(self) -> None:
        self.tally = RequestCounts()
        self.wrongs: list[str] = []
        self._newest: dict[str, int] = {}
        self._written: dict[str, dict[int, str]] = {}

    @property
    def rooms(self) -> list[str]:
        """Return the rooms that were opened."""
        return list(self._newest)

    def newest(self, room: str) -> int:
        """Return the latest version seen, a lower bound for later responses."""
        return self._newest.get(room, 0)

    def opened(self, room: Room, by: str) -> None:
        """Record a new room."""
        if room.id in self._newest:
            self._wrong(f"{room.id} was opened twice, the second time by {by}.")
        self._newest[room.id] = room.version

    def wrote(self, room: Room, by: str, *, since: int) -> None:
        """Check a write. `since` was the latest version when it was sent."""
        written = self._written.setdefault(room.id, {})
        if room.version in written:
            other = written[room.version]
            self._wrong(f"{other} and {by} both wrote version {room.version} of {room.id}.")
        written[room.version] = by
        self._saw(room, by, is_new=room.version > since, since=since)

    def looked(self, room: Room, by: str, *, since: int) -> None:
        """Check a read. `since` was the latest version when it was sent."""
        self._saw(room, by, is_new=room.version >= since, since=since)

    def lost(self, room: str) -> None:
        """Record that no member knows the room."""
        self._wrong(f"{room} is lost: no member knows it.")

    def gone(self, answers: Mapping[str, str]) -> None:
        """Record rooms that are still unavailable after all faults were cleared."""
        for room, why in answers.items():
            self._wrong(f"{room} is unavailable at the end: {why}")

    def _saw(self, room: Room, by: str, *, is_new: bool, since: int) -> None:
        if not is_new:
            self._wrong(f"{by} showed version {room.version} of {room.id} after version {since}.")
        self._newest[room.id] = max(self.newest(room.id), room.version)

    def _wrong(self, words: str) -> None:
        if len(self.wrongs) < VIOLATIONS_MAX:
            self.wrongs.append(words)
