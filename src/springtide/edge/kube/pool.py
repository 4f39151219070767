"""The official client's connection pool, with TCP keepalive and SOCKS5 proxies added."""

import socket
from typing import Final
from urllib.parse import unquote, urlsplit

import aiohttp
from kubernetes.aio.client import Configuration
from kubernetes.aio.client.rest import RESTClientObject

from springtide.edge.cluster.errors import ClusterUnreachableError, KubeconfigError
from springtide.edge.kube.write_pool import WritePool

_NO_TIMEOUT: Final = aiohttp.ClientTimeout()
_SOCKS_PORT: Final = 1080
_KEEPALIVE: Final = {"TCP_KEEPIDLE": 30, "TCP_KEEPINTVL": 5, "TCP_KEEPCNT": 3}
"""Detects a vanished peer within 45 seconds, as client-go does."""


def new_pool(settings: Configuration) -> "ConnectionPool":
    """Create a pool with the current certificate files. Raises `KubeconfigError`."""
    is_socks = (settings.proxy or "").startswith(("socks5://", "socks5h://"))
    if is_socks and settings.tls_server_name:
        raise KubeconfigError(
            "tls-server-name is not supported with a SOCKS5 proxy. "
            "Put that name in the server URL of the kubeconfig, or use an HTTP proxy."
        )
    try:
        return _SocksPool(settings) if is_socks else ConnectionPool(settings)
    except (OSError, ValueError) as error:
        raise KubeconfigError(
            f"The certificates for {settings.host} cannot be used: {error}. Renew them."
        ) from error


class ConnectionPool(RESTClientObject):
    """Sends encoded requests. The caller sets the timeouts.

    `writes` is None behind a proxy, or if the server URL contains credentials.
    """

    def __init__(self, settings: Configuration) -> None:
        super().__init__(settings)
        self.writes: WritePool | None = None
        if not settings.proxy and "@" not in settings.host:
            name = settings.tls_server_name or ""
            self.writes = WritePool(
                settings.host, self.ssl_context, server_name=name, size=self.maxsize
            )

    async def close(self) -> None:
        if self.writes is not None:
            self.writes.close()
        await super().close()

    async def open(
        self, method: str, url: str, headers: dict[str, str], body: bytes | None
    ) -> aiohttp.ClientResponse:
        """Send a request, and return once the response headers have arrived."""
        if self.pool_manager is None:
            self.pool_manager = self._create_pool_manager()
        return await self.pool_manager.request(
            method,
            url,
            headers=headers,
            data=body,
            timeout=_NO_TIMEOUT,
            server_hostname=self.configuration.tls_server_name or None,
            proxy=self.proxy or None,
            proxy_headers=self.proxy_headers,
        )

    def _create_connector(self) -> aiohttp.TCPConnector:
        return aiohttp.TCPConnector(
            limit=self.maxsize, ssl=self.ssl_context, socket_factory=_keepalive_socket
        )


def _keepalive_socket(address: aiohttp.AddrInfoType) -> socket.socket:
    opened = socket.socket(*address[:3])
    opened.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in _KEEPALIVE.items():
        if hasattr(socket, name):
            opened.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)
    return opened


class _SocksPool(ConnectionPool):
    def __init__(self, settings: Configuration) -> None:
        super().__init__(settings)
        self._url = urlsplit(str(settings.proxy))
        # The base class would speak HTTP to it.
        self.proxy = None

    def _create_connector(self) -> aiohttp.TCPConnector:
        from aiohttp_socks import ProxyConnector  # noqa: PLC0415 - rarely needed

        url = self._url
        return ProxyConnector(
            host=url.hostname or "",
            port=url.port or _SOCKS_PORT,
            username=unquote(url.username or ""),
            password=unquote(url.password or ""),
            rdns=True,
            limit=self.maxsize,
            ssl=self.ssl_context,
        )

    async def open(
        self, method: str, url: str, headers: dict[str, str], body: bytes | None
    ) -> aiohttp.ClientResponse:
        """Send a request, and attribute a failure of the proxy to the proxy."""
        import aiohttp_socks as socks  # noqa: PLC0415 - rarely needed

        try:
            return await super().open(method, url, headers, body)
        except (
            socks.ProxyError,
            socks.ProxyConnectionError,
            socks.ProxyTimeoutError,
            EOFError,
        ) as error:
            raise ClusterUnreachableError(
                f"The SOCKS5 proxy at {self._url.hostname} failed: {error}. "
                "Check that it is running, and proxy-url in the kubeconfig or HTTPS_PROXY."
            ) from error
