"""Counts the requests of an unmodified server from its own Prometheus metrics.

The count is the member's load and its stateful check. A server that refuses connections has no
requests, unless it passes its health check. A late page keeps its last count for a while; any other
failure leaves the count unknown. A server is idle once every reading for the quiet time has been a
timely 0, with request counters that stand still.
"""

import asyncio
import math
import re
from contextlib import suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, Never

import msgspec

from springtide.edge.http import HttpError
from springtide.edge.http.callback_client import CallbackClient
from springtide.edge.http.errors import HttpStatusError, MalformedHttpResponseError
from springtide.replicas.apps.sidecar.arrivals import STILL_ARRIVING, ArrivalWatch
from springtide.replicas.apps.sidecar.page_samples import (
    find_samples,
    gauge_values,
    is_declared_gauge,
    read_ended,
    resolve_gauges,
)
from springtide.replicas.apps.sidecar.request_meter import PageReading, RequestMeter
from springtide.replicas.apps.sidecar.slow_calls import LatePageError, MetricsPage
from springtide.replicas.model.limits import PROXY_DELAY_S
from springtide.replicas.store.errors import StoreFault
from springtide.replicas.wire.config.member import RequestsEntry, parse_gauge
from springtide.wire.origin import Origin

if TYPE_CHECKING:
    from springtide.replicas import ReplicaController

POLL_S: Final = 1.0
PAGE_S_MAX: Final = 300.0
"""How much longer a late page is awaited before it is requested again."""
PAGE_MIB_MAX: Final = 32
"""A data-parallel server repeats all its histograms for each engine."""
_QUOTED_BYTES_MAX: Final = 200
_CUMULATIVE_SUFFIX: Final = re.compile(r"_(total|sum|count|bucket)$")
_JSON_START: Final = re.compile(rb'\s*(\[|"|\{\s*(\}|"[^"]*"\s*:))')
"""A brace alone is not enough: a series with a quoted name starts with one too."""


class UnhealthyServerError(HttpError):
    """The server's health check failed."""


class EmptyPageError(MalformedHttpResponseError):
    """The metrics page has no content."""


class Remedies(msgspec.Struct, frozen=True, kw_only=True):
    """The parts of messages that name a mode's settings."""

    url: str
    gauges: str
    denied: str
    late: str


_REMEDIES: Final = Remedies(
    url="application.requests.url",
    gauges="application.requests",
    denied="put it in application.tokenFile",
    late="raise application.timeout",
)


