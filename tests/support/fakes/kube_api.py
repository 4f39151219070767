"""A fake API server over an object store, with watches and fault injection.

`DirectTransport` calls it in process, for virtual time; `serve_api` serves it over HTTP. Each
`scripted` response is used once, for the next request with its path prefix.
"""

import asyncio
import itertools
import json
import math
from collections.abc import AsyncGenerator, AsyncIterator, Mapping
from contextlib import aclosing, asynccontextmanager
from typing import Any, Literal

import msgspec
from aiohttp import web

from springtide.edge.cluster.errors import ClusterTimeoutError, ConnectionLostError
from springtide.edge.kube.transport import ApiRequest, ApiResponse, Query
from tests.support.fakes.object_store import (
    KINDS,
    ApiStatusError,
    GroupResource,
    Object,
    ObjectChange,
    ObjectStore,
    matches,
)

WatchFailure = Literal["end", "cut", "silence"]
TIMEOUT_S = 30.0
LAST_BOOKMARK_S = 2.0
WAIT_S_MIN = 0.001
"""Without a minimum, float rounding could leave a wait too short to advance virtual time."""


class ApiReply(msgspec.Struct, frozen=True, kw_only=True):
    """A scripted response, which may instead abort the connection or never respond."""

    status: int = 200
    body: bytes = b""
    retry_after: str = ""
    aborts: bool = False
    hangs: bool = False


class ReceivedRequest(msgspec.Struct, frozen=True, kw_only=True):
    method: str
    path: str
    query: Mapping[str, str]
    body: Any = None


class _RequestInfo(msgspec.Struct, frozen=True, kw_only=True):
    resource: GroupResource
    namespace: str
    name: str
    subresource: str


def status(error: ApiStatusError, *, retry_after: str = "") -> ApiReply:
    """Return an error response with a Status body."""
    cause = {"reason": error.cause, "field": error.field}
    causes = [cause] if any(cause.values()) else []
    body = {
        "kind": "Status",
        "apiVersion": "v1",
        "status": "Failure",
        "message": error.message,
        "reason": error.reason,
        "code": error.code,
        "details": {"causes": causes},
    }
    return ApiReply(status=error.code, body=json.dumps(body).encode(), retry_after=retry_after)


class _Watcher:
    """One watch, with a queue of events and injected failures."""

    def __init__(self, api: KubeApi, resource: GroupResource, request: ReceivedRequest) -> None:
        self.queue: asyncio.Queue[bytes | WatchFailure] = asyncio.Queue()
        self.request = request
        self._api = api
        self._place = resource
        self._namespace = _parse_path(request.path).namespace
        self._version = int(request.query.get("resourceVersion", "0"))

    def on_change(self, change: ObjectChange) -> None:
        """Queue the watch event for a change, after applying the selectors."""
        if change.resource != self._place or not self._is_in_namespace(change):
            return
        self._version = change.version
        matched_before, matches_now = (
            matches_query(self.request, obj) for obj in (change.before, change.after)
        )
        if matches_now and change.after is not None:
            self.queue.put_nowait(
                self._encode_event("MODIFIED" if matched_before else "ADDED", change.after)
            )
        elif matched_before and change.before is not None:
            metadata = {**change.before["metadata"], "resourceVersion": str(change.version)}
            self.queue.put_nowait(
                self._encode_event("DELETED", {**change.before, "metadata": metadata})
            )

    def bookmark(self) -> bytes:
        """Return a BOOKMARK event for the current resource version."""
        version = self._api.store.version
        if version < self._version:
            return b""
        return self._encode_event("BOOKMARK", {"metadata": {"resourceVersion": str(version)}})

    def _encode_event(self, kind: str, obj: Object) -> bytes:
        with_kind = {"kind": KINDS[self._place], **obj}
        return json.dumps({"type": kind, "object": with_kind}).encode() + b"\n"

    def _is_in_namespace(self, change: ObjectChange) -> bool:
        obj = change.after or change.before
        assert obj is not None
        return not self._namespace or obj["metadata"].get("namespace") == self._namespace


