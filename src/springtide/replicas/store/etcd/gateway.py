"""Calls to etcd's JSON gateway, at whichever endpoint answers.

One that cannot be connected to is left for the next; a write that was sent is not sent again, as nobody
knows whether it was done. A token that is not taken is renewed once, and so are certificates that changed.
"""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Final, TypeVar

import httpx2

from springtide.edge.http import client_context
from springtide.edge.http.client_factory import describe_error, new_client
from springtide.replicas.store.errors import StoreDeniedError, StoreError, StoreUnreachableError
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

T = TypeVar("T")

RESPONSE_BYTES_MAX: Final = 64 << 20
CONNECTIONS_MAX: Final = 8
KEEPALIVE_S: Final = 60.0
_AUTHENTICATE: Final = "/v3/auth/authenticate"
_OK: Final = 200
# The time for connecting is that of each try, the time for all of it that of the call.
_NOT_SENT: Final = (httpx2.ConnectError, httpx2.ConnectTimeout)


class EtcdCredentials:
    """The token in use, if any, and when the files of certificates were written."""

    def __init__(self, access: EtcdConfig) -> None:
        self._access = access
        self.token = ""
        self.renewing = asyncio.Lock()
        self._written = self._times()

    def shown(self) -> Fields:
        """Return what is shown for a token, or raise Denied."""
        path = self._access.password_file
        try:
            with Path(path).open("rb") as file:
                password = file.read(PASSWORD_BYTES_MAX).decode().strip("\r\n")
        except (OSError, UnicodeDecodeError) as fault:
            why = f"The password in {path} cannot be read: {fault}. Mount it, or correct its name."
            raise StoreDeniedError(why) from fault
        return {"name": self._access.user, "password": password}

    def are_new(self) -> bool:
        """Return whether certificates were written since this was asked."""
        before, self._written = self._written, self._times()
        return before != self._written

    def _times(self) -> tuple[int, ...]:
        tls = self._access.tls
        files = (tls.ca_file, tls.cert_file, tls.key_file) if tls else ()
        return tuple(_mtime_ns(Path(each)) for each in files if each)


def _mtime_ns(path: Path) -> int:
    try:
        return path.stat().st_mtime_ns
    except OSError:
        return 0


