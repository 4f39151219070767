"""The HTTP endpoints. The token keeps out other local users, and the Host check DNS rebinding."""

import asyncio
import secrets
import sys
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Annotated, Final, cast

import msgspec
from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.middleware.trustedhost import TrustedHostMiddleware
from starlette.requests import Request
from starlette.responses import HTMLResponse, PlainTextResponse, Response, StreamingResponse
from starlette.routing import Route
from uvicorn._types import ASGI3Application, ASGIReceiveCallable, HTTPScope

from springtide.apps.ui.feed import ReportFeed
from springtide.apps.ui.page import render_page
from springtide.apps.ui.reports import SECTIONS, encode
from springtide.apps.ui.what_if import MANIFEST_BYTES_MAX, PODS_MAX
from springtide.base.errors import SpringtideError
from springtide.base.escaping import escape_lines
from springtide.edge.json_log import Log
from springtide.edge.serving import Listener, bodies, server_for
from springtide.runtime.service import DRAIN_S
from springtide.wire.documents import DecodedInput

LOOPBACK: Final = "127.0.0.1"
_HEADERS: Final = {
    "Cache-Control": "no-store",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
    "X-Frame-Options": "DENY",
}
_MANIFEST_LIMITS: Final = bodies.BodyLimits(size_max=MANIFEST_BYTES_MAX, time_s_max=10.0)

Endpoint = Callable[[Request], Awaitable[Response]]


class _WhatIfQuery(msgspec.Struct, frozen=True):
    size: Annotated[str, msgspec.Meta(max_length=500)]
    count: Annotated[int, msgspec.Meta(ge=1, le=PODS_MAX)]
    model: Annotated[str, msgspec.Meta(max_length=500)] = ""


async def serve(
    feed: ReportFeed, listener: Listener, token: str, stop: asyncio.Event, log: Log
) -> None:
    """Serve the page until `stop` is set."""
    server = server_for(cast("ASGI3Application", build_application(feed, token)), drain_s=DRAIN_S)
    async with asyncio.TaskGroup() as group:
        group.create_task(server.serve(sockets=[listener.socket]))
        simulations = group.create_task(feed.simulate(log))
        await stop.wait()
        simulations.cancel()
        feed.close()
        server.should_exit = True


def build_application(feed: ReportFeed, token: str) -> Starlette:
    """Return the application. Every endpoint is read-only and requires the token."""

    async def page(_: Request) -> Response:
        return HTMLResponse(render_page())

    async def events(request: Request) -> Response:
        names = request.query_params.get("sections", ",".join(SECTIONS)).split(",")
        if unknown := [name for name in names if name not in SECTIONS]:
            text = f"sections: {unknown[0]!r} is unknown; use {', '.join(SECTIONS)}."
            return PlainTextResponse(text, 400)
        return StreamingResponse(feed.events(names), media_type="text/event-stream")

    async def what_if(request: Request) -> Response:
        builder = feed.builder
        compute: Callable[[DecodedInput], object]
        try:
            if request.method == "POST":
                compute = partial(builder.plan_manifest, text=await _read_manifest(request))
            else:
                query = msgspec.convert(dict(request.query_params), _WhatIfQuery, strict=False)
                compute = partial(
                    builder.plan_pods, size=query.size, count=query.count, model=query.model
                )
            report = await feed.what_if(compute)
        except bodies.BodyTooLargeError:
            text = f"The manifest is larger than {MANIFEST_BYTES_MAX // 1024} KiB. Pass it to `springtide plan` as a file."
            return PlainTextResponse(text, 413)
        except (msgspec.ValidationError, SpringtideError) as error:
            return PlainTextResponse(escape_lines(str(error).removeprefix("--requests ")), 400)
        return Response(encode(report), media_type="application/json")

    async def job(request: Request) -> Response:
        label = request.query_params.get("name", "")
        try:
            report = await feed.what_if(partial(feed.builder.explain_job, label=label))
        except SpringtideError as error:
            return PlainTextResponse(escape_lines(str(error)), 400)
        return Response(encode(report), media_type="application/json")

    return Starlette(
        routes=[
            Route("/", _require_token(page, token)),
            Route("/events", _require_token(events, token)),
            Route("/job", _require_token(job, token)),
            Route("/what-if", _require_token(what_if, token), methods=["GET", "POST"]),
        ],
        middleware=[Middleware(TrustedHostMiddleware, allowed_hosts=[LOOPBACK, "localhost"])],
    )


async def _read_manifest(request: Request) -> bytes:
    scope, receive = cast("HTTPScope", request.scope), cast("ASGIReceiveCallable", request.receive)
    with bodies.BodyBudget(sys.maxsize).reservation() as share:
        return bytes(await bodies.read(scope, receive, _MANIFEST_LIMITS, share=share))


def _require_token(endpoint: Endpoint, token: str) -> Endpoint:
    # Not a cookie, which browsers would send to every other port of this host.
    async def guarded(request: Request) -> Response:
        if secrets.compare_digest(request.query_params.get("token", "").encode(), token.encode()):
            response = await endpoint(request)
        else:
            text = "The token is missing or wrong. Open the URL that `springtide ui` printed."
            response = PlainTextResponse(text, 403)
        response.headers.update(_HEADERS)
        return response

    return guarded
