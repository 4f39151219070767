"""An append-only JSON Lines journal, locked against concurrent writers.

Entries reach the kernel before a response is sent, so they survive SIGKILL. There is no fsync or
replication: power or disk loss can lose rooms.
"""

import fcntl
import os
from pathlib import Path

import msgspec

from examples.rooms.book import JournalEntry
from springtide.base.errors import SpringtideError

_MODE = 0o644


class JournalLockedError(SpringtideError):
    """Another process holds the journal's lock."""


class FileJournal:
    def __init__(self, path: Path) -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        self._encoder = msgspec.json.Encoder()
        self._path = path
        self._file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND, _MODE)
        try:
            fcntl.flock(self._file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            os.close(self._file)
            raise JournalLockedError(
                f"{path} is locked by another process; stop it first."
            ) from None

    def entries(self) -> list[JournalEntry]:
        """Return all entries. A torn last line was never acknowledged and is truncated."""
        written = self._path.read_bytes()
        complete, _, torn = written.rpartition(b"\n")
        if torn:
            os.truncate(self._path, len(written) - len(torn))
        decoder = msgspec.json.Decoder(JournalEntry)
        return [decoder.decode(line) for line in complete.splitlines()]

    def append(self, entry: JournalEntry) -> None:
        os.write(self._file, self._encoder.encode(entry) + b"\n")

    def close(self) -> None:
        """Close the file and release the lock."""
        os.close(self._file)
