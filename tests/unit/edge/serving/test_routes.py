"""Route matching and dispatch."""

import asyncio
from typing import Any, Literal

import pytest

from springtide.edge.serving import (
    BodyBudget,
    BodyLimits,
    ClientDisconnectedError,
    HttpApplication,
    HttpRequest,
    HttpResponse,
    RequestGuard,
    Route,
    allow_all,
    require_client_cert,
    send_response,
)
from springtide.edge.serving.protocol import PEER
from springtide.edge.serving.responses import CHUNK_BYTES
from springtide.runtime.virtual_time import run as run_virtually
from springtide.wire.openapi import Content, Endpoint

Method = Literal["GET", "POST", "DELETE"]


async def echo(request: HttpRequest) -> HttpResponse:
    """Echo the request."""
    text = f"{request.path} {dict(request.values)} {request.query} {request.header('x')} {bytes(request.body)!r}"
    return HttpResponse(body=text.encode())


async def broken(_request: HttpRequest) -> HttpResponse:
    """Raise instead of responding."""
    raise ValueError("a bug")


def route(method: Method, path: str, *, is_public: bool = False, handler: Any = echo) -> Route:
    """Return a route; what is posted may have 4 bytes."""
    return Route(
        endpoint=Endpoint(
            method=method,
            path=path,
            summary="",
            body=Content() if method == "POST" else None,
            responses={200: Content()},
            is_public=is_public,
        ),
        answer=handler,
        limits=BodyLimits(size_max=4, time_s_max=1.0) if method == "POST" else None,
    )


ROUTES = [
    route("GET", "/boats", is_public=True),
    route("POST", "/boats"),
    route("GET", "/boats/{name}"),
    route("DELETE", "/boats/{name}"),
    route("POST", "/boats/{name}:sail"),
    route("POST", "/broken", handler=broken),
]


class Call:
    """A call of an application without any socket."""

    def __init__(self, method: str, path: str, *, body: bytes = b"", query: bytes = b"") -> None:
        self.scope: Any = {
            "type": "http",
            "method": method,
            "path": path,
            "query_string": query,
            "headers": [(b"x", b"header"), (b"content-length", str(len(body)).encode())],
            "state": {},
        }
        self.body = body
        self.bugs: list[tuple[str, Exception]] = []
        self.headers: dict[bytes, bytes] = {}
        self.status = 0
        self.response_body = b""

    def run(self, *, guard: RequestGuard = allow_all) -> Call:
        """Run the call."""
        application = HttpApplication(
            ROUTES,
            budget=BodyBudget(100),
            log_exception=lambda path, bug: self.bugs.append((path, bug)),
            guard=guard,
        )
        asyncio.run(application(self.scope, self._receive, self._send))
        return self

    async def _receive(self) -> Any:
        return {"type": "http.request", "body": self.body, "more_body": False}

    async def _send(self, message: Any) -> None:
        if message["type"] == "http.response.start":
            self.status, self.headers = message["status"], dict(message["headers"])
        else:
            self.response_body += message["body"]


@pytest.mark.parametrize(
    ("method", "path", "values"),
    [
        ("GET", "/boats", {}),
        ("HEAD", "/boats", {}),
        ("POST", "/boats", {}),
        ("DELETE", "/boats/ida", {"name": "ida"}),
        ("POST", "/boats/ida:sail", {"name": "ida"}),
    ],
)
def test_a_request_reaches_its_route_with_the_path_parameters(
    method: str, path: str, values: dict[str, str]
) -> None:
    call = Call(method, path).run()

    assert call.status == 200
    assert call.response_body.startswith(f"{path} {values} ".encode())


@pytest.mark.parametrize("path", ["/", "/boats/", "/boats/a/b", "/boats/a:row", "/Boats", "boats"])
def test_unknown_path_is_not_found(path: str) -> None:
    assert Call("GET", path).run().status == 404


def test_the_same_endpoint_twice_is_a_bug() -> None:
    with pytest.raises(AssertionError, match="twice"):
        HttpApplication([route("GET", "/boats")] * 2, budget=BodyBudget(1), log_exception=print)


def test_handler_receives_the_whole_request() -> None:
    call = Call("POST", "/boats/ida:sail", body=b"fast", query=b"a=1&b").run()

    assert call.status == 200
    assert call.response_body == (
        b"/boats/ida:sail {'name': 'ida'} {'a': ['1'], 'b': ['']} header b'fast'"
    )


def test_unsupported_method_gets_405_with_allow_header() -> None:
    call = Call("PUT", "/boats").run()

    assert call.status == 405
    assert call.headers[b"allow"] == b"GET, HEAD, POST"


def test_unauthenticated_clients_reach_only_public_routes() -> None:
    public, anonymous = Call("GET", "/boats"), Call("GET", "/boats/ida")
    trusted = Call("GET", "/boats/ida")
    trusted.scope["state"][PEER] = {"subject": "scheduler"}

    assert public.run(guard=require_client_cert).status == 200
    assert anonymous.run(guard=require_client_cert).status == 403
    assert trusted.run(guard=require_client_cert).status == 200


def test_oversized_body_gets_413_and_closes_the_connection() -> None:
    call = Call("POST", "/boats", body=b"large").run()

    assert call.status == 413
    assert call.headers[b"connection"] == b"close"


def test_handler_exception_is_logged_and_gets_500() -> None:
    call = Call("POST", "/broken", body=b"").run()

    assert call.status == 500
    assert [path for path, _ in call.bugs] == ["/broken"]


def test_client_that_does_not_read_the_response_is_disconnected() -> None:
    sent = []

    async def send(message: Any) -> None:
        sent.append(message["type"])
        if len(sent) > 2:
            await asyncio.Event().wait()

    async def receive() -> Any:
        raise AssertionError("nothing is asked for")

    async def work() -> None:
        with pytest.raises(ClientDisconnectedError):
            await send_response(send, HttpResponse(body=bytes(2 * CHUNK_BYTES)), receive=receive)

    run_virtually(work())

    assert sent == ["http.response.start", "http.response.body", "http.response.body"]
