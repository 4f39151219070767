"""Client for etcd's JSON gateway, with endpoint failover.

A connection failure moves on to the next endpoint. A write that was sent is not retried, because
its outcome is unknown. A rejected token is renewed once, and changed certificates are reloaded.
"""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Final

import httpx2

from springtide.edge.http import client_context
from springtide.edge.http.client_factory import describe_error, new_client
from springtide.replicas.store.errors import StoreDeniedError, StoreFault, StoreUnreachableError
from springtide.replicas.store.etcd import errors
from springtide.replicas.store.etcd.api import (
    AuthenticateResponse,
    Fields,
    KeepAliveResponse,
    decode_response,
    encode_request,
)
from springtide.replicas.store.etcd.config import EtcdConfig

PASSWORD_BYTES_MAX: Final = 64 << 10


RESPONSE_BYTES_MAX: Final = 64 << 20
CONNECTIONS_MAX: Final = 8
KEEPALIVE_S: Final = 60.0
_AUTHENTICATE: Final = "/v3/auth/authenticate"
_OK: Final = 200
# The connect timeout applies per endpoint, the request timeout to the whole call.
_NOT_SENT: Final = (httpx2.ConnectError, httpx2.ConnectTimeout)


class EtcdCredentials:
    """The current auth token and the modification times of the TLS files."""

    def __init__(self, config: EtcdConfig) -> None:
        self._config = config
        self.token = ""
        self.renew_lock = asyncio.Lock()
        self._mtimes = self._read_mtimes()

    def login_request(self) -> Fields:
        """Return the body of an Authenticate request, or raise StoreDeniedError."""
        path = self._config.password_file
        try:
            with Path(path).open("rb") as file:
                password = file.read(PASSWORD_BYTES_MAX).decode().strip("\r\n")
        except (OSError, UnicodeDecodeError) as error:
            reason = (
                f"The password in {path} cannot be read: {error}. Mount the file, or correct its "
                "path."
            )
            raise StoreDeniedError(reason) from error
        return {"name": self._config.user, "password": password}

    def tls_files_changed(self) -> bool:
        """Return whether the TLS files changed since the last call."""
        before, self._mtimes = self._mtimes, self._read_mtimes()
        return before != self._mtimes

    def _read_mtimes(self) -> tuple[int, ...]:
        tls = self._config.tls
        files = (tls.ca_file, tls.cert_file, tls.key_file) if tls else ()
        return tuple(_mtime_ns(Path(file)) for file in files if file)


def _mtime_ns(path: Path) -> int:
    try:
        return path.stat().st_mtime_ns
    except OSError:
        return 0


