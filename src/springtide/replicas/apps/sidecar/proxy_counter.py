"""Counts requests at the pod's proxy, in place of a metrics page, and drains it in both modes."""

import asyncio
from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from springtide.edge.http import HttpError
from springtide.edge.http.callback_client import CallbackClient
from springtide.edge.json_log import Log
from springtide.edge.machine import MachineWallClock
from springtide.replicas.apps.sidecar.arrivals import ArrivalWatch
from springtide.replicas.apps.sidecar.listener_watch import has_listener
from springtide.replicas.apps.sidecar.page_samples import EndedRequests
from springtide.replicas.apps.sidecar.proxy_drain import ProxyDrain
from springtide.replicas.apps.sidecar.proxy_socket import ProxyError, ProxySocket
from springtide.replicas.apps.sidecar.proxy_spread import ProxySpread
from springtide.replicas.apps.sidecar.request_meter import PageReading
from springtide.replicas.apps.sidecar.requests import (
    Remedies,
    RequestCounter,
    UnhealthyServerError,
    is_refused,
)
from springtide.replicas.model.limits import PROXY_DELAY_S
from springtide.replicas.wire.config.member import RequestsEntry
from springtide.replicas.wire.haproxy import ProxyWorker

STILL_ROUTED: Final = (
    "New requests keep arriving at this draining pod, although its proxy ends their connections. "
    "A Service or a router still leads here: it may have no other ready pod, or in the full mode "
    "not select the sidecar's two labels."
)
_REMEDIES: Final = Remedies(url="", gauges="", denied="", late="see the proxy's log")


class ProxyCounter(RequestCounter):
    """The mode sets `is_draining`. Of `entry`, only the health check and the quiet time apply."""

    def __init__(
        self, socket: ProxySocket, entry: RequestsEntry | None, client: CallbackClient, *, log: Log
    ) -> None:
        entry = replace(entry or RequestsEntry(url="", gauges=()), url=socket.path)
        super().__init__(entry, client, _REMEDIES)
        self._socket = socket
        self._log = log
        self._drain = ProxyDrain(socket, log=log)
        self._spread = ProxySpread(socket, MachineWallClock())
        self._server_ports: list[int] = []
        self._totals: dict[int, int] = {}
        self._begun = 0
        self._watched_pid = 0
        self.is_draining: Callable[[], bool] = lambda: False

    @property
    def has_health(self) -> bool:
        """The proxy counts while the server is still loading."""
        return True

    async def require_health(self) -> None:
        if not await self._is_server_listening():
            raise UnhealthyServerError(f"nothing listens on the port {self._server_ports[0]}")
        await super().require_health()

    async def is_gone(self, _error: HttpError) -> bool:
        try:
            return not await self._is_server_listening()
        except ProxyError:
            return False

    def close(self) -> None:
        super().close()
        self._spread.close()

    async def _is_server_listening(self) -> bool:
        if not self._server_ports:
            self._server_ports = await self._socket.server_ports()
        return any([await has_listener(port) for port in self._server_ports])

    def _is_idle(self) -> bool:
        return super()._is_idle() and not self._drain.is_pending

    async def _is_down(self, _url: str, failure: HttpError, /) -> bool:
        """A proxy that has ended leaves its socket behind. A wrong path has none."""
        return is_refused(failure)

    async def _fetch(self, url: str) -> float:
        """All readers share this call. With the lock, no reading meets one of our reloads."""
        try:
            async with self._spread.lock:
                workers = await self._socket.workers()
                await self._drain.update(workers, is_draining=self.is_draining())
                await self._spread.update(workers, is_closing=self._drain.is_closing)
        except ProxyError:
            self._drain.is_pending = False
            raise
        requests = sum(worker.requests for worker in workers)
        # Short requests pass between two readings, so an idle server's total must stand still.
        for worker in workers:
            self._begun += max(worker.requests_total - self._totals.get(worker.pid, 0), 0)
        self._totals = {worker.pid: worker.requests_total for worker in workers}
        now_s, ended = asyncio.get_running_loop().time(), EndedRequests(self._begun - requests, 0)
        self._meters[url].add(PageReading(at_s=now_s, shown=requests, ended=ended))
        self._watch_arrivals(workers[0], now_s)
        return requests

    def _watch_arrivals(self, current: ProxyWorker, now_s: float) -> None:
        """Until the first reload, each kept connection may rightly bring one more request."""
        is_first = current.pid == self._watched_pid and self._drain.is_pending
        if self._arrivals is None or not self.is_draining() or is_first:
            self._watched_pid = current.pid
            self._arrivals = ArrivalWatch(self._meters, now_s + PROXY_DELAY_S)
        elif self._arrivals.update():
            self._log("requests_still_arriving", is_fault=True, message=STILL_ROUTED)

    async def _report_arrivals(self, _controller: object) -> None:
        """Each reading has done that."""
