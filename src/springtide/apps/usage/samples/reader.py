"""Reads measured use from a Prometheus, directly or through the API server's proxy."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager
from http import HTTPStatus
from math import ceil
from typing import Final

import httpx2
import msgspec

from springtide.apps.usage.samples.credentials import (
    HEADERS_VARIABLE,
    TOKEN_VARIABLE,
    CredentialsError,
    without_secrets,
)
from springtide.apps.usage.samples.history import History, Interest, Measurement
from springtide.apps.usage.samples.labels import series_label
from springtide.apps.usage.samples.queries import Queries, Window
from springtide.apps.usage.samples.results import Series, read_series
from springtide.apps.usage.samples.source import PrometheusSource
from springtide.edge import kube
from springtide.edge.http.tls import client_context
from springtide.edge.kube.transport import ApiRequest
from springtide.edge.machine import MachineWallClock
from springtide.model.scheduler_config import ExtenderTLSConfig
from springtide.replicas.prometheus import (
    PrometheusClient,
    PrometheusConfig,
    PrometheusError,
    PrometheusUnreachableError,
    QueryRejectedError,
    QueryResultTooLargeError,
    QueryTimeoutError,
)

QUERY_TIMEOUT_S: Final = 120.0
"""Prometheus's own default."""
_CONCURRENT_SLICES: Final = 4
_CHECK: Final = " Check --prometheus."

_Send = Callable[[str, Mapping[str, str]], Awaitable[tuple[int, bytes]]]
"""Sends parameters to an endpoint of the query API, and returns the status and the body."""


class _Status(msgspec.Struct, frozen=True):
    """An error of the API server. Those of Prometheus have no `kind`."""

    kind: str
    message: str


class PrometheusReader:
    """Sends one query, and three for each slice of the window. `cluster` is for a Service."""

    def __init__(self, source: PrometheusSource, cluster: kube.ConnectionOptions) -> None:
        self._source = source
        self._cluster = cluster

    async def read(self, interest: Interest | None = None) -> Measurement:
        """Return the window that ends now. Errors are returned, not raised."""
        source, now_s = self._source, MachineWallClock().unix_s()
        interest = interest or Interest()
        history = History(Window.before(now_s, source.window_s), now_s, interest)
        queries = Queries(
            custom=source.query, matcher=source.matcher, pod_label=series_label(interest.label)
        )
        secrets = source.url_secrets()
        try:
            # The files are read each time, since a token may be rotated.
            headers = source.headers()
            secrets += headers.values()
            async with _connect(source, headers, self._cluster) as send:
                await _Reading(send, queries, history).run()
        except (PrometheusError, kube.ClusterError, CredentialsError) as error:
            return Measurement(source=source.name, error=_explain(error, secrets))
        history.warnings = {without_secrets(text, secrets) for text in history.warnings}
        return Measurement(
            source=source.name,
            history=history,
            is_custom=bool(source.query),
            has_matcher=bool(source.matcher),
        )

    def read_blocking(self, interest: Interest | None = None) -> Measurement:
        """Like `read`, outside an event loop."""
        return asyncio.run(self.read(interest))


def _explain(error: Exception, secrets: Sequence[str]) -> str:
    # The client's remedies are worded for the servers that have a configuration file.
    text = str(error).replace("the Prometheus URL in the configuration", "--prometheus")
    text = without_secrets(text, secrets)
    match error:
        case QueryRejectedError(kind="http_401" | "http_403"):
            return (
                f"{text.removesuffix(_CHECK)} Set a bearer token in {TOKEN_VARIABLE}, "
                f"or a header such as `X-Scope-OrgID: TENANT` in {HEADERS_VARIABLE}."
            )
        case QueryTimeoutError() | QueryRejectedError(kind="timeout" | "execution"):
            return f"{text.rstrip('.')}. If the query is too large, shorten --prometheus-window."
        case QueryResultTooLargeError():
            return text.replace("Narrow the query", "Shorten --prometheus-window")
        case PrometheusUnreachableError():
            return text + _CHECK
        case QueryRejectedError() if error.kind.startswith("http_"):
            return f"{text.removesuffix(_CHECK)}{_CHECK}"
        case _:
            return text