class EtcdGateway:
    def __init__(self, config: EtcdConfig) -> None:
        self._config = config
        self._credentials = EtcdCredentials(config)
        self._endpoint_index = 0
        self._client = self._new_client()
        self.has_user = bool(config.user)
        self.request_count = 0
        self._failed_over = asyncio.Event()

    async def close(self) -> None:
        await self._client.aclose()

    async def request[T](self, path: str, fields: Fields, response_type: type[T]) -> T:
        """Send a request and decode the response, or raise StoreFault."""
        token = self._credentials.token
        try:
            return await self._request_once(path, fields, response_type)
        except errors.AuthTokenExpiredError:
            await self._authenticate(token)
            return await self._request_once(path, fields, response_type)

    async def with_failover[T](self, call: Callable[[], Awaitable[T]], *, after_s: float) -> T:
        """Run an idempotent call, and retry it at the next endpoint if this one fails or hangs."""
        if len(self._config.endpoints) > 1:
            index = self._endpoint_index
            with suppress(TimeoutError, StoreUnreachableError):
                async with asyncio.timeout(after_s):
                    return await call()
            self._fail_over(index)
        return await call()

    async def wait_for_failover(self) -> None:
        """Wait until calls move to another endpoint."""
        self._failed_over.clear()
        await self._failed_over.wait()

    @asynccontextmanager
    async def stream(self, path: str, request: bytes) -> AsyncIterator[AsyncGenerator[bytes]]:
        """Open a streaming call for the duration of the block."""
        async with self._post(path, request) as response:
            chunks = _chunks(response)
            try:
                yield chunks
            finally:
                await chunks.aclose()

    async def _request_once[T](self, path: str, fields: Fields, response_type: type[T]) -> T:
        timeout_s, request = self._config.timeout_s, encode_request(fields)
        index = self._endpoint_index
        try:
            async with asyncio.timeout(timeout_s), self._post(path, request) as response:
                result = decode_response(await _read_body(response), response_type, path)
        except TimeoutError as error:
            self._fail_over(index)
            raise StoreUnreachableError(f"etcd timed out after {timeout_s:g} s.") from error
        if isinstance(result, KeepAliveResponse) and result.error is not None:
            raise errors.from_stream(result.error.error_message, has_user=self.has_user)
        return result

    async def _authenticate(self, stale_token: str) -> None:
        """Authenticate, unless a concurrent call has already replaced `stale_token`."""
        async with self._credentials.renew_lock:
            if self._credentials.token != stale_token:
                return
            login = self._credentials.login_request()
            result = await self._request_once(_AUTHENTICATE, login, AuthenticateResponse)
            self._credentials.token = result.token

    @asynccontextmanager
    async def _post(self, path: str, request: bytes) -> AsyncIterator[httpx2.Response]:
        """POST to the first reachable endpoint, starting with the last good one."""
        for tries_left in reversed(range(len(self._config.endpoints))):
            index = self._endpoint_index
            try:
                async with self._send(path, request) as response:
                    yield response
                    return
            except _NOT_SENT as error:
                await self._on_connection_error(index)
                if not tries_left:
                    raise self._unreachable(error) from error
            except (httpx2.RequestError, httpx2.InvalidURL, OSError) as error:
                await self._on_connection_error(index)
                raise self._unreachable(error) from error

    @asynccontextmanager
    async def _send(self, path: str, request: bytes) -> AsyncIterator[httpx2.Response]:
        self.request_count += 1
        index = self._endpoint_index
        url = self._config.endpoints[index].rstrip("/") + path
        token = self._credentials.token
        headers = {"Authorization": token} if token and path != _AUTHENTICATE else {}
        async with self._client.stream("POST", url, content=request, headers=headers) as response:
            if response.status_code != _OK:
                raise self._response_error(
                    response.status_code, await _read_body(response), path, index
                )
            yield response

    def _response_error(self, status: int, body: bytes, path: str, index: int) -> StoreFault:
        error = errors.from_response(status, body, path, has_user=self.has_user)
        if isinstance(error, StoreUnreachableError):
            self._fail_over(index)
        return error

    async def _on_connection_error(self, index: int) -> None:
        """Fail over, and reload the certificates if they changed."""
        self._fail_over(index)
        if self._credentials.tls_files_changed():
            old_client, self._client = self._client, self._new_client()
            await old_client.aclose()

    def _fail_over(self, failed_index: int) -> None:
        """Move past a failed endpoint once, however many concurrent calls failed there."""
        if self._endpoint_index == failed_index and len(self._config.endpoints) > 1:
            self._endpoint_index = (failed_index + 1) % len(self._config.endpoints)
            self._failed_over.set()

    def _unreachable(self, error: BaseException) -> StoreUnreachableError:
        endpoints = ", ".join(self._config.endpoints)
        return StoreUnreachableError(
            f"etcd cannot be reached at {endpoints}: {describe_error(error)}."
        )

    def _new_client(self) -> httpx2.AsyncClient:
        tls = self._config.tls
        return new_client(
            {"Content-Type": "application/json"},
            tls=client_context(tls) if tls else None,
            server_name=tls.server_name if tls else "",
            limits=httpx2.Limits(
                max_connections=None,  # Each watch holds one.
                max_keepalive_connections=CONNECTIONS_MAX,
                keepalive_expiry=KEEPALIVE_S,
            ),
            timeout=httpx2.Timeout(None, connect=self._config.connect_s),
        )


async def _read_body(response: httpx2.Response) -> bytes:
    body = bytearray()
    async for chunk in response.aiter_bytes():
        body += chunk
        if len(body) > RESPONSE_BYTES_MAX:
            raise StoreUnreachableError(f"etcd returned more than {RESPONSE_BYTES_MAX >> 20} MiB.")
    return bytes(body)


async def _chunks(response: httpx2.Response) -> AsyncGenerator[bytes]:
    async for chunk in response.aiter_bytes():
        yield chunk
