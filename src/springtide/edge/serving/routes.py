"""Routing by path and method.

A route pairs an OpenAPI endpoint with its handler. Literal paths match first, then those with
`{parameters}`, in table order.
"""

import re
from collections.abc import Awaitable, Callable, Iterable, Mapping
from typing import Any, Final

import msgspec

from springtide.edge.serving.bodies import BodyLimits
from springtide.edge.serving.responses import HttpResponse, text_response
from springtide.wire.openapi import Endpoint

_NAME: Final = re.compile(r"\\\{(\w+)\\\}")
_HEAD: Final = "HEAD"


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


class RouteMatch(msgspec.Struct, frozen=True):
    """The routes of a path by method, and its path parameters."""

    methods: Mapping[str, Route]
    values: Mapping[str, str] = {}

    @property
    def allowed(self) -> str:
        """Return the value of the `Allow` header."""
        return ", ".join(sorted(self.methods))


class RouteTable:
    def __init__(self, routes: Iterable[Route]) -> None:
        self.routes = tuple(routes)
        methods: dict[str, dict[str, Route]] = {}
        for route in self.routes:
            by_method = methods.setdefault(route.endpoint.path, {})
            assert route.endpoint.method not in by_method, (
                f"{route.endpoint.path} is registered twice"
            )
            assert (route.limits is None) == (route.endpoint.body is None), (
                "a route with a body needs limits"
            )
            by_method[route.endpoint.method] = route
            if route.endpoint.method == "GET":
                by_method[_HEAD] = route
        self._literal = {
            path: RouteMatch(routes) for path, routes in methods.items() if "{" not in path
        }
        self._parameterized = [
            (_pattern(path), routes)
            for path, routes in methods.items()
            if path not in self._literal
        ]

    def find(self, path: str) -> RouteMatch | None:
        literal = self._literal.get(path)
        if literal is not None:
            return literal
        for pattern, methods in self._parameterized:
            if match := pattern.fullmatch(path):
                return RouteMatch(methods, match.groupdict())
        return None


def _pattern(path: str) -> re.Pattern[str]:
    return re.compile(_NAME.sub(r"(?P<\1>[^/:]+)", re.escape(path)))
