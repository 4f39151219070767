"""Reads measured use from a Prometheus, directly or through the API server's proxy."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping, Sequence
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
from springtide.apps.usage.samples.history import History, Measurement
from springtide.apps.usage.samples.pods import KnownPods
from springtide.apps.usage.samples.queries import Queries, Window
from springtide.apps.usage.samples.results import Result, ResultDecoder
from springtide.apps.usage.samples.source import PrometheusSource
from springtide.base.progress import NullProgress, ProgressReporter
from springtide.edge import kube
from springtide.edge.http.tls import client_context
from springtide.edge.kube.transport import ApiRequest
from springtide.edge.machine import MachineWallClock
from springtide.model.pod import Pod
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

    async def read(
        self, pods: Iterable[Pod], label: str = "", progress: ProgressReporter | None = None
    ) -> Measurement:
        """Return the window that ends now, for a cluster with these pods. Errors are not raised."""
        source, now_s = self._source, MachineWallClock().unix_s()
        history = History(Window.before(now_s, source.window_s), now_s, KnownPods(pods), label)
        secrets = source.url_secrets()
        try:
            # The files are read each time, since a token may be rotated.
            headers = source.headers()
            secrets += headers.values()
            async with _connect(source, headers, self._cluster) as send:
                await _Reading(send, source, history, progress or NullProgress()).run()
        except (PrometheusError, kube.ClusterError, CredentialsError) as error:
            return Measurement(source=source.name, error=_explain(error, secrets))
        history.warnings = {without_secrets(text, secrets) for text in history.warnings}
        return Measurement(
            source=source.name,
            history=history,
            is_custom=bool(source.query),
            has_matcher=bool(source.matcher),
        )

    def read_blocking(
        self, pods: Iterable[Pod], label: str, progress: ProgressReporter
    ) -> Measurement:
        """Like `read`, outside an event loop."""
        return asyncio.run(self.read(pods, label, progress))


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

    def __init__(
        self, send: _Send, source: PrometheusSource, history: History, progress: ProgressReporter
    ) -> None:
        self._send = send
        self._source = source
        self._history = history
        self._progress = progress
        self._queries = Queries(source.query, source.matcher, history.label)
        self._decoder = ResultDecoder(self._queries.labels)
        self._tail_s = ceil(history.now_s - history.window.end_s)
        self._answered, self._count = 0, 1 + len(history.slices) * (2 if source.query else 3)

    async def run(self) -> None:
        history, source = self._history, self._source
        if not source.query:
            await self._each_slice(self._read_peaks)
            self._queries = Queries("", source.matcher, history.label, history.metrics)
        current = self._queries.current(self._tail_s)
        history.add_current(await self._query("query", current, time=f"{history.now_s:.3f}"))
        for card in history.cards.values():
            # The user's own query says what counts as work.
            card.has_video |= bool(source.query)
        if history.has_unknown_devices and not history.cards:
            raise PrometheusError(
                "The series have no label UUID, nor another that identifies a device. Build UUID from "
                "their labels, with label_join in --prometheus-query."
            )
        # The series so far do not recur.
        self._decoder = ResultDecoder(self._queries.labels)
        await self._each_slice(self._read_steps)
        if source.query and history.has_invalid_values:
            raise PrometheusError(
                "--prometheus-query returned values outside 0 to 1. Divide a percentage by 100."
            )

    async def _each_slice(self, read: Callable[[Window], Awaitable[None]]) -> None:
        parts = iter(self._history.slices)

        async def work() -> None:
            for part in parts:
                await read(part)

        try:
            async with asyncio.TaskGroup() as group:
                for _ in range(_CONCURRENT_SLICES):
                    group.create_task(work())
        except ExceptionGroup as errors:
            raise errors.exceptions[0] from None

    async def _read_peaks(self, part: Window) -> None:
        # The last slice reaches to the present, so that it finds a metric that has just appeared.
        end_s = part.end_s + (self._tail_s if part.end_s == self._history.window.end_s else 0)
        query = self._queries.peaks(end_s - part.start_s)
        self._history.add_peaks(part, await self._query("query", query, time=end_s))

    async def _read_steps(self, part: Window) -> None:
        steps = {"start": part.start_s + part.step_s, "end": part.end_s, "step": part.step_s}
        present = await self._query("query_range", self._queries.present(), **steps)
        work = await self._query("query_range", self._queries.work(part.step_s), **steps)
        self._history.add_steps(part, present, work)

    async def _query(self, endpoint: str, query: str, **times: str | int) -> Result:
        if not query:
            return Result()
        form = {"query": query} | {name: str(value) for name, value in times.items()}
        status, body = await self._send(endpoint, form)
        result, warnings = self._decoder.decode(
            body, status, float(form.get("end") or form["time"])
        )
        self._history.warnings.update(warnings)
        self._answered += 1
        self._progress.begin(f"Querying Prometheus, {self._answered} of {self._count} answers")
        return result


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
    except msgspec.DecodeError, UnicodeDecodeError:
        return
    remedy = (
        "Grant the verb get on services/proxy in its namespace, or pass a URL."
        if response.status == HTTPStatus.FORBIDDEN
        else "Check the Service's namespace, name and port."
    )
    raise PrometheusError(f"The API server answered: {status.message.rstrip('.')}. {remedy}")
