"""Prometheus client with limits on time, response size and concurrency.

A query that cannot get a slot quickly fails instead of queuing. Redirects are not followed, so the
token cannot leak.
"""

import asyncio
import ssl
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from typing import Final
from urllib.parse import urlsplit

import httpx2
import msgspec

from springtide.edge import http
from springtide.edge.http.bearer import bearer
from springtide.edge.http.client_factory import HttpClientOwner, describe_error, new_client
from springtide.edge.http.tls_config import client_tls
from springtide.replicas.model.query_result import QueryResult, Unreachable
from springtide.replicas.prometheus.errors import (
    PrometheusError,
    PrometheusTokenError,
    PrometheusUnreachableError,
    QueryResultTooLargeError,
    QueryTimeoutError,
    TooManyQueriesError,
)
from springtide.replicas.prometheus.vector import InstantVector, read_vector
from springtide.replicas.wire.config.adapter import PrometheusEntry
from springtide.replicas.wire.prometheus import read_query_result
from springtide.wire.config.sections import seconds
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath

RESPONSE_BYTES_MAX: Final = 64 << 20
QUERIES_MAX: Final = 20
QUEUE_TIMEOUT_S: Final = 2.0
MARGIN_S: Final = 1.0
"""The server-side timeout is this much shorter than the client's."""


class PrometheusConfig(msgspec.Struct, frozen=True, kw_only=True):
    """`token_file` is reread for every query."""

    url: str
    timeout_s: float = 3.0
    token_file: str = ""
    headers: Mapping[str, str] = {}
    tls: ssl.SSLContext | None = None
    queries_max: int = QUERIES_MAX
    server_name: str = ""


class PrometheusClient(HttpClientOwner):
    def __init__(self, access: PrometheusConfig) -> None:
        self._config = access
        self._slots = asyncio.Semaphore(access.queries_max)
        self._url = urlsplit(access.url)
        self.request_count = 0
        limits = httpx2.Limits(
            max_connections=access.queries_max, max_keepalive_connections=access.queries_max
        )
        super().__init__(
            new_client(
                access.headers, tls=access.tls, limits=limits, server_name=access.server_name
            )
        )

    async def query(self, text: str, *, unix_s: float | None = None) -> InstantVector:
        """Run an instant query, at `unix_s` if given; raises PrometheusError."""
        time = {} if unix_s is None else {"time": f"{unix_s:.3f}"}
        status, body = await self.request("query", {"query": text, **time})
        return read_vector(body, status=status)

    async def answer(self, text: str) -> QueryResult:
        """Run an instant query with exact decimal values. Errors are returned, not raised."""
        try:
            status, body = await self.request("query", {"query": text})
        except PrometheusError as error:
            return Unreachable(str(error).rstrip("."))
        return read_query_result(status, body)

    async def request(self, endpoint: str, parameters: Mapping[str, str]) -> tuple[int, bytes]:
        """Return the status and body of `query` or `query_range`; raises PrometheusError."""
        url = self._url._replace(path=f"{self._url.path.rstrip('/')}/api/v1/{endpoint}").geturl()
        # Prometheus rejects fractions in a duration, such as 0.5s.
        timeout_ms = round(max(0.5, self._config.timeout_s - MARGIN_S) * 1000)
        form = {**parameters, "timeout": f"{timeout_ms}ms"}
        try:
            credentials = bearer(self._config.token_file)
        except http.HttpConfigError as error:
            raise PrometheusTokenError(str(error)) from error
        async with self._slot():
            try:
                async with asyncio.timeout(self._config.timeout_s):
                    return await self._post(url, form, credentials)
            except TimeoutError as error:
                raise QueryTimeoutError(
                    f"Prometheus timed out after {self._config.timeout_s:g} s."
                ) from error
            except (httpx2.RequestError, httpx2.InvalidURL, OSError) as error:
                raise PrometheusUnreachableError(
                    f"Prometheus cannot be reached: {describe_error(error)}."
                ) from error

    @asynccontextmanager
    async def _slot(self) -> AsyncIterator[None]:
        try:
            async with asyncio.timeout(QUEUE_TIMEOUT_S):
                await self._slots.acquire()
        except TimeoutError as error:
            raise TooManyQueriesError(
                f"The limit of {self._config.queries_max} concurrent queries is reached."
            ) from error
        try:
            yield
        finally:
            self._slots.release()

    async def _post(
        self, url: str, form: Mapping[str, str], credentials: Mapping[str, str]
    ) -> tuple[int, bytes]:
        self.request_count += 1
        async with self._client.stream(
            "POST", url, data=dict(form), headers=dict(credentials)
        ) as response:
            chunks, size = [], 0
            async for chunk in response.aiter_bytes():
                chunks.append(chunk)
                size += len(chunk)
                if size > RESPONSE_BYTES_MAX:
                    raise QueryResultTooLargeError(
                        f"Prometheus returned more than {RESPONSE_BYTES_MAX >> 20} MiB. Narrow "
                        "the query."
                    )
            return response.status_code, b"".join(chunks)


def prometheus_config(
    entry: PrometheusEntry, *, origin: Origin, path: FieldPath = ("prometheus",)
) -> PrometheusConfig:
    """Convert a configuration section; raises `InvalidDocumentError`."""
    return PrometheusConfig(
        url=entry.url,
        timeout_s=seconds(entry.timeout, (*path, "timeout"), origin=origin),
        token_file=entry.token_file,
        headers=entry.headers,
        server_name=entry.tls.server_name,
        tls=client_tls(entry.url, entry.tls, (*path, "tls"), origin=origin),
        queries_max=entry.queries,
    )