class RequestCounter:
    """`load` is the number of requests at the last poll, or None if it is unknown.

    `in_flight` leaves out the requests that passed between polls, and is None for a late page too.
    """

    def __init__(
        self, entry: RequestsEntry, client: CallbackClient, remedies: Remedies = _REMEDIES
    ) -> None:
        self._remedies = remedies
        self._entry = entry
        self._client = client
        self._quiet_s = entry.quiet_ms(Origin(source="application")) / 1000
        self._pages = [
            MetricsPage(url, self._fetch, late_s=client.timeout_s, late_remedy=remedies.late)
            for url in entry.urls
        ]
        self._meters = {url: RequestMeter() for url in entry.urls}
        self._arrivals: ArrivalWatch | None = None
        self._empty_since_s: float | None = None
        self._is_loading = False
        self.load: float | None = None
        self.in_flight: int | None = None

    @property
    def has_health(self) -> bool:
        """Whether a health check decides if the server takes requests. Otherwise its pages do."""
        return bool(self._entry.health)

    @property
    def has_counted(self) -> bool:
        """Whether every page has given a count at some time. A refusal that is taken as 0 is none."""
        return all(page.has_counted for page in self._pages)

    @property
    def keep_arriving(self) -> bool:
        """Whether new requests have kept arriving during the last drain."""
        return self._arrivals is not None and self._arrivals.keep_arriving

    async def require_gauges(self) -> None:
        """Raise HttpError unless the server exports its gauges, as it does once loaded, or is busy."""
        for reading in await self._read_pages():
            if isinstance(reading, HttpError) and not isinstance(reading, LatePageError):
                raise reading

    async def require_health(self) -> None:
        """Raise HttpError if the health check fails. A server with a dead engine still has gauges."""
        if self._entry.health:
            try:
                await self._client.get(self._entry.health)
            except HttpStatusError as error:
                raise UnhealthyServerError(str(error)) from error

    async def has_requests(self) -> bool:
        """Return whether the server is busy, or was within the quiet time; raise HttpError if unknown."""
        await self.count()
        return not self._is_idle()

    def was_idle(self) -> bool:
        """Return whether the last poll found no work. This does not wait for a slow page."""
        return self._is_loading or self._is_idle()

    def _is_idle(self) -> bool:
        since_s = self._empty_since_s
        return since_s is not None and asyncio.get_running_loop().time() >= since_s + self._quiet_s

    async def wait_until_idle(self) -> None:
        """Wait until the server is known to be idle."""
        while not await self.is_idle_now():  # noqa: ASYNC110 - the server can only be polled
            await asyncio.sleep(POLL_S)

    async def is_idle_now(self) -> bool:
        """Return whether a reading that begins after this call shows an idle server."""
        for page in self._pages:
            await page.finish_request()
        try:
            return not await self.has_requests()
        except HttpError:
            return False

    async def is_gone(self, error: HttpError) -> bool:
        """Return whether another URL of the application failed because no server runs."""
        if not is_refused(error) and not isinstance(error, HttpStatusError):
            return False
        for url, reading in zip(self._entry.urls, await self._read_pages(), strict=True):
            if not isinstance(reading, HttpError) or not await self._is_down(url, reading):
                return False
        return True

    async def run(self, controller: ReplicaController) -> Never:
        """Keep `load` current until cancelled, and report each new problem."""
        try:
            await self._poll(controller)
        finally:
            self.close()

    def close(self) -> None:
        for page in self._pages:
            page.cancel()

    async def _poll(self, controller: ReplicaController) -> Never:
        reported = ""
        while True:
            try:
                self.load, problem = await self.count()
                self._is_loading = False
            except HttpError as error:
                # Some servers respond with 503 while they load. Until the member is Ready it gets no
                # traffic, so it must not make the total of the others unknown. Its record stays.
                self._is_loading = is_unavailable(error) and not controller.is_ready()
                self.load, problem = (0 if self._is_loading else None), str(error)
            if problem and problem != reported and not controller.snapshot().is_stopping:
                await controller.report(f"The server's requests cannot be read: {problem}.")
            reported = problem
            await self._report_arrivals(controller)
            if self._is_idle():
                await self._release(controller)
            await asyncio.sleep(POLL_S)

    async def _report_arrivals(self, controller: ReplicaController) -> None:
        """A victim drains long before any hook runs: from when it loses Target."""
        if controller.is_target():
            now_s = asyncio.get_running_loop().time()
            self._arrivals = ArrivalWatch(self._meters, now_s + POLL_S + PROXY_DELAY_S)
        elif self._arrivals is not None and self._arrivals.update():
            await controller.report(STILL_ARRIVING)

    async def _release(self, controller: ReplicaController) -> None:
        """A member that restarts above the desired count never drains, so its old record would stay."""
        if not controller.is_target() and not controller.is_ready():
            # The store's failure is logged, and the next poll repeats the call.
            with suppress(StoreFault):
                await controller.declare_recovered(holds_state=False, timeout_s=POLL_S)

    async def count(self) -> tuple[float, str]:
        """Return the requests of all servers, and the error of one that is late or down."""
        count, missed, is_active, problem = 0.0, 0.0, False, ""
        for url, reading in zip(self._entry.urls, await self._read_pages(), strict=True):
            if not isinstance(reading, HttpError):
                count += reading
                missed += self._meters[url].missed_load
                is_active |= self._meters[url].is_active
            elif isinstance(reading, LatePageError) and reading.load is not None:
                count += reading.load
                missed += self._meters[url].missed_load
                problem = str(reading)
            elif await self._is_down(url, reading):
                problem = str(reading)
            else:
                self._empty_since_s = None
                self.in_flight = None
                raise reading
        self.in_flight = None if problem else math.ceil(count)
        # The missed load is a mean of the past, which a drain need not wait for.
        if count > 0 or is_active:
            self._empty_since_s = None
        elif self._empty_since_s is None:
            self._empty_since_s = asyncio.get_running_loop().time()
        return count + missed, problem

    async def _is_down(self, _url: str, failure: HttpError, /) -> bool:
        """Confirm a refusal: a server whose page has the wrong port is healthy, and has requests."""
        if not is_refused(failure):
            return False
        if not self.has_health:
            return True
        try:
            await self.require_health()
        except HttpError as error:
            return isinstance(error, UnhealthyServerError) or is_refused(error)
        return False

    async def _read_pages(self) -> list[float | HttpError]:
        return await asyncio.gather(*(page.read() for page in self._pages))

    async def _fetch(self, url: str) -> float:
        timeout_s = self._client.timeout_s + PAGE_S_MAX
        try:
            page = await self._client.get(url, mib_max=PAGE_MIB_MAX, timeout_s=timeout_s)
        except HttpStatusError as error:
            if cause := _explain_status(error, self._remedies):
                raise MalformedHttpResponseError(url, f"code {error.status}, {cause}") from error
            raise
        except HttpError as error:
            if is_refused(error):
                self._meters[url].mark_down(asyncio.get_running_loop().time())
            raise
        if not page.strip():
            # This is not 0: a wrong URL, such as the health check's, is empty under any load.
            raise EmptyPageError(
                url,
                "the page is empty, as TGI's is until its first request; send one from the "
                f"server's startup probe, or correct {self._remedies.url}",
            )
        if _JSON_START.match(page):
            raise MalformedHttpResponseError(
                url,
                f"the page is JSON; set {self._remedies.url} to one in Prometheus's text format",
            )
        lines = page.decode(errors="replace").splitlines()
        gauges = resolve_gauges(lines, self._entry.gauges)
        shown = sum(_total(lines, gauge, url, self._remedies) for gauge in gauges)
        now_s = asyncio.get_running_loop().time()
        self._meters[url].add(PageReading(at_s=now_s, shown=shown, ended=read_ended(lines, gauges)))
        return shown


