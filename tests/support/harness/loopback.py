"""Runs servers on the test's event loop and calls them with raw HTTP."""

import asyncio
import ssl
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress

import msgspec
import uvicorn

from springtide.edge.serving import Listener, open_listener


class RawResponse(msgspec.Struct, frozen=True, kw_only=True):
    status: int
    headers: Mapping[str, str]
    body: bytes


class CapturedLog:
    def __init__(self) -> None:
        self.events: list[tuple[str, Mapping[str, object]]] = []

    def __call__(self, event: str, *, is_fault: bool = False, **fields: object) -> None:
        self.events.append((event, {"is_fault": is_fault, **fields}))

    def of(self, event: str) -> list[Mapping[str, object]]:
        """Return the fields of all events with this name."""
        return [fields for name, fields in self.events if name == event]


@asynccontextmanager
async def running_server(server: uvicorn.Server) -> AsyncIterator[Listener]:
    """Run a server on a free port."""
    listener = open_listener("127.0.0.1:0")
    task = asyncio.create_task(server.serve(sockets=[listener.socket]))
    try:
        yield listener
    finally:
        server.should_exit = True
        await task


def head(method: str, path: str, *, length: int | None = None, extra: str = "") -> bytes:
    """Return the head of a request."""
    size = "" if length is None else f"Content-Length: {length}\r\n"
    return f"{method} {path} HTTP/1.1\r\nHost: x\r\n{size}{extra}\r\n".encode()


@asynccontextmanager
async def connected(
    listener: Listener, *, tls: ssl.SSLContext | None = None, source: str = ""
) -> AsyncIterator[tuple[asyncio.StreamReader, asyncio.StreamWriter]]:
    reader, writer = await asyncio.open_connection(
        listener.host,
        listener.port,
        ssl=tls,
        server_hostname="localhost" if tls else None,
        local_addr=(source, 0) if source else None,
    )
    try:
        yield reader, writer
    finally:
        writer.close()
        with suppress(OSError):
            await writer.wait_closed()


async def call(
    listener: Listener,
    method: str,
    path: str,
    body: bytes | None = None,
    *,
    extra: str = "",
    tls: ssl.SSLContext | None = None,
    source: str = "",
) -> RawResponse:
    """Send one request on a new connection."""
    async with connected(listener, tls=tls, source=source) as (reader, writer):
        length = None if body is None else len(body)
        writer.write(head(method, path, length=length, extra=extra) + (body or b""))
        return await read_response(reader)


async def read_response(reader: asyncio.StreamReader) -> RawResponse:
    first, *lines = (await reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
    headers = {
        name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)
    }
    body = await reader.readexactly(int(headers.get("content-length", "0")))
    return RawResponse(status=int(first.split()[1]), headers=headers, body=body)
