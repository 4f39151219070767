"""Counts requests in light mode, where no health URL tells a stopped server from a wrong port."""

import asyncio
import math
from typing import Final
from urllib.parse import urlsplit

from springtide.edge.http import HttpError
from springtide.edge.http.callback_client import CallbackClient
from springtide.edge.json_log import Log
from springtide.replicas.apps.sidecar.arrivals import STILL_ARRIVING, ArrivalWatch
from springtide.replicas.apps.sidecar.requests import (
    EmptyPageError,
    Remedies,
    RequestCounter,
    is_refused,
    is_unavailable,
)
from springtide.replicas.wire.config.member import RequestsEntry

DRAIN_GAP_S: Final = 5.0
"""A drain asks at every poll, so a longer gap means that it has ended, and the pod has stayed."""
_REMEDIES: Final = Remedies(
    url="--metrics-url",
    gauges="--gauge",
    denied="set --metrics-url to a page that needs none",
    late="set --metrics-url to a quicker page",
)


class LightCounter(RequestCounter):
    """The hook sets `is_pod_unready` from the pod's status."""

    def __init__(self, entry: RequestsEntry, client: CallbackClient, *, log: Log) -> None:
        super().__init__(entry, client, _REMEDIES)
        self._log = log
        self._asked_s = -math.inf
        self.is_pod_unready = False
        self._ever_counted: set[str] = set()
        self._counted_since_refusal: set[str] = set()

    async def is_idle_now(self) -> bool:
        """Only a drain asks this, and only once the proxies' delay has passed."""
        loop = asyncio.get_running_loop()
        if self._arrivals is None or loop.time() > self._asked_s + DRAIN_GAP_S:
            self._arrivals = ArrivalWatch(self._meters, loop.time())
        is_idle = await super().is_idle_now()
        self._asked_s = loop.time()
        if self._arrivals.update():
            self._log("requests_still_arriving", is_fault=True, message=STILL_ARRIVING)
        return is_idle

    async def is_gone(self, error: HttpError) -> bool:
        # The page may be that of an exporter, which outlives the worker.
        if is_refused(error) and self.is_pod_unready:
            return True
        return await super().is_gone(error)

    async def _is_down(self, url: str, error: HttpError) -> bool:
        if is_refused(error):
            return url in self._ever_counted or self.is_pod_unready
        # A server that has been serving responds with 503 because it is overloaded or draining.
        is_loading = is_unavailable(error) and url not in self._counted_since_refusal
        return is_loading and self.is_pod_unready

    async def _fetch(self, url: str) -> float:
        try:
            count = await super()._fetch(url)
        except EmptyPageError:
            if not self._is_tgi_page(url):
                raise
            count = 0.0
        except HttpError as error:
            if is_refused(error):
                self._counted_since_refusal.discard(url)
            raise
        self._ever_counted.add(url)
        self._counted_since_refusal.add(url)
        return count

    def _is_tgi_page(self, url: str) -> bool:
        """TGI's page is empty until its first request. Its other paths can be so under any load."""
        is_tgi = all(gauge.startswith("tgi_") for gauge in self._entry.gauges)
        return is_tgi and urlsplit(url).path == "/metrics"
