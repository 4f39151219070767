"""An authenticated connection to an API server.

Credentials are reloaded when they expire, and after a TLS failure. They also are after a 401, and the
request is then retried once. The reload is a task of its own, because a login may outlast any request.
"""

import asyncio
import os
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import ExitStack, asynccontextmanager, suppress
from functools import partial
from types import TracebackType
from typing import Final, Self
from urllib.parse import quote, urlencode

import msgspec

from springtide import __version__
from springtide.base.verbosity import LogLevel, NullLogger, VerboseLogger
from springtide.edge.cluster.errors import (
    ClusterError,
    ClusterTimeoutError,
    ClusterUnreachableError,
    ConnectionLostError,
    KubeconfigError,
    MalformedApiResponseError,
)
from springtide.edge.kube.credentials import Credentials, load_credentials, service_account
from springtide.edge.kube.dialer import ConnectError
from springtide.edge.kube.http_connection import (
    HttpConnection,
    InvalidResponseError,
    OversizedResponseError,
)
from springtide.edge.kube.impersonation import Impersonation
from springtide.edge.kube.kubeconfig import load_kubeconfig
from springtide.edge.kube.pool import ConnectionPool, start_of_body
from springtide.edge.kube.retry_after import send_honouring_retry_after
from springtide.edge.kube.server_clock import ServerClock
from springtide.edge.kube.transport import JSON, START_BYTES, ApiRequest, ApiResponse, Query
from springtide.edge.machine import MachineWallClock
from springtide.edge.timeouts import SharedTimeout

RESPONSE_BYTES_MAX: Final = 1 << 30
WRITE_RESPONSE_BYTES_MAX: Final = 32 << 20
REQUEST_TIMEOUT_S: Final = 30.0
NO_TIMEOUT_S: Final = 3600.0
"""The effective timeout when 0 (unlimited) is configured."""
RENEWAL_S_MIN: Final = 10.0
"""Minimum interval between credential refreshes."""
RENEWAL_S_MAX: Final = 600.0
"""How long a credential plugin may run, which is enough for a login in a browser."""

_BACKLOG_BYTES_MIN: Final = 32 << 10
"""After a chunk of this size, more is probably waiting."""
_CUT: Final = (ConnectionResetError, BrokenPipeError, ssl.SSLEOFError)
"""How a handshake fails if the peer closes the connection, as a draining load balancer does."""
_NULL_LOGGER: Final = NullLogger()
_UNAUTHORIZED: Final = 401
_USER_AGENT: Final = f"springtide/{__version__}"

Renew = Callable[[], Awaitable[Credentials]]
"""Reloads credentials. Raises `KubeconfigError`."""


class ConnectionOptions(msgspec.Struct, frozen=True, kw_only=True):
    """The kubeconfig, context and request timeout; 0 means no timeout.

    With `is_in_cluster`, the pod's service account is used even if there is a kubeconfig. `log`
    receives each response's path and status, without credentials or bodies. A watch that has caught
    up is not read for `watch_pause_s`, so that frequent events cost one wake-up together.
    """

    kubeconfig: str = ""
    context: str = ""
    timeout_s: float = REQUEST_TIMEOUT_S
    is_in_cluster: bool = False
    log: VerboseLogger = _NULL_LOGGER
    watch_pause_s: float = 0.0
    acts_as: Impersonation = Impersonation()


