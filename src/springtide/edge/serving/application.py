"""An ASGI application that routes requests and enforces body limits.

An unexpected exception in a handler is logged and becomes an error response.
"""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final
from urllib.parse import parse_qs

from msgspec.structs import replace
from uvicorn._types import ASGIReceiveCallable, ASGISendCallable, HTTPScope, Scope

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
    RouteMatch,
    RouteTable,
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


class HttpApplication:
    """Dispatches requests. `refuse` formats 404 and 405 responses.

    A request body counts against the budget until its response has been sent.
    """

    def __init__(
        self,
        routes: RouteTable,
        *,
        budget: BodyBudget,
        tell_bug: ExceptionLogger,
        guard: RequestGuard = allow_all,
        refuse: ErrorResponder = text_response,
    ) -> None:
        self._routes = routes
        self._budget = budget
        self._guard = guard
        self._log_exception = tell_bug
        self._error_response = refuse

    async def __call__(
        self, scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable
    ) -> None:
        assert scope["type"] == "http"
        with suppress(ClientDisconnectedError), self._budget.reservation() as reservation:
            await send_response(
                send, await self._dispatch(scope, receive, reservation), receive=receive
            )

    async def _dispatch(
        self, scope: HTTPScope, receive: ASGIReceiveCallable, reservation: BodyReservation
    ) -> HttpResponse:
        match = self._routes.find(scope["path"])
        route = None if match is None else match.methods.get(scope["method"])
        if match is None or route is None:
            return _close_if_unread(scope, self._no_route(match))
        request = _build_request(scope, match)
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

    def _no_route(self, match: RouteMatch | None) -> HttpResponse:
        if match is None:
            return self._error_response("Path not found.", 404)
        text = f"Method not allowed; use {match.allowed}."
        return replace(
            self._error_response(text, 405), headers=((b"allow", match.allowed.encode()),)
        )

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


def _build_request(scope: HTTPScope, match: RouteMatch) -> HttpRequest:
    query = scope["query_string"]
    return HttpRequest(
        path=scope["path"],
        headers=scope["headers"],
        values=match.values,
        query=parse_qs(query.decode("latin-1"), keep_blank_values=True) if query else {},
        peer=scope["state"].get(PEER),
        address=client[0] if (client := scope.get("client")) else "",
    )


def _close_if_unread(scope: HTTPScope, response: HttpResponse) -> HttpResponse:
    """Close the connection after the response if the request has an unread body."""
    headers = dict(scope["headers"])
    has_body = headers.get(b"content-length", b"0") != b"0" or b"transfer-encoding" in headers
    return replace(response, closes=True) if has_body else response
