"""A TLS-terminating proxy that can hold one selected request or its response."""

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

CAUGHT_S: Final = 30.0
CHUNK_BYTES: Final = 64 << 10
_LENGTH: Final = re.compile(rb"\r\ncontent-length: (\d+)", re.IGNORECASE)


class RequestMatcher(msgspec.Struct, frozen=True, kw_only=True):
    """Matches by method, path substring and body substring (`says`).

    With `is_answered`, the response is held instead of the request.
    """

    method: str
    path: str
    says: str = ""
    is_answered: bool = False

    def picks(self, head: bytes, body: bytes) -> bool:
        method, path = head.split(b" ", 2)[:2]
        is_there = self.path.encode() in path and self.says.encode() in body
        return method == self.method.encode() and is_there


class HeldRequest:
    """The first matching request, held until it is released or dropped."""

    def __init__(self, rule: RequestMatcher, loop: asyncio.AbstractEventLoop) -> None:
        self.rule = rule
        self.is_dropped = False
        self.let = asyncio.Event()
        self._caught = threading.Event()
        self._loop = loop

    def catch(self) -> None:
        """Signal that the request was intercepted."""
        self._caught.set()

    def wait(self) -> None:
        """Wait until it is held."""
        assert self._caught.wait(CAUGHT_S), f"there was no such request: {self.rule}"

    def go(self) -> None:
        """Release the request."""
        self._loop.call_soon_threadsafe(self.let.set)

    def drop(self) -> None:
        """Close the connections instead, as if the client had died."""
        self.is_dropped = True
        self.go()


class InterceptingProxy:
    """Proxies a local port. For the API server, `kubeconfig` points at the proxy."""

    def __init__(self, plane: ControlPlane, aside: BackgroundLoop, *, before: int) -> None:
        self._plane = plane
        self._aside = aside
        self._before = before
        self._holds: list[HeldRequest] = []
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        plane.authority.issue_cert("127.0.0.1").configure_cert(context)
        serving = asyncio.start_server(self._serve, "127.0.0.1", 0, ssl=context)
        self._server = aside.done(serving)
        self.port = port = int(self._server.sockets[0].getsockname()[1])
        self.kubeconfig = kubeconfig(
            plane.site.file(f"by-{port}.json"),
            f"https://127.0.0.1:{port}",
            user={"token": f"{EXTENDER}-token"},
            cluster={"certificate-authority": str(plane.site.file("ca.pem"))},
        )

    def hold(self, rule: RequestMatcher) -> HeldRequest:
        """Hold the next matching request."""
        hold = HeldRequest(rule, self._aside.loop)
        self._holds.append(hold)
        return hold

    def close(self) -> None:
        """Stop listening; open connections end with the loop."""
        self._aside.loop.call_soon_threadsafe(self._server.close)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # asyncio logs cancelled connection handlers at shutdown.
        with suppress(OSError, asyncio.IncompleteReadError, asyncio.CancelledError):
            await self._connected(reader, writer)
        writer.transport.abort()

    async def _connected(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        trust = self._plane.trust
        behind, ahead = await asyncio.open_connection("127.0.0.1", self._before, ssl=trust)
        held: list[HeldRequest] = []
        back = asyncio.create_task(_pass_back(behind, writer, held))
        try:
            while True:
                head = await reader.readuntil(b"\r\n\r\n")
                length = _LENGTH.search(head)
                body = await reader.readexactly(int(length[1]) if length else 0)
                hold = self._picked(head, body)
                if hold is not None and hold.rule.is_answered:
                    held.append(hold)
                elif hold is not None and await _is_dropped(hold):
                    return
                ahead.write(head + body)
                await ahead.drain()
        finally:
            back.cancel()
            ahead.transport.abort()

    def _picked(self, head: bytes, body: bytes) -> HeldRequest | None:
        for hold in self._holds:
            if hold.rule.picks(head, body):
                self._holds.remove(hold)
                return hold
        return None


async def _pass_back(
    behind: asyncio.StreamReader, writer: asyncio.StreamWriter, held: list[HeldRequest]
) -> None:
    with suppress(OSError):
        while data := await behind.read(CHUNK_BYTES):
            if held and await _is_dropped(held.pop()):
                break
            writer.write(data)
            await writer.drain()
    writer.close()


async def _is_dropped(hold: HeldRequest) -> bool:
    """Block until the request is released, and return whether it was dropped."""
    hold.catch()
    await hold.let.wait()
    return hold.is_dropped


@contextmanager
def intercepting_proxy(
    plane: ControlPlane, *, before: int | None = None
) -> Iterator[InterceptingProxy]:
    """Run the proxy, by default in front of the API server."""
    with BackgroundLoop() as aside:
        found = InterceptingProxy(plane, aside, before=before or plane.site.ports.api)
        try:
            yield found
        finally:
            found.close()
