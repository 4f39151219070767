"""An ASGI application that routes requests and enforces body limits.

An unexpected exception in a handler is logged and becomes an error response.
"""

from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import suppress
from typing import Any, Final
from urllib.parse import parse_qs

from msgspec.structs import replace
from starlette import convertors, routing
from uvicorn._types import ASGIReceiveCallable, ASGISendCallable, HTTPScope

from springtide.edge.serving.bodies import (
    BodyBudget,
    BodyBudgetError,
    BodyReservation,
    BodyTimeoutError,
    BodyTooLargeError,
    ClientDisconnectedError,
    read,
)
from springtide.edge.serving.protocol import PEER
from springtide.edge.serving.responses import HttpResponse, send_response, text_response
from springtide.edge.serving.routes import (
    ErrorResponder,
    HttpRequest,
    Route,
)
from springtide.wire.openapi import TEXT, Content

ExceptionLogger = Callable[[str, Exception], None]
"""Receives the request path and an unexpected exception."""
RequestGuard = Callable[[Route, HttpRequest], Awaitable[str | HttpResponse]]
"""Returns the client's name or a rejection. It runs before the body is read."""

INTERNAL_ERROR: Final = "internal error; see the server log"
ENCODED: Final = "send the body uncompressed"
CLIENT_CERT_RESPONSES: Final = {
    403: Content(media_type=TEXT, description="A client certificate is required.")
}
"""Additional responses of non-public endpoints."""
OVERLOAD_RESPONSES: Final = {
    503: Content(media_type=TEXT, description="Too much request data is in flight. Retry later.")
}
"""Additional responses of endpoints with a request body."""


async def allow_all(_route: Route, _asked: HttpRequest) -> str | HttpResponse:
    return ""


async def require_client_cert(route: Route, asked: HttpRequest) -> str | HttpResponse:
    """Require a client certificate, except for public endpoints."""
    if route.endpoint.is_public or asked.peer:
        return ""
    return text_response("A client certificate is required.", 403)


class _NameConvertor(convertors.StringConvertor):
    """A path parameter. It ends at a colon, which begins a verb, as in `/sessions/{id}:fork`."""

    regex = "[^/:]+"


convertors.register_url_convertor("name", _NameConvertor())


class _PathApplication:
    """The ASGI application of one path. Starlette would pass its own requests to a function."""

    def __init__(self, serve: Callable[..., Awaitable[None]], methods: Mapping[str, Route]) -> None:
        self._serve = serve
        self._methods = methods

    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        await self._serve(self._methods, scope, receive, send)


class HttpApplication:
    """Dispatches requests to the first path that matches. `error_response` formats 404 and 405.

    A request body counts against the budget until its response has been sent.
    """

    def __init__(
        self,
        routes: Iterable[Route],
        *,
        budget: BodyBudget,
        log_exception: ExceptionLogger,
        guard: RequestGuard = allow_all,
        error_response: ErrorResponder = text_response,
    ) -> None:
        self._budget = budget
        self._guard = guard
        self._log_exception = log_exception
        self._error_response = error_response
        paths = [
            routing.Route(path.replace("}", ":name}"), _PathApplication(self._serve, methods))
            for path, methods in _by_path(routes).items()
        ]
        not_found = _PathApplication(self._serve, {})
        self._router = routing.Router(paths, redirect_slashes=False, default=not_found)

    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        await self._router(scope, receive, send)

    async def _serve(
        self,
        methods: Mapping[str, Route],
        scope: HTTPScope,
        receive: ASGIReceiveCallable,
        send: ASGISendCallable,
    ) -> None:
        with suppress(ClientDisconnectedError), self._budget.reservation() as reservation:
            response = await self._dispatch(methods, scope, receive, reservation)
            await send_response(send, response, receive=receive)

    async def _dispatch(
        self,
        methods: Mapping[str, Route],
        scope: HTTPScope,
        receive: ASGIReceiveCallable,
        reservation: BodyReservation,
    ) -> HttpResponse:
        route = methods.get(scope["method"])
        if route is None:
            return _close_if_unread(scope, self._no_route(methods))
        request = _build_request(scope)
        client = await self._authorize(route, request)
        if isinstance(client, HttpResponse):
            return _close_if_unread(scope, client)
        request = replace(request, client=client)
        if route.limits is None:
            return _close_if_unread(scope, await self._handle(route, request))
        if (encoding := request.header("content-encoding")) not in ("", "identity"):
            return _close_if_unread(scope, route.refuse(f"{ENCODED}, not as {encoding}", 415))
        return await self._read_and_handle(
            route, request, read(scope, receive, route.limits, share=reservation)
        )

    def _no_route(self, methods: Mapping[str, Route]) -> HttpResponse:
        if not methods:
            return self._error_response("Path not found.", 404)
        allowed = ", ".join(sorted(methods))
        response = self._error_response(f"Method not allowed; use {allowed}.", 405)
        return replace(response, headers=((b"allow", allowed.encode()),))

    async def _read_and_handle(
        self, route: Route, request: HttpRequest, read_body: Awaitable[bytes | bytearray]
    ) -> HttpResponse:
        try:
            body = await read_body
        except BodyTooLargeError as error:
            return replace(route.refuse(str(error), 413), closes=True)
        except BodyTimeoutError as error:
            return replace(route.refuse(str(error), 408), closes=True)
        except BodyBudgetError as error:
            return replace(route.crowded(str(error), 503), closes=True)
        return await self._handle(route, replace(request, body=body))

    async def _authorize(self, route: Route, request: HttpRequest) -> str | HttpResponse:
        try:
            return await self._guard(route, request)
        except Exception as error:  # noqa: BLE001 - the top of a request
            self._log_exception(request.path, error)
            return route.refuse(INTERNAL_ERROR, 500)

    async def _handle(self, route: Route, request: HttpRequest) -> HttpResponse:
        try:
            return await route.answer(request)
        except Exception as error:  # noqa: BLE001 - the top of a request
            self._log_exception(request.path, error)
            return route.refuse(INTERNAL_ERROR, 500)


def _by_path(routes: Iterable[Route]) -> dict[str, dict[str, Route]]:
    """Return the routes by path and method."""
    paths: dict[str, dict[str, Route]] = {}
    for route in routes:
        endpoint = route.endpoint
        methods = paths.setdefault(endpoint.path, {})
        assert endpoint.method not in methods, f"{endpoint.path} is registered twice"
        assert (route.limits is None) == (endpoint.body is None), "a route with a body needs limits"
        methods[endpoint.method] = route
        if endpoint.method == "GET":
            methods["HEAD"] = route
    return paths


def _build_request(scope: Any) -> HttpRequest:
    query = scope["query_string"]
    return HttpRequest(
        path=scope["path"],
        headers=scope["headers"],
        values=scope["path_params"],
        query=parse_qs(query.decode("latin-1"), keep_blank_values=True) if query else {},
        peer=scope["state"].get(PEER),
        address=client[0] if (client := scope.get("client")) else "",
    )


def _close_if_unread(scope: HTTPScope, response: HttpResponse) -> HttpResponse:
    """Close the connection after the response if the request has an unread body."""
    headers = dict(scope["headers"])
    has_body = headers.get(b"content-length", b"0") != b"0" or b"transfer-encoding" in headers
    return replace(response, closes=True) if has_body else response
