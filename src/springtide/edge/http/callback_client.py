"""A client for an application's HTTP callbacks.

Each call is one attempt with a timeout. Redirects are not followed.
"""

import ssl
from typing import Final

import httpx2
import msgspec

from springtide.edge.http.bearer import bearer
from springtide.edge.http.client_factory import (
    AGENT,
    LOOPBACK,
    HttpClientOwner,
    describe_error,
    server_name_hooks,
)
from springtide.edge.http.errors import (
    HttpStatusError,
    HttpUnreachableError,
    MalformedHttpResponseError,
    ResponseTooLargeError,
)

RESPONSE_BYTES_MAX: Final = 1 << 20
_SUCCESS: Final = range(200, 300)


class CallbackClient(HttpClientOwner):
    """Use it as an async context manager. With `socket_path`, every call goes to that Unix socket."""

    def __init__(
        self,
        *,
        timeout_s: float,
        token_file: str = "",
        tls: ssl.SSLContext | None = None,
        server_name: str = "",
        socket_path: str = "",
    ) -> None:
        self.timeout_s = timeout_s
        self._token_file = token_file
        transport = httpx2.AsyncHTTPTransport(uds=socket_path) if socket_path else None
        super().__init__(
            httpx2.AsyncClient(
                headers=AGENT,
                timeout=timeout_s,
                transport=transport,
                mounts=LOOPBACK,
                verify=tls or True,  # True verifies against the default CAs.
                event_hooks=server_name_hooks(server_name),
            )
        )

    async def get(self, url: str, *, mib_max: int = 1, timeout_s: float | None = None) -> bytes:
        """GET a page. Raises `HttpError` unless the status is 2xx."""
        return await self._request_ok("GET", url, b"", mib_max, timeout_s)

    async def get_boolean(self, url: str) -> bool:
        """GET a JSON boolean. Raises `HttpError` for any other response."""
        body = await self.get(url)
        try:
            return msgspec.json.decode(body, type=bool)
        except msgspec.DecodeError as error:
            text = body[:80].decode("utf-8", "replace")
            raise MalformedHttpResponseError(
                url, f'"{text}" is not a boolean; use true or false.'
            ) from error

    async def post(self, url: str, news: bytes, *, timeout_s: float | None = None) -> None:
        """POST a JSON body. Raises `HttpError` unless the status is 2xx."""
        await self._request_ok("POST", url, news, timeout_s=timeout_s)

    async def request(
        self, method: str, url: str, body: bytes = b"", *, mib_max: int = 1
    ) -> tuple[int, bytes]:
        """Return status and body. Raises `HttpUnreachableError` or `ResponseTooLargeError`."""
        response, content = await self._send(method, url, body, mib_max)
        return response.status_code, content

    async def _send(
        self, method: str, url: str, body: bytes, mib_max: int, timeout_s: float | None = None
    ) -> tuple[httpx2.Response, bytes]:
        if timeout_s is None:
            timeout_s = self.timeout_s
        headers = {"Content-Type": "application/json", **bearer(self._token_file)}
        try:
            async with self._client.stream(
                method, url, content=body, headers=headers, timeout=timeout_s
            ) as response:
                content = bytearray()
                async for part in response.aiter_bytes():
                    content += part
                    if len(content) > mib_max * RESPONSE_BYTES_MAX:
                        raise ResponseTooLargeError(url, mib_max, verb=method.title())
        except httpx2.TimeoutException as error:
            reason = f"no response within {timeout_s:g} s"
            raise HttpUnreachableError(url, reason, verb=method.title()) from error
        except (httpx2.RequestError, httpx2.InvalidURL, OSError) as error:
            raise HttpUnreachableError(url, describe_error(error), verb=method.title()) from error
        return response, bytes(content)

    async def _request_ok(
        self, method: str, url: str, body: bytes, mib_max: int = 1, timeout_s: float | None = None
    ) -> bytes:
        response, content = await self._send(method, url, body, mib_max, timeout_s)
        if response.status_code not in _SUCCESS:
            location = str(response.next_request.url) if response.next_request else ""
            raise HttpStatusError(
                url, response.status_code, verb=method.title(), location=location, body=content
            )
        return content
