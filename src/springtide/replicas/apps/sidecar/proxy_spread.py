"""Makes the HTTP/2 clients of a serving pod connect again, so that a new pod gets some of them.

HAProxy cannot end an HTTP/2 connection by its age, so a reload sends the GOAWAY. Its limit on a
connection's calls would not move long calls, and would also reach clients that fail at a GOAWAY.
For HTTP/1, the proxy's configuration does all the work.
"""

import asyncio
import math
from contextlib import suppress
from typing import Final

from springtide.base.clock import WallClock
from springtide.replicas.apps.sidecar.proxy_drain import WORKERS_MAX
from springtide.replicas.apps.sidecar.proxy_socket import ProxyError, ProxySocket
from springtide.replicas.wire.haproxy import ProxyWorker

ROUND_S: Final = 5.0
"""Rounds follow the wall clock, so all pods have paused before the first GOAWAY.

A pod that reloaded later would also send away the clients that it had just got from the others.
"""
PAUSE_S: Final = 0.3
"""A gRPC client in Python hangs for good if GOAWAY arrives during its handshake.

So for this long before a reload, new connections wait for the next worker.
"""
HTTP1_QUIET_S: Final = 60.0
"""A reload closes idle HTTP/1 connections unannounced, which fails a request that is on its way."""
SERVING_WORKERS_MAX: Final = WORKERS_MAX - 2
"""The rest is for the reloads of a drain."""


class ProxySpread:
    """It holds `lock` during a reload."""

    def __init__(self, socket: ProxySocket, wall_clock: WallClock) -> None:
        self._socket = socket
        self._wall_clock = wall_clock
        self._last = ProxyWorker(pid=0)
        self._http1_s = -math.inf
        self._needs_reload = False
        # The sidecar may have restarted during a pause.
        self._may_be_paused = True
        self._round: asyncio.Task[None] | None = None
        self.lock = asyncio.Lock()

    async def update(self, workers: list[ProxyWorker], *, is_closing: bool) -> None:
        """Act on a reading. Raises ProxyError."""
        now_s, current = asyncio.get_running_loop().time(), workers[0]
        last, self._last = self._last, current
        if last.pid != current.pid:
            last = ProxyWorker(pid=current.pid)
        if current.kept or current.kept_total != last.kept_total:
            self._http1_s = now_s
        # A rare short call is no load, and the clients of old workers have had their GOAWAY.
        has_calls = current.http2 > 0 and last.http2 > 0
        has_http1 = now_s < self._http1_s + HTTP1_QUIET_S
        # The oldest worker ends within one of the longest calls, which is soon enough for those.
        has_room = len(workers) < SERVING_WORKERS_MAX
        self._needs_reload = has_calls and has_room and not has_http1 and not is_closing
        if self._round is not None and not self._round.done():
            return
        if self._may_be_paused:
            await self._resume()
        if self._needs_reload:
            self._round = asyncio.create_task(self._reload_at_next_round())

    def close(self) -> None:
        if self._round is not None:
            self._round.cancel()

    async def _reload_at_next_round(self) -> None:
        await asyncio.sleep(ROUND_S - self._wall_clock.unix_s() % ROUND_S)
        # The next reading reports a proxy that fails.
        with suppress(ProxyError):
            if not self._needs_reload or not await self._socket.is_goaway_safe():
                return
            self._may_be_paused = True
            try:
                await self._socket.set_paused(is_paused=True)
                await asyncio.sleep(PAUSE_S)
                async with self.lock:
                    if self._needs_reload:
                        await self._socket.reload()
            finally:
                # If the reload fails, the paused worker is still the current one.
                await self._resume()

    async def _resume(self) -> None:
        await self._socket.set_paused(is_paused=False)
        self._may_be_paused = False