class EtcdGateway:
    """The gateway of one etcd, to be closed at the end."""

    def __init__(self, access: EtcdConfig) -> None:
        self._access = access
        self._credentials = EtcdCredentials(access)
        self._at = 0
        self._client = self._made()
        self.has_user = bool(access.user)
        self.asked = 0
        self._failed_over = asyncio.Event()

    async def close(self) -> None:
        """Close all connections."""
        await self._client.aclose()

    async def ask(self, path: str, fields: Fields, kind: type[T]) -> T:
        """Return what is answered, or raise StoreFault."""
        token = self._credentials.token
        try:
            return await self._asked(path, fields, kind)
        except errors.AuthTokenExpiredError:
            await self._show(token)
            return await self._asked(path, fields, kind)

    async def with_failover(self, call: Callable[[], Awaitable[T]], *, after_s: float) -> T:
        """Run an idempotent call, and retry it at the next endpoint if this one fails or hangs."""
        if len(self._access.endpoints) > 1:
            at = self._at
            with suppress(TimeoutError, StoreUnreachableError):
                async with asyncio.timeout(after_s):
                    return await call()
            self._turn(at)
        return await call()

    async def wait_for_failover(self) -> None:
        """Wait until calls move to another endpoint."""
        self._failed_over.clear()
        await self._failed_over.wait()

    @asynccontextmanager
    async def stream(self, path: str, request: bytes) -> AsyncIterator[AsyncGenerator[bytes]]:
        """Ask for what comes bit by bit as long as the block."""
        async with self._posted(path, request) as response:
            parts = _chunks(response)
            try:
                yield parts
            finally:
                await parts.aclose()

    async def _asked(self, path: str, fields: Fields, kind: type[T]) -> T:
        seconds, request = self._access.timeout_s, encode_request(fields)
        at = self._at
        try:
            async with asyncio.timeout(seconds), self._posted(path, request) as response:
                answer = decode_response(await _read_body(response), kind, path)
        except TimeoutError as fault:
            self._turn(at)
            raise StoreUnreachableError(
                f"etcd gave no whole answer within {seconds:g} s."
            ) from fault
        if isinstance(answer, KeepAliveResponse) and answer.error is not None:
            raise errors.from_stream(answer.error.words, has_user=self.has_user)
        return answer

    async def _show(self, before: str) -> None:
        """Show the password, and keep what is to be shown instead of it."""
        async with self._credentials.renewing:
            if self._credentials.token != before:
                return
            shown = self._credentials.shown()
            answer = await self._asked(_AUTHENTICATE, shown, AuthenticateResponse)
            self._credentials.token = answer.token

    @asynccontextmanager
    async def _posted(self, path: str, request: bytes) -> AsyncIterator[httpx2.Response]:
        """Post to the first endpoint that can be connected to, beginning with the last good one."""
        for tries_left in reversed(range(len(self._access.endpoints))):
            at = self._at
            try:
                async with self._sent(path, request) as response:
                    yield response
                    return
            except _NOT_SENT as fault:
                await self._missed(at)
                if not tries_left:
                    raise self._unreachable(fault) from fault
            except (httpx2.RequestError, httpx2.InvalidURL, OSError) as fault:
                await self._missed(at)
                raise self._unreachable(fault) from fault

    @asynccontextmanager
    async def _sent(self, path: str, request: bytes) -> AsyncIterator[httpx2.Response]:
        self.asked += 1
        at = self._at
        url = self._access.endpoints[at].rstrip("/") + path
        token = self._credentials.token
        headers = {"Authorization": token} if token and path != _AUTHENTICATE else {}
        async with self._client.stream("POST", url, content=request, headers=headers) as response:
            if response.status_code != _OK:
                raise self._refused(response.status_code, await _read_body(response), path, at)
            yield response

    def _refused(self, status: int, body: bytes, path: str, at: int) -> StoreError:
        fault = errors.from_response(status, body, path, has_user=self.has_user)
        if isinstance(fault, StoreUnreachableError):
            self._turn(at)
        return fault

    async def _missed(self, at: int) -> None:
        """Turn to the next endpoint, with new certificates if there are any."""
        self._turn(at)
        if self._credentials.are_new():
            before, self._client = self._client, self._made()
            await before.aclose()

    def _turn(self, failed: int) -> None:
        """Move past a failed endpoint once, however many concurrent calls failed there."""
        if self._at == failed and len(self._access.endpoints) > 1:
            self._at = (failed + 1) % len(self._access.endpoints)
            self._failed_over.set()

    def _unreachable(self, fault: BaseException) -> StoreUnreachableError:
        where = ", ".join(self._access.endpoints)
        return StoreUnreachableError(f"etcd cannot be reached at {where}: {describe_error(fault)}.")

    def _made(self) -> httpx2.AsyncClient:
        tls = self._access.tls
        return new_client(
            {"Content-Type": "application/json"},
            tls=client_context(tls) if tls else None,
            server_name=tls.server_name if tls else "",
            limits=httpx2.Limits(
                max_connections=None,  # Each watch holds one.
                max_keepalive_connections=CONNECTIONS_MAX,
                keepalive_expiry=KEEPALIVE_S,
            ),
            timeout=httpx2.Timeout(None, connect=self._access.connect_s),
        )


async def _read_body(response: httpx2.Response) -> bytes:
    body = bytearray()
    async for part in response.aiter_bytes():
        body += part
        if len(body) > RESPONSE_BYTES_MAX:
            raise StoreUnreachableError(f"etcd answered more than {RESPONSE_BYTES_MAX >> 20} MiB.")
    return bytes(body)


async def _chunks(response: httpx2.Response) -> AsyncGenerator[bytes]:
    async for part in response.aiter_bytes():
        yield part
