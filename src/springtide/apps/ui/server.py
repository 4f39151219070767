"""The HTTP endpoints. The token keeps out other local users, and the Host check DNS rebinding."""

import asyncio
import re
import secrets
import sys
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final, cast

from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.middleware.trustedhost import TrustedHostMiddleware
from starlette.requests import Request
from starlette.responses import HTMLResponse, PlainTextResponse, Response, StreamingResponse
from starlette.routing import Route
from uvicorn._types import ASGI3Application, ASGIReceiveCallable, HTTPScope

from springtide.apps.headroom.synthetic_pods import InvalidAskError
from springtide.apps.ui.feed import ReportFeed
from springtide.apps.ui.page import render_page
from springtide.apps.ui.reports import SECTIONS, encode
from springtide.apps.ui.what_if import PODS_MAX, NewPods
from springtide.apps.why.selection.pod_names import UnknownNameError
from springtide.base.errors import SpringtideError
from springtide.base.escaping import escape_lines
from springtide.edge.json_log import Log
from springtide.edge.serving import Listener, bodies, server_for
from springtide.runtime.service import DRAIN_S
from springtide.wire.source import InputSource

LOOPBACK: Final = "127.0.0.1"
_HEADERS: Final = {
    "Cache-Control": "no-store",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
    "X-Frame-Options": "DENY",
}
MANIFEST_BYTES_MAX: Final = 4 << 20
_MANIFEST: Final = "the manifest"
_MANIFEST_LIMITS: Final = bodies.BodyLimits(size_max=MANIFEST_BYTES_MAX, time_s_max=10.0)

Endpoint = Callable[[Request], Awaitable[Response]]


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

    async def what_if(request: Request) -> object:
        if request.method == "POST":
            return await feed.answer(feed.builder.explain_manifests, await _read_manifest(request))
        return await feed.answer(partial(feed.builder.explain_pods, pods=_read_pods(request)))

    async def what_if_plan(request: Request) -> object:
        if request.method == "POST":
            return await feed.answer(feed.builder.plan, await _read_manifest(request))
        return await feed.answer(partial(feed.builder.plan, pods=_read_pods(request)))

    async def job(request: Request) -> object:
        label = request.query_params.get("name", "")
        try:
            return await feed.answer(partial(feed.builder.explain_job, label=label))
        except UnknownNameError as error:
            # That a job has gone is an answer, and no fault of the request.
            return {"missing": str(error)}

    both = ["GET", "POST"]
    return Starlette(
        routes=[
            Route("/", _require_token(page, token)),
            Route("/events", _require_token(events, token)),
            Route("/job", _require_token(_as_json(job), token)),
            Route("/what-if", _require_token(_as_json(what_if), token), methods=both),
            Route("/what-if/plan", _require_token(_as_json(what_if_plan), token), methods=both),
        ],
        middleware=[Middleware(TrustedHostMiddleware, allowed_hosts=[LOOPBACK, "localhost"])],
    )


def _as_json(answer: Callable[[Request], Awaitable[object]]) -> Endpoint:
    async def endpoint(request: Request) -> Response:
        try:
            report = await answer(request)
        except bodies.BodyTooLargeError:
            size = f"{MANIFEST_BYTES_MAX >> 20} MiB"
            text = f"The manifest is larger than {size}. Pass it to `springtide why -f` as a file."
            return PlainTextResponse(text, 413)
        except SpringtideError as error:
            return PlainTextResponse(escape_lines(str(error).removeprefix("--requests ")), 400)
        return Response(encode(report), media_type="application/json")

    return endpoint


def _read_pods(request: Request) -> NewPods:
    query = request.query_params
    count = query.get("count", "")
    if not re.fullmatch("[0-9]{1,9}", count) or not 1 <= int(count) <= PODS_MAX:
        raise InvalidAskError(f"The count of pods must be a whole number from 1 to {PODS_MAX:,}.")
    return NewPods(query.get("size", ""), int(count), query.get("model", ""))


async def _read_manifest(request: Request) -> InputSource:
    scope, receive = cast("HTTPScope", request.scope), cast("ASGIReceiveCallable", request.receive)
    with bodies.BodyBudget(sys.maxsize).reservation() as share:
        text = await bodies.read(scope, receive, _MANIFEST_LIMITS, share=share)
        return InputSource(_MANIFEST, bytes(text))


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
