"""A member's dependencies, implemented for both processes and virtual time."""

from collections.abc import Callable
from typing import Protocol

import msgspec

from examples.rooms.book import JournalEntry
from examples.rooms.messages import Message, Response
from springtide.base.clock import Clock, WallClock
from springtide.base.errors import SpringtideError
from springtide.edge.json_log import Log
from springtide.replicas import Metrics
from springtide.replicas.store import Store


class PeerUnreachableError(SpringtideError):
    """No response arrived; the request may or may not have taken effect."""


class Peers(Protocol):
    """A client for other members."""

    async def request(self, address: str, message: Message, *, timeout_s: float) -> Response:
        """Return the response, or raise `PeerUnreachableError`."""
        ...


class Journal(Protocol):
    """A member's write-ahead log."""

    def entries(self) -> list[JournalEntry]:
        """Return all entries, oldest first."""
        ...

    def append(self, entry: JournalEntry) -> None:
        """Append an entry; once this returns, it survives a process crash."""
        ...


class Dependencies(msgspec.Struct, frozen=True, kw_only=True):
    store: Store
    clock: Clock
    wall_clock: WallClock
    log: Log
    journal: Journal
    peers: Peers
    metrics: Metrics
    drawn_permille: Callable[[], int] | None = None
    """A seeded source of jitter, for reproducible runs."""
