"""A synchronous client that POSTs batches to one server over keep-alive connections.

The timeout covers a whole request. Only 200 is success, and redirects are not followed. A request
on a broken connection is retried once, because servers can close idle connections at any time. The
client runs its own event loop.
"""

import asyncio
import ssl
from collections.abc import Sequence
from types import TracebackType
from typing import Final, Self

import httpx2
import msgspec

from springtide.edge.http.client_factory import describe_error, new_client
from springtide.edge.http.errors import (
    HttpConfigError,
    HttpError,
    HttpStatusError,
    HttpTimeoutError,
    HttpUnreachableError,
    ResponseTooLargeError,
)

CONCURRENCY_MAX: Final = 4
RESPONSE_BYTES_MAX: Final = 128 << 20
_HEADERS: Final = {
    "Content-Type": "application/json",
    "Accept-Encoding": "gzip",
}
_PROXIES: Final = "HTTP_PROXY, HTTPS_PROXY or ALL_PROXY"
_OK: Final = 200
_BROKEN: Final = (httpx2.ReadError, httpx2.WriteError, httpx2.RemoteProtocolError)


class HttpTarget(msgspec.Struct, frozen=True, kw_only=True):
    """A URL and its TLS settings. `name` overrides the TLS server name."""

    url: str
    tls: ssl.SSLContext | None = None
    name: str = ""
    response_bytes_max: int = RESPONSE_BYTES_MAX


class BatchClient:
    """Use it as a context manager. Raises `HttpConfigError` for an invalid proxy variable."""

    def __init__(self, server: HttpTarget) -> None:
        self._server = server
        self._client = _client(server)
        self._runner = asyncio.Runner()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        fault: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.close()

    def close(self) -> None:
        self._runner.run(self._client.aclose())
        self._runner.close()

    def post_all(self, bodies: Sequence[bytes], *, timeout_s: float) -> list[bytes | HttpError]:
        """POST each body, up to `CONCURRENCY_MAX` at once; return the responses or errors."""
        return self._runner.run(self._post_all(bodies, timeout_s))

    async def _post_all(self, bodies: Sequence[bytes], timeout_s: float) -> list[bytes | HttpError]:
        slots = asyncio.Semaphore(CONCURRENCY_MAX)
        async with asyncio.TaskGroup() as group:
            tasks = [
                group.create_task(self._post_or_error(body, timeout_s, slots)) for body in bodies
            ]
        return [task.result() for task in tasks]

    async def _post_or_error(
        self, body: bytes, timeout_s: float, slots: asyncio.Semaphore
    ) -> bytes | HttpError:
        async with slots:
            try:
                return await self._post(body, timeout_s)
            except HttpError as error:
                return error

    async def _post(self, body: bytes, timeout_s: float) -> bytes:
        url = self._server.url
        try:
            async with asyncio.timeout(timeout_s):
                try:
                    return await self._post_once(body)
                except _BROKEN:
                    return await self._post_once(body)
        except TimeoutError as error:
            raise HttpTimeoutError(url, timeout_s) from error
        except (httpx2.RequestError, httpx2.InvalidURL, OSError) as error:
            # A rejected client certificate surfaces as a bare TLS error.
            raise HttpUnreachableError(url, describe_error(error)) from error

    async def _post_once(self, body: bytes) -> bytes:
        url = self._server.url
        extensions = {"sni_hostname": self._server.name} if self._server.name else {}
        async with self._client.stream(
            "POST", url, content=body, extensions=extensions
        ) as response:
            if response.status_code != _OK:
                raise HttpStatusError(url, response.status_code)
            return await self._read(response)

    async def _read(self, response: httpx2.Response) -> bytes:
        limit = self._server.response_bytes_max
        parts: list[bytes] = []
        size = 0
        async for part in response.aiter_bytes():
            size += len(part)
            if size > limit:
                raise ResponseTooLargeError(self._server.url, limit >> 20)
            parts.append(part)
        return b"".join(parts)


def _client(server: HttpTarget) -> httpx2.AsyncClient:
    limits = httpx2.Limits(
        max_connections=CONCURRENCY_MAX, max_keepalive_connections=CONCURRENCY_MAX
    )
    try:
        return new_client(_HEADERS, tls=server.tls, limits=limits)
    except (ValueError, ImportError, httpx2.InvalidURL) as error:
        text = str(error).rstrip(".")
        reason = f"Invalid proxy in the environment: {text}. Correct {_PROXIES}."
        raise HttpConfigError("", reason) from error
