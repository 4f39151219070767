"""Notices that a server in the same network namespace listens, or has restarted, however quickly.

A new process opens a new listening socket, and Linux lists each socket with its inode. This needs
nothing from the server or the store, and holds no connection that could block a simple server.
"""

import asyncio
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

SOCKET_TABLES: Final = (Path("/proc/net/tcp"), Path("/proc/net/tcp6"))
CONNECT_S_MAX: Final = 1.0
_LISTENING: Final = "0A"


class ListenerWatch:
    """Follows the sockets that listen on a URL's port. Outside Linux it sees none."""

    def __init__(self, url: str) -> None:
        parts = urlsplit(url)
        self._port = parts.port or (443 if parts.scheme == "https" else 80)
        self._inodes: set[str] = set()

    def has_new_socket(self) -> bool:
        """Return whether a socket has begun to listen since the last call."""
        known, self._inodes = self._inodes, _listening_inodes(self._port)
        return not self._inodes <= known


async def has_listener(port: int) -> bool:
    """The tables come first, since a server may log each connection that brings no request."""
    if _listening_inodes(port):
        return True
    # A sandbox such as gVisor has other tables.
    try:
        async with asyncio.timeout(CONNECT_S_MAX):
            _, writer = await asyncio.open_connection("127.0.0.1", port)
    except OSError:
        return False
    writer.close()
    return True


def _listening_inodes(port: int) -> set[str]:
    inodes: set[str] = set()
    for table in SOCKET_TABLES:
        with suppress(OSError):
            inodes.update(_read(table, port))
    return inodes


def _read(table: Path, port: int) -> Iterator[str]:
    with table.open(encoding="ascii") as rows:
        rows.readline()
        for row in rows:
            fields = row.split()
            address, state, inode = fields[1], fields[3], fields[9]
            # Listeners come first, so a server's many connections need not be read.
            if state != _LISTENING:
                return
            if address.endswith(f":{port:04X}"):
                yield inode