class _Reading:
    """Fills a history."""

    def __init__(self, send: _Send, queries: Queries, history: History) -> None:
        self._send = send
        self._queries = queries
        self._history = history

    async def run(self) -> None:
        history = self._history
        current = self._queries.current(ceil(history.now_s - history.window.end_s))
        history.add_current(await self._query("query", query=current, time=f"{history.now_s:.3f}"))
        for card in history.cards.values():
            # The user's own query says what counts as work.
            card.has_video |= bool(self._queries.custom)
        if history.has_unknown_devices and not history.cards:
            raise PrometheusError(
                "The series have no label UUID. Copy the label that identifies a device to it, with "
                "label_replace in --prometheus-query."
            )
        parts = iter(history.slices)
        try:
            async with asyncio.TaskGroup() as group:
                for _ in range(_CONCURRENT_SLICES):
                    group.create_task(self._read_slices(parts))
        except ExceptionGroup as errors:
            raise errors.exceptions[0] from None
        if self._queries.custom and history.has_invalid_values:
            raise PrometheusError(
                "--prometheus-query returned values outside 0 to 1. Divide a percentage by 100."
            )

    async def _read_slices(self, parts: Iterator[Window]) -> None:
        queries = self._queries
        for part in parts:
            steps = {"start": part.start_s + part.step_s, "end": part.end_s, "step": part.step_s}
            present = await self._query("query_range", query=queries.present(), **steps)
            work = await self._query("query_range", query=queries.work(part.step_s), **steps)
            self._history.add_steps(part, present, work)
            if peaks := queries.peaks(part.end_s - part.start_s):
                results = await self._query("query", query=peaks, time=part.end_s)
                self._history.add_peaks(part, results)

    async def _query(self, endpoint: str, **parameters: str | int) -> Iterator[Series]:
        form = {name: str(value) for name, value in parameters.items()}
        status, body = await self._send(endpoint, form)
        series, warnings = read_series(body, status, float(form.get("end") or form["time"]))
        self._history.warnings.update(warnings)
        return series


@asynccontextmanager
async def _connect(
    source: PrometheusSource, headers: Mapping[str, str], cluster: kube.ConnectionOptions
) -> AsyncIterator[_Send]:
    if not source.proxy_path:
        async with _client(source.address, headers) as client:
            yield client.request
        return
    timeout_s = cluster.timeout_s and max(cluster.timeout_s, QUERY_TIMEOUT_S)
    connection = await kube.connect(msgspec.structs.replace(cluster, timeout_s=timeout_s))

    async def send(endpoint: str, form: Mapping[str, str]) -> tuple[int, bytes]:
        # A POST would need the verb `create`, which a role that only reads does not have.
        path = f"{source.proxy_path}/api/v1/{endpoint}"
        response = await connection.send(
            ApiRequest(method="GET", path=path, query=tuple(form.items()), headers=headers)
        )
        _check_proxy(response)
        return response.status, response.body

    async with connection:
        yield send


def _client(url: str, headers: Mapping[str, str]) -> PrometheusClient:
    tls = client_context(ExtenderTLSConfig()) if url.lower().startswith("https:") else None
    config = PrometheusConfig(url=url, timeout_s=QUERY_TIMEOUT_S, headers=headers, tls=tls)
    try:
        return PrometheusClient(config)
    except (ValueError, ImportError, httpx2.InvalidURL) as error:
        raise PrometheusError(
            "The proxy cannot be used. Correct HTTP_PROXY, HTTPS_PROXY or ALL_PROXY."
        ) from error


def _check_proxy(response: kube.ApiResponse) -> None:
    """Raise `PrometheusError` if the API server has answered instead of Prometheus."""
    if response.status == HTTPStatus.OK:
        return
    try:
        status = msgspec.json.decode(response.body, type=_Status)
    except (msgspec.DecodeError, UnicodeDecodeError):
        return
    remedy = (
        "Grant the verb get on services/proxy in its namespace, or pass a URL."
        if response.status == HTTPStatus.FORBIDDEN
        else "Check the Service's namespace, name and port."
    )
    raise PrometheusError(f"The API server answered: {status.message.rstrip('.')}. {remedy}")
