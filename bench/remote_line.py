"""A long line between a client and a server on this machine.

All connections share its bandwidth, and opening one costs a round trip. TCP's slow start is left out.
"""

import asyncio
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

_CHUNK_BYTES = 1 << 16


@contextmanager
def remote_line(port: int, *, round_trip_s: float, bits_per_s: float) -> Iterator[int]:
    """Yield a port on loopback that leads to `port`."""
    up, down = (_Direction(round_trip_s / 2, bits_per_s / 8) for _ in range(2))

    async def connect(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(asyncio.CancelledError):
            await asyncio.sleep(round_trip_s)
            far_reader, far_writer = await asyncio.open_connection("127.0.0.1", port)
            await asyncio.gather(up.carry(reader, far_writer), down.carry(far_reader, writer))

    with asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner:
        server, loop = runner.run(asyncio.start_server(connect, "127.0.0.1", 0)), runner.get_loop()
        thread = threading.Thread(target=loop.run_forever)
        thread.start()
        try:
            yield server.sockets[0].getsockname()[1]
        finally:
            loop.call_soon_threadsafe(loop.stop)
            thread.join()
            server.close()


class _Direction:
    def __init__(self, delay_s: float, bytes_per_s: float) -> None:
        self._delay_s = delay_s
        self._bytes_per_s = bytes_per_s
        self._free_s = 0.0

    async def carry(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        loop = asyncio.get_running_loop()
        with suppress(ConnectionError):
            while chunk := await reader.read(_CHUNK_BYTES):
                # Each chunk has a later time than the one before it, which keeps their order.
                self._free_s = max(self._free_s, loop.time()) + len(chunk) / self._bytes_per_s
                loop.call_at(self._free_s + self._delay_s, _deliver, writer, chunk)
        loop.call_at(max(self._free_s, loop.time()) + 2 * self._delay_s, writer.close)


def _deliver(writer: asyncio.StreamWriter, chunk: bytes) -> None:
    if not writer.is_closing():
        writer.write(chunk)
