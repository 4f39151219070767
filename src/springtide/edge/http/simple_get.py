"""A synchronous GET with a timeout and a size limit."""

import ssl
from collections.abc import Sequence
from typing import Final

import httpx2
import msgspec

from springtide.edge.http.client_factory import LOOPBACK, describe_error
from springtide.edge.http.errors import HttpConfigError, HttpUnreachableError, ResponseTooLargeError

RESPONSE_BYTES_MAX: Final = 64 << 20


class GetResponse(msgspec.Struct, frozen=True, kw_only=True):
    status: int
    body: bytes


def http_get(
    url: str, query: Sequence[tuple[str, str]], *, tls: ssl.SSLContext, timeout_s: float | None
) -> GetResponse:
    """Return the response, whatever its status. Raises `HttpError`."""
    try:
        with (
            httpx2.Client(verify=tls, timeout=timeout_s, mounts=LOOPBACK) as client,
            client.stream("GET", url, params=list(query)) as response,
        ):
            body = bytearray()
            for part in response.iter_bytes():
                body += part
                if len(body) > RESPONSE_BYTES_MAX:
                    raise ResponseTooLargeError(url, RESPONSE_BYTES_MAX >> 20, verb="Get")
            return GetResponse(status=response.status_code, body=bytes(body))
    except (httpx2.InvalidURL, httpx2.UnsupportedProtocol) as error:
        raise HttpConfigError("", f'"{url}" is not a valid URL: {error}.') from error
    except (httpx2.RequestError, OSError) as error:
        raise HttpUnreachableError(url, describe_error(error), verb="Get") from error
