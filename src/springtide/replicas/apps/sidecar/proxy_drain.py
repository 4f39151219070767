"""Makes the clients of the pod's proxy leave, without failing a request.

1. Each HTTP/1 response says `Connection: close`, which moves the clients that are active.
2. A reload sends GOAWAY to those of HTTP/2, and closes the idle connections. One of these would
   otherwise bring its next request to a server that is shutting down.
"""

import asyncio
import math
from typing import Final

from springtide.edge.json_log import Log
from springtide.replicas.apps.sidecar.proxy_socket import ProxySocket
from springtide.replicas.member.problems import ProblemLog
from springtide.replicas.model.limits import PROXY_DELAY_S
from springtide.replicas.wire.haproxy import ProxyWorker

QUIET_S: Final = 2.0
"""A client that has just had a response may be sending its next request."""
GOAWAY_DELAY_S_MAX: Final = 300.0
"""An endless HTTP/1 stream must not keep the clients of HTTP/2 until the pod is killed."""
RELOAD_GAP_S: Final = 5.0
REFUSED_S: Final = 10.0
"""How long clients are sent away after the server has refused one."""
WORKERS_MAX: Final = 6
"""An old worker keeps its memory until its last request ends."""


class ProxyDrain:
    """`is_pending` while a draining pod has connections that a reload is still to end."""

    def __init__(self, socket: ProxySocket, *, log: Log) -> None:
        self._socket = socket
        self._log = log
        self._problems = ProblemLog(log, "proxy_not_reloaded")
        self._last: ProxyWorker | None = None
        self._is_closing: bool | None = None
        self._first_pid = self._reloaded_pid = 0
        self._closing_s = self._refused_s = self._reload_due_s = -math.inf
        self.is_pending = False

    @property
    def is_closing(self) -> bool:
        return bool(self._is_closing)

    async def update(self, workers: list[ProxyWorker], *, is_draining: bool) -> None:
        """Act on a reading. Raises ProxyError."""
        now_s, current = asyncio.get_running_loop().time(), workers[0]
        last, self._last = self._last or current, current
        # A crash of the server would have ended a gRPC channel. Now the channel outlives it.
        if current.http2_refused_total > last.http2_refused_total:
            self._refused_s = now_s
        if not is_draining and now_s >= self._refused_s + REFUSED_S:
            await self._keep_connections()
            return
        # This is repeated, because a worker that starts has it off.
        await self._socket.set_closing(is_closing=True)
        if not self._is_closing:
            self._log("proxy_closes_connections")
            self._is_closing, self._closing_s, self._first_pid = True, now_s, current.pid
            # An earlier GOAWAY would make clients connect to this pod again.
            self._reload_due_s = now_s + (PROXY_DELAY_S if is_draining else QUIET_S)
        # A reload would close these connections unannounced, just as their clients reuse them.
        has_kept = current.kept or last.kept or current.kept_total > last.kept_total
        is_overdue = current.http2_total and now_s >= self._closing_s + GOAWAY_DELAY_S_MAX
        if has_kept and not is_overdue:
            self._reload_due_s = max(self._reload_due_s, now_s + QUIET_S)
        await self._reload_if_due(workers, now_s)

    async def _keep_connections(self) -> None:
        # At the start it is unknown, since the sidecar may have restarted during a drain.
        if self._is_closing is not False:
            await self._socket.set_closing(is_closing=False)
            self._log("proxy_keeps_connections")
        self._is_closing = self.is_pending = False

    async def _reload_if_due(self, workers: list[ProxyWorker], now_s: float) -> None:
        current = workers[0]
        may_keep = current.pid == self._first_pid or current.kept_total or current.http2_total
        needs_reload = bool(current.connections and may_keep) and len(workers) < WORKERS_MAX
        has_failed = current.pid == self._reloaded_pid
        # A reload that fails is repeated, but must not keep an idle pod.
        self.is_pending = needs_reload and not has_failed
        if not has_failed:
            # A restarted container uses the same process IDs again.
            self._reloaded_pid = 0
            self._problems.clear()
        if not needs_reload or now_s < self._reload_due_s:
            return
        if has_failed:
            self._problems.report("The proxy did not reload, so HTTP/2 clients stay; see its log.")
        self._reloaded_pid, self._reload_due_s = current.pid, now_s + RELOAD_GAP_S
        await self._socket.reload()
        await self._socket.set_closing(is_closing=True)
