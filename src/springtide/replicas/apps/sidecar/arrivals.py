"""Notices that a draining server keeps getting new requests, so that waiting will not end them."""

import math
from collections.abc import Mapping
from typing import Final

from springtide.replicas.apps.sidecar.request_meter import PageReading, RequestMeter

LASTING_S: Final = 5.0
"""Arrivals must be this far apart: one late burst does not hold up a drain."""
GAUGE_LAG_S: Final = 2.0
"""How long the gauges may still show a request that the counters have as ended."""
STILL_ARRIVING: Final = (
    "New requests keep arriving at this draining pod, so a longer timeout will not help. Clients "
    "keep their connections to it, or a router or queue still feeds it. For HTTP or gRPC, run "
    "`springtide replicas inject` again with --proxy. Otherwise give the server a drain URL that "
    "makes it stop taking work."
)


class ArrivalWatch:
    """Watches the readings of one drain from `start_s`, when the proxies have dropped the pod."""

    def __init__(self, meters: Mapping[str, RequestMeter], start_s: float) -> None:
        self._meters = meters
        self._start_s = start_s
        self._peaks: dict[str, float] = {}
        self._previous: dict[str, PageReading] = {}
        self._first_arrival_s = math.inf
        self.keep_arriving = False

    def update(self) -> bool:
        """Take the last readings. Return True once, when they show that requests keep arriving."""
        if self.keep_arriving:
            return False
        for url, meter in self._meters.items():
            reading = meter.last
            if reading is None or reading.at_s < self._start_s:
                continue
            if self._shows_arrival(url, reading):
                self._first_arrival_s = min(self._first_arrival_s, reading.at_s)
                self.keep_arriving |= reading.at_s >= self._first_arrival_s + LASTING_S
        return self.keep_arriving

    def _shows_arrival(self, url: str, now: PageReading) -> bool:
        previous = self._previous.setdefault(url, now)
        if previous.ended is None:
            self._previous[url] = now
            return now.shown > previous.shown
        if now.at_s < previous.at_s + GAUGE_LAG_S:
            return False
        self._previous[url] = now
        # Only an arrival raises the sum of ended and shown requests. Compare it with its peak,
        # because a request may be in neither gauge as it leaves the queue.
        peak = self._peaks.get(url, previous.ended.count + previous.shown)
        self._peaks[url] = max(peak, previous.ended.count + now.shown)
        return self._peaks[url] > peak