class KubeApi:
    def __init__(
        self, store: ObjectStore, *, page_size: int = 500, bookmark_s: float = 60.0
    ) -> None:
        self.store = store
        self.requests: list[ReceivedRequest] = []
        self.scripted: list[tuple[str, ApiReply]] = []
        self.reports_gone_in_stream = False
        self.watchers: set[_Watcher] = set()
        self._page_size = page_size
        self._bookmark_s = bookmark_s
        self._snapshots: dict[str, tuple[int, list[Object]]] = {}
        self._tokens = itertools.count(1)
        self._watched = asyncio.Event()

    def fail_watches(self, failure: WatchFailure) -> None:
        """End, abort or stall all watches after their queued events."""
        for watcher in self.watchers:
            watcher.queue.put_nowait(failure)

    def bookmark(self) -> None:
        """Have all watches send a bookmark."""
        for watcher in self.watchers:
            watcher.queue.put_nowait(watcher.bookmark())

    def send_duplicate(self, change: ObjectChange) -> None:
        """Send a duplicate event on all watches."""
        for watcher in self.watchers:
            watcher.on_change(change)

    def expire_pages(self) -> None:
        """Expire all continue tokens."""
        self._snapshots.clear()

    async def wait_for_watch(self) -> None:
        """Wait until a watch is open."""
        while not self.watchers:
            self._watched.clear()
            await self._watched.wait()

    def pop_scripted(self, request: ReceivedRequest) -> ApiReply | None:
        """Pop the scripted response for a request, if any."""
        for index, (prefix, reply) in enumerate(self.scripted):
            if request.path.startswith(prefix):
                del self.scripted[index]
                return reply
        return None

    def respond(self, request: ReceivedRequest) -> ApiReply:
        """Handle any request except a watch."""
        if request.path == "/apis":
            return status(ApiStatusError(404, "NotFound", "discovery is not served"))
        try:
            return self._dispatch(request, _parse_path(request.path))
        except ApiStatusError as error:
            return status(error)

    async def watch(self, request: ReceivedRequest) -> AsyncGenerator[bytes | ApiReply]:
        """Yield watch events, or a reply that rejects or aborts the watch."""
        try:
            resource = _parse_path(request.path).resource
            missed = self.store.changes_since(resource, int(request.query["resourceVersion"]))
        except ApiStatusError as error:
            reply = status(error)
            yield b"" if self.reports_gone_in_stream else reply
            yield b'{"type":"ERROR","object":' + reply.body + b"}\n"
            return
        watcher = _Watcher(self, resource, request)
        for change in missed:
            watcher.on_change(change)
        self.store.listeners.append(watcher.on_change)
        self.watchers.add(watcher)
        self._watched.set()
        try:
            yield b""
            async with aclosing(self._lines(watcher)) as lines:
                async for line in lines:
                    yield line
        finally:
            self.watchers.discard(watcher)
            self.store.listeners.remove(watcher.on_change)

    def _quiet_s(self, left_s: float) -> float:
        """Return the time to the next bookmark or the end. The API server sends one just before it."""
        last_s = left_s - LAST_BOOKMARK_S
        has_last = self._bookmark_s < math.inf and last_s > WAIT_S_MIN
        return min(self._bookmark_s, last_s if has_last else left_s)

    async def _lines(self, watcher: _Watcher) -> AsyncGenerator[bytes | ApiReply]:
        now_s = asyncio.get_running_loop().time
        end_s = now_s() + float(watcher.request.query["timeoutSeconds"])
        while True:
            wait_s = self._quiet_s(end_s - now_s())
            try:
                async with asyncio.timeout(max(wait_s, WAIT_S_MIN)):
                    line = await watcher.queue.get()
            except TimeoutError:
                if not watcher.queue.empty():
                    # An event that arrived at the timeout must precede the bookmark.
                    continue
                if now_s() >= end_s:
                    return
                line = watcher.bookmark()
            match line:
                case "end":
                    return
                case "cut":
                    yield ApiReply(aborts=True)
                    return
                case "silence":
                    await asyncio.get_running_loop().create_future()
                case b"":
                    pass
                case bytes():
                    yield line

    def _dispatch(self, request: ReceivedRequest, info: _RequestInfo) -> ApiReply:
        store, body = self.store, request.body or {}
        match request.method, info.subresource:
            case "GET", _:
                result = self._read(request, info)
            case "POST", "":
                result = store.create(info.resource, info.namespace, body)
            case "PUT", "":
                result = store.replace(info.resource, info.namespace, body)
            case "PATCH", "":
                result = store.merge(info.resource, info.namespace, info.name, body)
            case "PATCH", "status":
                status_patch = {key: body[key] for key in ("metadata", "status") if key in body}
                result = store.merge(info.resource, info.namespace, info.name, status_patch)
            case "PATCH", "scale":
                result = _scale(store.merge(info.resource, info.namespace, info.name, _count(body)))
            case "DELETE", "":
                conditions = body.get("preconditions", {})
                result = store.delete(info.resource, info.namespace, info.name, conditions)
            case "POST", "binding":
                store.bind(info.namespace, info.name, body)
                result = {"kind": "Status", "status": "Success"}
            case "POST", "eviction":
                options = body.get("deleteOptions", {})
                conditions, is_dry_run = options.get("preconditions", {}), "dryRun" in options
                store.evict(info.namespace, info.name, conditions, is_dry_run=is_dry_run)
                result = {"kind": "Status", "status": "Success"}
            case _:
                raise ApiStatusError(
                    405, "MethodNotAllowed", "the server does not allow this method"
                )
        code = 201 if request.method == "POST" else 200
        return ApiReply(status=code, body=json.dumps(result).encode())

    def _read(self, request: ReceivedRequest, info: _RequestInfo) -> Object:
        if not info.name:
            return self._page(request, info)
        result = self.store.read(info.resource, info.namespace, info.name)
        return _scale(result) if info.subresource == "scale" else result

    def _page(self, request: ReceivedRequest, info: _RequestInfo) -> Object:
        token = request.query.get("continue", "")
        name, _, offset = token.partition(":")
        if not token:
            selected = [
                obj
                for obj in self.store.list_objects(info.resource)
                if matches_query(request, obj)
                and (not info.namespace or obj["metadata"].get("namespace") == info.namespace)
            ]
            name = str(next(self._tokens))
            self._snapshots[name] = (self.store.version, selected)
        if name not in self._snapshots:
            raise ApiStatusError(410, "Expired", "The provided continue parameter is too old")
        version, selected = self._snapshots[name]
        start = int(offset or 0)
        has_limit = "limit" in request.query
        end = start + self._page_size if has_limit else len(selected)
        metadata = {"resourceVersion": str(version)}
        if end < len(selected):
            metadata["continue"] = f"{name}:{end}"
        items = [
            {key: value for key, value in obj.items() if key not in {"kind", "apiVersion"}}
            for obj in selected[start:end]
        ]
        api_version = "/".join(request.path.split("/")[2 : 4 if info.resource[0] else 3])
        kind = f"{KINDS[info.resource]}List"
        return {"kind": kind, "apiVersion": api_version, "metadata": metadata, "items": items}


