"""Room state backed by a write-ahead journal."""

import asyncio

from examples.rooms.book import (
    JournalEntry,
    RoomBook,
    RoomReceived,
    TransferAborted,
    TransferCompleted,
)
from examples.rooms.dependencies import Journal
from springtide.replicas.member.migration import InFlight


class DurableRooms:
    def __init__(self, journal: Journal) -> None:
        self._journal = journal
        self._moved = asyncio.Event()
        self.book = RoomBook()
        self.requests = InFlight()
        self.offering: set[tuple[str, str]] = set()
        """Rooms that are being offered, and to whom."""
        for entry in journal.entries():
            self.book.apply(entry)
        self.has_restored = self.book.owned > 0

    def write(self, entry: JournalEntry) -> None:
        """Append an entry to the journal, then apply it."""
        self._journal.append(entry)
        self.book.apply(entry)
        if isinstance(entry, TransferCompleted | TransferAborted | RoomReceived):
            self._moved.set()
            self._moved = asyncio.Event()

    async def wait_for_transfer(self, *, timeout_s: float) -> None:
        """Wait until any transfer finishes or the timeout expires."""
        moved = self._moved
        try:
            async with asyncio.timeout(timeout_s):
                await moved.wait()
        except TimeoutError:
            pass
