"""Requests, and the routes that answer them.

A route pairs an OpenAPI endpoint with its handler.
"""

from collections.abc import Awaitable, Callable, Iterable, Mapping
from typing import Any

import msgspec

from springtide.edge.serving.bodies import BodyLimits
from springtide.edge.serving.responses import HttpResponse, text_response
from springtide.wire.openapi import Endpoint


class HttpRequest(msgspec.Struct, frozen=True, kw_only=True):
    """A request with its complete body.

    `values` are the path parameters, `peer` is the client certificate, if any, `client` the
    authenticated name, and `address` the source IP address.
    """

    path: str
    headers: Iterable[tuple[bytes, bytes]] = ()
    values: Mapping[str, str] = {}
    query: Mapping[str, list[str]] = {}
    peer: Mapping[str, Any] | None = None
    client: str = ""
    address: str = ""
    body: bytes | bytearray = b""

    def header(self, name: str) -> str:
        """Return a header by lowercase name, or an empty string."""
        key = name.encode()
        return next((value for field, value in self.headers if field == key), b"").decode("latin-1")


RequestHandler = Callable[[HttpRequest], Awaitable[HttpResponse]]
ErrorResponder = Callable[[str, int], HttpResponse]
"""Builds an error response from a message and a status."""


class Route(msgspec.Struct, frozen=True, kw_only=True):
    """An endpoint with its handler (`answer`) and body limits.

    `refuse` formats errors, and `crowded` the response when the body budget is exhausted.
    """

    endpoint: Endpoint
    answer: RequestHandler
    limits: BodyLimits | None = None
    refuse: ErrorResponder = text_response
    crowded: ErrorResponder = text_response