def _count(scale: Object) -> Object:
    return {key: scale[key] for key in ("metadata", "spec")}


def _scale(workload: Object) -> Object:
    """Return a workload's scale subresource."""
    parts = {
        part: {"replicas": workload.get(part, {}).get("replicas", 0)} for part in ("spec", "status")
    }
    return {"kind": "Scale", "metadata": workload["metadata"], **parts}


def matches_query(request: ReceivedRequest, obj: Object | None) -> bool:
    """Return whether an object matches the selectors of a request."""
    labels, fields = (request.query.get(key, "") for key in ("labelSelector", "fieldSelector"))
    return matches(labels, fields, obj)


def _parse_path(path: str) -> _RequestInfo:
    root, group, *rest = path.strip("/").split("/")
    if root == "apis":
        _, *rest = rest
    else:
        group = ""
    namespace = ""
    if rest[0] == "namespaces" and len(rest) > 2:
        _, namespace, *rest = rest
    plural, name, subresource, *_ = (*rest, "", "")
    if (group, plural) not in KINDS:
        raise ApiStatusError(404, "NotFound", "the server could not find the requested resource")
    return _RequestInfo(
        resource=(group, plural), namespace=namespace, name=name, subresource=subresource
    )


class DirectTransport:
    """An in-process transport."""

    def __init__(self, api: KubeApi, *, latency_s: float = 0.0) -> None:
        self._api = api
        self._latency_s = latency_s

    async def send(self, request: ApiRequest) -> ApiResponse:
        body = None if request.body is None else json.loads(json.dumps(request.body))
        received = ReceivedRequest(
            method=request.method, path=request.path, query=dict(request.query), body=body
        )
        self._api.requests.append(received)
        reply = self._api.pop_scripted(received) or self._api.respond(received)
        # Yield to other tasks, as a network call would.
        await asyncio.sleep(self._latency_s)
        return await _to_response(reply)

    @asynccontextmanager
    async def stream(self, path: str, query: Query) -> AsyncIterator[_Lines]:
        """Open a watch."""
        request = ReceivedRequest(method="GET", path=path, query=dict(query))
        self._api.requests.append(request)
        scripted = self._api.pop_scripted(request)
        async with aclosing(_scripted(scripted) if scripted else self._api.watch(request)) as lines:
            first = await anext(lines)
            if isinstance(first, ApiReply):
                response = await _to_response(first)
                yield _Lines(_once(response.body), response)
            else:
                yield _Lines(lines, ApiResponse(status=200, body=b""))


