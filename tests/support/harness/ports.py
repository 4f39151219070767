"""Loopback ports for programs that tests start."""

import itertools
import os
import socket
from contextlib import suppress

# Below the ephemeral range, so that the kernel cannot hand a port out before the program binds it.
# Each xdist worker has its own block.
_BLOCK = 256
_WORKER = int(os.environ.get("PYTEST_XDIST_WORKER", "gw-1").removeprefix("gw")) + 1
_FIRST = 12_000 + _WORKER % 64 * _BLOCK
_PORTS = itertools.cycle(range(_FIRST, _FIRST + _BLOCK))


def free_port():
    """Return a port that is unused and was not returned recently."""
    for port in itertools.islice(_PORTS, _BLOCK):
        with suppress(OSError), socket.create_server(("127.0.0.1", port)):
            return port
    raise OSError(f"All {_BLOCK} ports from {_FIRST} are in use.")