class KubeConnection:
    """An `ApiTransport` over HTTP. Use it as an async context manager."""

    def __init__(self, credentials: Credentials, options: ConnectionOptions, renew: Renew) -> None:
        self.name = credentials.context
        self.clock = ServerClock(MachineWallClock())
        self._credentials = credentials
        self._options = options
        self._timeout_s = options.timeout_s or NO_TIMEOUT_S
        self._renew = renew
        self._renewal: asyncio.Task[KubeconfigError | None] | None = None
        self._renewed_s = -RENEWAL_S_MIN
        self._expire_in(credentials.lifetime_s)
        self._dialer = credentials.dialer()
        self._pool = ConnectionPool(credentials.server, self._dialer)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        fault: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        if self._renewal is not None:
            self._renewal.cancel()
            await asyncio.wait([self._renewal])
        self._pool.close()
        # The loop closes the sockets in its next iteration.
        await asyncio.sleep(0)

    @property
    def server(self) -> str:
        """Return the server's URL."""
        return str(self._credentials.server)

    def separate(self) -> KubeConnection:
        """Return a client with the same credentials that shares no TCP connection with this one."""
        return KubeConnection(self._credentials, self._options, self._renew)

    async def reconnect(self) -> None:
        """Drop every TCP connection. Open streams and requests fail, and watches then resume."""
        self._pool.close()
        self._pool = ConnectionPool(self._credentials.server, self._dialer)

    async def get(self, path: str, query: Query) -> ApiResponse:
        return await self.send(ApiRequest(method="GET", path=path, query=query))

    async def send(self, request: ApiRequest) -> ApiResponse:
        """Return the response of any status, once `Retry-After` is honoured. Raises `ClusterError`."""
        return await send_honouring_retry_after(self.try_once, request, write_s_max=self._timeout_s)

    async def try_once(self, request: ApiRequest) -> ApiResponse:
        """Like `send`, for a caller that honours `Retry-After` itself."""
        try:
            with SharedTimeout(self._timeout_s) as timeout:
                credentials = await self._current_credentials()
                response = await self._send_once(request, timeout)
                if response.status == _UNAUTHORIZED and await self._replace(credentials):
                    response = await self._send_once(request, timeout)
        except OSError as error:
            self._expire_after_tls_failure(error)
            raise self._cluster_error(error, request.method) from error
        self.clock.observe(response.date)
        if self._options.log.hears(LogLevel.REQUEST):
            self._log_request(request.path, response.status, len(response.body), request.method)
        return response

    @asynccontextmanager
    async def stream(self, path: str, query: Query) -> AsyncIterator[ResponseStream]:
        """Open a streaming response. Raises `ClusterError`."""
        request = ApiRequest(method="GET", path=path, query=query)
        with ExitStack() as opened:
            try:
                with SharedTimeout(self._timeout_s):
                    credentials = await self._current_credentials()
                    response = await self._open_stream(request, opened)
                    if response.status == _UNAUTHORIZED and await self._replace(credentials):
                        opened.close()
                        response = await self._open_stream(request, opened)
            except OSError as error:
                self._expire_after_tls_failure(error)
                raise self._cluster_error(error) from error
            self.clock.observe(response.header(b"date"))
            self._log_request(path, response.status, 0, "WATCH")
            yield ResponseStream(response, self._cluster_error, self._options.watch_pause_s)

    async def _open_stream(self, request: ApiRequest, opened: ExitStack) -> HttpConnection:
        pool = self._pool
        connection = await pool.open_stream(_target(request), self._headers(request))
        # Unread data may follow, so the connection cannot be reused.
        opened.callback(pool.discard, connection)
        return connection

    def _log_request(self, path: str, status: int, size: int, method: str) -> None:
        self._options.log(
            LogLevel.REQUEST, "cluster_asked", path=path, status=status, bytes=size, method=method
        )

    def _send_once(self, request: ApiRequest, timeout: SharedTimeout) -> Awaitable[ApiResponse]:
        headers, body, is_read = self._headers(request), request.body, request.method == "GET"
        if is_read and self._credentials.accepts_gzip:
            headers["Accept-Encoding"] = "gzip"
        if not isinstance(body, bytes):
            body = b"" if body is None else msgspec.json.encode(body)
        bytes_max = RESPONSE_BYTES_MAX if is_read else WRITE_RESPONSE_BYTES_MAX
        on_data = partial(_on_data, request, timeout) if is_read else None
        return self._pool.send(
            request.method, _target(request), headers, body, bytes_max, on_data=on_data
        )

    def _headers(self, request: ApiRequest) -> dict[str, str | tuple[str, ...]]:
        headers: dict[str, str | tuple[str, ...]] = {
            "Accept": JSON,
            "Content-Type": request.content_type,
            **request.headers,
            **self._credentials.impersonation,
            "User-Agent": _USER_AGENT,
        }
        if self._credentials.authorization:
            headers["authorization"] = self._credentials.authorization
        return headers

    def _expire_in(self, seconds: float) -> None:
        self._expires_s = asyncio.get_running_loop().time() + max(seconds, RENEWAL_S_MIN)

    def _expire_after_tls_failure(self, error: OSError) -> None:
        """A rotated certificate or CA causes no 401, because no request reaches the server."""
        if isinstance(error, ssl.SSLError) or isinstance(error.__cause__, ssl.SSLError):
            self._expires_s = min(self._expires_s, self._renewed_s + RENEWAL_S_MIN)

    async def _current_credentials(self) -> Credentials:
        if asyncio.get_running_loop().time() >= self._expires_s:
            self._expire_in(0)
            # The server may still accept the old ones. Otherwise its 401 brings the error back.
            with suppress(KubeconfigError):
                await self._replace(self._credentials)
        return self._credentials

    async def _replace(self, used: Credentials) -> bool:
        """Reload credentials unless a concurrent request did; return whether they changed."""
        is_due = asyncio.get_running_loop().time() - self._renewed_s >= RENEWAL_S_MIN
        if self._renewal is None and self._credentials is used and is_due:
            self._renewal = asyncio.create_task(self._reload())
        if self._renewal is not None and (error := await asyncio.shield(self._renewal)):
            raise error
        current = self._credentials
        return (current.authorization, current.tls) != (used.authorization, used.tls)

    async def _reload(self) -> KubeconfigError | None:
        """Return the failure instead of raising it, because no request may be waiting any more."""
        try:
            async with asyncio.timeout(RENEWAL_S_MAX):
                await self._adopt(await self._renew())
        except KubeconfigError as error:
            return error
        except TimeoutError:
            return KubeconfigError(self._login_pending(RENEWAL_S_MAX))
        finally:
            self._renewal = None
        self._renewed_s = asyncio.get_running_loop().time()
        return None

    def _login_pending(self, after_s: float) -> str:
        return (
            f'The credential plugin of the context "{self.name}" did not finish within '
            f"{after_s:g} s. Complete its login."
        )

    async def _adopt(self, new: Credentials) -> None:
        old = self._credentials
        if str(new.server) != str(old.server):
            raise KubeconfigError(
                f'The context "{self.name}" now names {new.server} instead of {old.server}. '
                "Restart to use that server."
            )
        if (new.tls, new.proxy) != (old.tls, old.proxy):
            # An open connection stays authenticated by the certificate of its handshake.
            self._dialer = new.dialer()
            await self.reconnect()
        self._credentials = new
        self._expire_in(new.lifetime_s)

    def _cluster_error(self, error: OSError, method: str = "GET") -> ClusterError:
        match error:
            case TimeoutError() if self._renewal is not None:
                return ClusterTimeoutError(self._login_pending(self._timeout_s))
            case TimeoutError():
                return ClusterTimeoutError(
                    f"{self.server} sent no complete response within {self._timeout_s:g} s. Check "
                    "that it is running and reachable, or increase --request-timeout."
                )
            case ConnectError():
                is_cut = method == "GET" and isinstance(error.__cause__, _CUT)
                kind = ConnectionLostError if is_cut else ClusterUnreachableError
                return kind(self._unreachable(str(error)))
            # A write counts as lost instead, because it may have taken effect.
            case OversizedResponseError() if method == "GET":
                return MalformedApiResponseError(
                    f"{self.server} sent more than {RESPONSE_BYTES_MAX >> 20} MiB for one page."
                )
            case InvalidResponseError() if method == "GET":
                return ClusterUnreachableError(self._unreachable(str(error)))
            case _:
                return ConnectionLostError(self._unreachable(f"the connection was lost: {error}"))

    def _unreachable(self, reason: str) -> str:
        proxy = " Also check proxy-url or HTTPS_PROXY." if self._credentials.proxy else ""
        return (
            f"{self.server} cannot be reached: {reason}. Check that it is running, and verify the "
            f"address and certificates in the kubeconfig.{proxy}"
        )