def _explain_status(error: HttpStatusError, remedies: Remedies) -> str:
    """Return the cause and remedy of a status that waiting will not change, or else nothing."""
    match error.status:
        case HTTPStatus.NOT_FOUND | HTTPStatus.NOT_IMPLEMENTED:
            return (
                "so the server has no metrics there; turn them on (llama.cpp: --metrics, SGLang: "
                f"--enable-metrics), or correct {remedies.url}"
            )
        case HTTPStatus.UNAUTHORIZED | HTTPStatus.FORBIDDEN:
            return f"so the API key is missing or wrong; {remedies.denied}"
        case HTTPStatus.BAD_REQUEST:
            text = error.body[:_QUOTED_BYTES_MAX].decode(errors="replace").strip()
            return f"with the response {text!r}; correct {remedies.url}"
        case _:
            return ""


def _total(lines: list[str], gauge: str, url: str, remedies: Remedies) -> float:
    """Add up the gauge's series. Only its lines are parsed, because histograms fill the page."""
    name, labels = parse_gauge(gauge)
    if _is_cumulative(lines, name):
        raise MalformedHttpResponseError(
            url, f"{name} only ever grows; list gauges in {remedies.gauges}"
        )
    try:
        samples = find_samples(lines, name)
    except (ValueError, IndexError) as error:
        raise MalformedHttpResponseError(url, f"{gauge} cannot be parsed: {error}") from error
    if not samples and is_declared_gauge(lines, name):
        # In multiprocess mode, prometheus_client prints no sample of a gauge before it is first set.
        return 0.0
    values = gauge_values(samples, name, labels)
    if not values:
        raise MalformedHttpResponseError(
            url, f"the page has no {gauge}; correct {remedies.gauges}, or enable the metric"
        )
    if not all(math.isfinite(value) and value >= 0 for value in values):
        raise MalformedHttpResponseError(url, f"{gauge} is negative or not a number")
    return sum(values)


def _is_cumulative(lines: list[str], name: str) -> bool:
    """Return whether the page declares the series as part of a counter, histogram or summary."""
    families = {name, _CUMULATIVE_SUFFIX.sub("", name)}
    kinds = ("counter", "histogram", "summary")
    declarations = {f"# TYPE {family} {kind}" for family in families for kind in kinds}
    return not is_declared_gauge(lines, name) and not declarations.isdisjoint(lines)


def is_unavailable(error: HttpError) -> bool:
    return isinstance(error, HttpStatusError) and error.status == HTTPStatus.SERVICE_UNAVAILABLE


def is_refused(error: BaseException | None) -> bool:
    """Return whether no address of the server had a listener."""
    if isinstance(error, BaseExceptionGroup):
        return all(map(is_refused, error.exceptions))
    if error is None:
        return False
    return isinstance(error, ConnectionRefusedError) or is_refused(
        error.__cause__ or error.__context__
    )
