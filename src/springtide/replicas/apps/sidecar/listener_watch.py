"""Notices that a server in the same network namespace has restarted, however quickly.

A new process opens a new listening socket, and Linux lists each socket with its inode. This needs
nothing from the server or the store, and holds no connection that could block a simple server.
"""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

SOCKET_TABLES: Final = (Path("/proc/net/tcp"), Path("/proc/net/tcp6"))
_LISTENING: Final = "0A"


class ListenerWatch:
    """Follows the sockets that listen on a URL's port. Outside Linux it sees none."""

    def __init__(self, url: str) -> None:
        parts = urlsplit(url)
        self._port = parts.port or (443 if parts.scheme == "https" else 80)
        self._inodes: set[str] = set()

    def has_new_socket(self) -> bool:
        """Return whether a socket has begun to listen since the last call."""
        known = self._inodes
        self._inodes = set()
        for table in SOCKET_TABLES:
            with suppress(OSError):
                self._inodes.update(self._read(table))
        return not self._inodes <= known

    def _read(self, table: Path) -> Iterator[str]:
        with table.open(encoding="ascii") as rows:
            rows.readline()
            for row in rows:
                fields = row.split()
                address, state, inode = fields[1], fields[3], fields[9]
                # Listeners come first, so a server's many connections need not be read.
                if state != _LISTENING:
                    return
                if address.endswith(f":{self._port:04X}"):
                    yield inode