def _on_data(request: ApiRequest, timeout: SharedTimeout, arriving: HttpConnection) -> None:
    # A large page on a slow link takes as long as it needs, while it keeps arriving.
    timeout.restart()
    if request.start is not None and not request.start.done():
        start = start_of_body(arriving, START_BYTES)
        if len(start) == START_BYTES:
            request.start.set_result(start)


def _target(request: ApiRequest) -> str:
    if not request.query:
        return request.path
    return f"{request.path}?{urlencode(request.query, safe='/', quote_via=quote)}"


class ResponseStream:
    """An `ApiStream` over an HTTP connection."""

    def __init__(
        self,
        response: HttpConnection,
        map_errors: Callable[[OSError], ClusterError],
        pause_s: float = 0.0,
    ) -> None:
        self._response = response
        self._map_errors = map_errors
        self._pause_s = pause_s
        self._has_caught_up = False

    @property
    def status(self) -> int:
        return self._response.status

    @property
    def retry_after(self) -> str:
        return self._response.header(b"retry-after")

    async def chunk(self) -> bytes:
        try:
            data = await self._response.read(self._pause_s if self._has_caught_up else 0.0)
        except OSError as error:
            raise self._map_errors(error) from error
        self._has_caught_up = len(data) < _BACKLOG_BYTES_MIN
        return data


async def connect(
    access: ConnectionOptions, *, environ: Mapping[str, str] = os.environ
) -> KubeConnection:
    """Connect using a kubeconfig or the pod's service account. Raises `KubeconfigError`."""
    kubeconfig = (
        None
        if access.is_in_cluster
        else load_kubeconfig(access.kubeconfig, access.context, environ=environ)
    )
    if kubeconfig is None and access.context:
        raise KubeconfigError(
            f'No kubeconfig found for context "{access.context}"; specify one with '
            "--kubeconfig or in KUBECONFIG."
        )
    latest = kubeconfig or service_account(environ)

    async def renew() -> Credentials:
        nonlocal latest
        # If the kubeconfig is gone, the files that it named may still be rotated.
        with suppress(KubeconfigError):
            # By name, because the current context may be another cluster's by now.
            reloaded = kubeconfig and load_kubeconfig(
                access.kubeconfig, latest.context, environ=environ
            )
            latest = reloaded or latest
        return await load_credentials(latest, environ, access.acts_as)

    return KubeConnection(await load_credentials(latest, environ, access.acts_as), access, renew)
