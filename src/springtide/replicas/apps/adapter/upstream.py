"""Proxy for metrics that another external metrics server provides.

A cluster can register only one such server. Requests use the adapter's own token, because the
caller has already been authorized.
"""

import asyncio
import ssl
from collections.abc import Sequence
from typing import Final
from urllib.parse import quote

import httpx2
import msgspec

from springtide.base.errors import SpringtideError
from springtide.edge.http import HttpError, bearer
from springtide.edge.http.client_factory import HttpClientOwner, describe_error, new_client
from springtide.edge.serving import HttpResponse

RESPONSE_BYTES_MAX: Final = 4 << 20
CONNECTIONS_MAX: Final = 20
_PATH: Final = "/apis/external.metrics.k8s.io/v1beta1/namespaces"


class UpstreamError(SpringtideError):
    """The upstream server did not return a usable response."""


class UpstreamConfig(msgspec.Struct, frozen=True, kw_only=True):
    url: str
    timeout_s: float = 3.0
    token_file: str = ""
    tls: ssl.SSLContext | None = None
    server_name: str = ""


class UpstreamClient(HttpClientOwner):
    def __init__(self, config: UpstreamConfig) -> None:
        self._config = config
        limits = httpx2.Limits(
            max_connections=CONNECTIONS_MAX, max_keepalive_connections=CONNECTIONS_MAX
        )
        super().__init__(
            new_client(
                {"Accept": "application/json"},
                tls=config.tls,
                limits=limits,
                server_name=config.server_name,
            )
        )

    async def get_metric(
        self, namespace: str, metric: str, query: Sequence[tuple[str, str]]
    ) -> HttpResponse:
        """Return the upstream response, or raise UpstreamError."""
        path = f"{_PATH}/{quote(namespace, safe='')}/{quote(metric, safe='')}"
        try:
            async with asyncio.timeout(self._config.timeout_s):
                return await self._request(self._config.url.rstrip("/") + path, query)
        except HttpError as error:
            raise UpstreamError(str(error)) from error
        except TimeoutError as error:
            raise UpstreamError(
                f"The upstream request timed out after {self._config.timeout_s:g} s."
            ) from error
        except (httpx2.RequestError, httpx2.InvalidURL, OSError) as error:
            raise UpstreamError(
                f"The upstream server cannot be reached: {describe_error(error)}."
            ) from error

    async def _request(self, url: str, query: Sequence[tuple[str, str]]) -> HttpResponse:
        headers = dict(bearer(self._config.token_file))
        async with self._client.stream("GET", url, params=list(query), headers=headers) as response:
            body = bytearray()
            async for chunk in response.aiter_bytes():
                body += chunk
                if len(body) > RESPONSE_BYTES_MAX:
                    raise UpstreamError(
                        f"The upstream response is more than {RESPONSE_BYTES_MAX >> 20} MiB."
                    )
            return HttpResponse(body=bytes(body), status=response.status_code)
