"""A TLS-terminating proxy that can hold one selected request or its response, or throttle all."""

import asyncio
import re
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final

import msgspec

from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.node_fleet import BackgroundLoop
from tests.e2e.support.rbac import EXTENDER
from tests.support.fakes.list_server import kubeconfig

INTERCEPT_TIMEOUT_S: Final = 30.0
CHUNK_BYTES: Final = 64 << 10
_LENGTH: Final = re.compile(rb"\r\ncontent-length: (\d+)", re.IGNORECASE)
_TOO_MANY_REQUESTS: Final = (
    b"HTTP/1.1 429 Too Many Requests\r\nRetry-After: 1\r\nContent-Length: 0\r\n\r\n"
)


class Throttling(msgspec.Struct, kw_only=True):
    """Delays each request, and refuses one in `period` as API Priority and Fairness does."""

    period: int
    delay_s: float = 0.0
    requests: int = 0

    async def refuses(self) -> bool:
        self.requests += 1
        is_refused = self.requests % self.period == 0
        await asyncio.sleep(self.delay_s)
        return is_refused


class RequestMatcher(msgspec.Struct, frozen=True, kw_only=True):
    """Matches by method, path substring and body substring.

    With `holds_response`, a request that ends in a conflict is passed over, because it wrote nothing.
    """

    method: str
    path: str
    body: str = ""
    holds_response: bool = False

    def matches(self, head: bytes, body: bytes) -> bool:
        method, path = head.split(b" ", 2)[:2]
        has_substrings = self.path.encode() in path and self.body.encode() in body
        return method == self.method.encode() and has_substrings


class HeldRequest:
    """The first matching request, held until it is released or dropped."""

    def __init__(self, matcher: RequestMatcher, loop: asyncio.AbstractEventLoop) -> None:
        self.matcher = matcher
        self.is_dropped = False
        self.released = asyncio.Event()
        self._intercepted = threading.Event()
        self._loop = loop

    def mark_intercepted(self) -> None:
        self._intercepted.set()

    def wait(self) -> None:
        """Wait until it is held."""
        assert self._intercepted.wait(INTERCEPT_TIMEOUT_S), (
            f"there was no such request: {self.matcher}"
        )

    def release(self) -> None:
        self._loop.call_soon_threadsafe(self.released.set)

    def drop(self) -> None:
        """Close the connections instead, as if the client had died."""
        self.is_dropped = True
        self.release()


class InterceptingProxy:
    """Proxies a local port. For the API server, `kubeconfig` points at the proxy."""

    def __init__(
        self, plane: ControlPlane, background: BackgroundLoop, *, upstream_port: int
    ) -> None:
        self._plane = plane
        self._background = background
        self._upstream_port = upstream_port
        self._holds: list[HeldRequest] = []
        self.throttling: Throttling | None = None
        self.requests: set[tuple[str, str]] = set()
        """The method and the path of every request so far."""
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        plane.authority.issue_cert("127.0.0.1").configure_cert(context)
        serving = asyncio.start_server(self._serve, "127.0.0.1", 0, ssl=context, backlog=1024)
        self._server = background.run(serving)
        self.port = port = int(self._server.sockets[0].getsockname()[1])
        self.kubeconfig = kubeconfig(
            plane.layout.file(f"by-{port}.json"),
            f"https://127.0.0.1:{port}",
            user={"token": f"{EXTENDER}-token"},
            cluster={"certificate-authority": str(plane.layout.file("ca.pem"))},
        )

    def hold(self, matcher: RequestMatcher) -> HeldRequest:
        """Hold the next matching request."""
        hold = HeldRequest(matcher, self._background.loop)
        self._holds.append(hold)
        return hold

    def close(self) -> None:
        """Stop listening; open connections end with the loop."""
        self._background.loop.call_soon_threadsafe(self._server.close)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # asyncio logs cancelled connection handlers at shutdown.
        with suppress(OSError, asyncio.IncompleteReadError, asyncio.CancelledError):
            await self._forward_requests(reader, writer)
        writer.transport.abort()

    async def _forward_requests(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        trust = self._plane.trust
        upstream_reader, upstream_writer = await asyncio.open_connection(
            "127.0.0.1", self._upstream_port, ssl=trust
        )
        held: list[HeldRequest] = []
        response_task = asyncio.create_task(self._forward_responses(upstream_reader, writer, held))
        try:
            while True:
                head = await reader.readuntil(b"\r\n\r\n")
                length = _LENGTH.search(head)
                body = await reader.readexactly(int(length[1]) if length else 0)
                method, path = head.decode().split(" ", 2)[:2]
                self.requests.add((method, path))
                if self.throttling is not None and await self.throttling.refuses():
                    writer.write(_TOO_MANY_REQUESTS)
                    continue
                hold = self._pop_matching_hold(head, body)
                if hold is not None and hold.matcher.holds_response:
                    held.append(hold)
                elif hold is not None and await _is_dropped(hold):
                    return
                upstream_writer.write(head + body)
                await upstream_writer.drain()
        finally:
            response_task.cancel()
            upstream_writer.transport.abort()

    def _pop_matching_hold(self, head: bytes, body: bytes) -> HeldRequest | None:
        for hold in self._holds:
            if hold.matcher.matches(head, body):
                self._holds.remove(hold)
                return hold
        return None

    async def _forward_responses(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, held: list[HeldRequest]
    ) -> None:
        with suppress(OSError):
            while data := await reader.read(CHUNK_BYTES):
                if held and data.startswith(b"HTTP/1.1 409"):
                    self._holds.append(held.pop())
                elif held and await _is_dropped(held.pop()):
                    break
                writer.write(data)
                await writer.drain()
        writer.close()


async def _is_dropped(hold: HeldRequest) -> bool:
    """Block until the request is released, and return whether it was dropped."""
    hold.mark_intercepted()
    await hold.released.wait()
    return hold.is_dropped


@contextmanager
def intercepting_proxy(
    plane: ControlPlane, *, upstream_port: int | None = None
) -> Iterator[InterceptingProxy]:
    """Run the proxy, by default in front of the API server."""
    with BackgroundLoop() as background:
        proxy = InterceptingProxy(
            plane, background, upstream_port=upstream_port or plane.layout.ports.api
        )
        try:
            yield proxy
        finally:
            proxy.close()
