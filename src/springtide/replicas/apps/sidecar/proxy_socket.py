"""A client of the master socket of the pod's HAProxy, which reaches all of its workers."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import closing, suppress
from typing import Final

from springtide.edge.http import HttpError
from springtide.replicas.wire import haproxy
from springtide.replicas.wire.haproxy import ProxyWorker

ANSWER_S_MAX: Final = 3.0
OLD_WORKER_ANSWER_S_MAX: Final = 1.0
"""The master may never answer for a worker that exits just then. This leaves time to ask again."""
RETRY_S: Final = 0.1
RETRY_S_MAX: Final = 2.0
"""The socket fails for a moment during a reload, and a worker may exit while it is asked."""


class ProxyError(HttpError):
    """The proxy gave no usable answer. Callers treat that as they do a page that fails."""


class ProxySocket:
    def __init__(self, path: str) -> None:
        self.path = path

    async def workers(self) -> list[ProxyWorker]:
        """The current worker is the first. The others finish requests from before a reload."""

        async def read() -> list[ProxyWorker]:
            workers: list[ProxyWorker] = []
            for pid in haproxy.read_pids(await self._send(haproxy.SHOW_WORKERS)):
                timeout_s = OLD_WORKER_ANSWER_S_MAX if workers else ANSWER_S_MAX
                answer = await self._send(f"@!{pid} {haproxy.SHOW_STATS}", timeout_s)
                workers.append(haproxy.read_worker(pid, answer))
            return workers

        return await self._retry(read)

    async def server_ports(self) -> list[int]:
        async def read() -> list[int]:
            return haproxy.read_server_ports(await self._send(f"@1 {haproxy.SHOW_PORTS}"))

        return await self._retry(read)

    async def is_goaway_safe(self) -> bool:
        """Whether every HTTP/2 client of the current worker finishes its calls after a GOAWAY."""

        async def read() -> bool:
            return haproxy.read_goaway_safe(await self._send(f"@1 {haproxy.SHOW_GOAWAY_SAFE}"))

        return await self._retry(read)

    async def set_closing(self, *, is_closing: bool) -> None:
        """Set whether each HTTP/1 response ends its connection. A reload turns that off."""
        await self._set(haproxy.closing_command(is_closing=is_closing))

    async def set_paused(self, *, is_paused: bool) -> None:
        """Set whether new connections wait in the kernel's queue. A reload turns that off."""
        await self._set(haproxy.pausing_command(is_paused=is_paused))

    async def _set(self, command: str) -> None:
        async def write() -> None:
            answer = await self._send(f"@1 {command}")
            if answer.strip():
                raise ValueError(f"it answers {answer.strip()!r}")

        await self._retry(write)

    async def reload(self) -> None:
        """Start a new worker. The old one sends GOAWAY, and closes each connection that is idle."""
        # HAProxy before 2.7 gives no answer, so only the list of workers tells the result.
        with suppress(OSError):
            await self._send("reload")

    async def _retry[T](self, call: Callable[[], Awaitable[T]]) -> T:
        loop = asyncio.get_running_loop()
        deadline_s = loop.time() + RETRY_S_MAX
        while True:
            try:
                return await call()
            except (OSError, ValueError) as error:
                if loop.time() >= deadline_s:
                    reason = str(error) or "no answer in time"
                    raise ProxyError(
                        f"the proxy at {self.path} fails ({reason}); see its container's log"
                    ) from error
            await asyncio.sleep(RETRY_S)

    async def _send(self, command: str, timeout_s: float = ANSWER_S_MAX) -> str:
        async with asyncio.timeout(timeout_s):
            reader, writer = await asyncio.open_unix_connection(self.path)
            with closing(writer):
                writer.write(f"{command}\n".encode())
                writer.write_eof()
                return (await reader.read()).decode(errors="replace")