class _Lines:
    def __init__(self, lines: AsyncGenerator[bytes | ApiReply], response: ApiResponse) -> None:
        self.status = response.status
        self.retry_after = response.retry_after
        self._lines = lines

    async def chunk(self) -> bytes:
        """Return the next line."""
        line = await anext(self._lines, b"")
        if isinstance(line, ApiReply):
            raise ConnectionLostError("The connection was cut, as ordered.")
        return line


async def _scripted(reply: ApiReply) -> AsyncGenerator[bytes | ApiReply]:
    yield reply


async def _once(body: bytes) -> AsyncGenerator[bytes | ApiReply]:
    yield body


async def _to_response(reply: ApiReply) -> ApiResponse:
    if reply.hangs:
        await asyncio.sleep(TIMEOUT_S)
        raise ClusterTimeoutError("Nothing came, as ordered.")
    if reply.aborts:
        raise ConnectionLostError("The connection was cut, as ordered.")
    return ApiResponse(status=reply.status, body=reply.body, retry_after=reply.retry_after)


@asynccontextmanager
async def serve_api(api: KubeApi) -> AsyncIterator[str]:
    """Serve over HTTP and yield the URL."""
    application = web.Application(client_max_size=1 << 24)
    application.router.add_route("*", "/{path:.*}", _handler(api))
    runner = web.AppRunner(
        application, access_log=None, shutdown_timeout=0.1, handler_cancellation=True
    )
    await runner.setup()
    try:
        site = web.TCPSite(runner, "127.0.0.1", 0)
        await site.start()
        yield f"http://127.0.0.1:{runner.addresses[0][1]}"
    finally:
        await runner.cleanup()


def _handler(api: KubeApi) -> Any:
    async def handle(request: web.Request) -> web.StreamResponse:
        text = await request.read()
        received = ReceivedRequest(
            method=request.method,
            path=request.path,
            query=dict(request.query),
            body=json.loads(text) if text else None,
        )
        api.requests.append(received)
        scripted = api.pop_scripted(received)
        if scripted is not None:
            return await _send_reply(request, scripted)
        if "watch" in received.query:
            return await _stream(api, request, received)
        return await _send_reply(request, api.respond(received))

    return handle


async def _send_reply(request: web.Request, reply: ApiReply) -> web.StreamResponse:
    if reply.hangs:
        await asyncio.get_running_loop().create_future()
    if reply.aborts:
        _abort(request)
    headers = {"Retry-After": reply.retry_after} if reply.retry_after else {}
    return web.Response(
        status=reply.status, body=reply.body, headers=headers, content_type="application/json"
    )


async def _stream(
    api: KubeApi, request: web.Request, received: ReceivedRequest
) -> web.StreamResponse:
    response = web.StreamResponse(headers={"Content-Type": "application/json"})
    async with aclosing(api.watch(received)) as lines:
        first = await anext(lines)
        if isinstance(first, ApiReply):
            return await _send_reply(request, first)
        await response.prepare(request)
        # An empty line flushes the response headers.
        await response.write(b"\n")
        async for line in lines:
            if isinstance(line, ApiReply):
                _abort(request)
            else:
                await response.write(line)
    return response


def _abort(request: web.Request) -> None:
    assert request.transport is not None
    request.transport.abort()
    raise ConnectionResetError
