"""An HTTP server and a gRPC server for the proxy on loopback, and a counter that reads it."""

import asyncio
from contextlib import asynccontextmanager, suppress
from unittest.mock import Mock

import aiohttp
import grpc
from aiohttp import web

from springtide.edge.http import HttpError
from springtide.replicas.apps.sidecar.proxy_counter import ProxyCounter
from springtide.replicas.apps.sidecar.proxy_socket import ProxySocket

WAIT_S = 20


async def until(is_met):
    async with asyncio.timeout(WAIT_S):
        while not is_met():  # noqa: ASYNC110 - other processes can only be polled
            await asyncio.sleep(0.02)


class HttpServer:
    """A request with `?hold` waits for `release` before its response, and one with `?stream` in it.

    With `?seconds=N`, it waits that long instead.
    """

    def __init__(self):
        self.release = asyncio.Event()
        self.open = 0

    async def handle(self, request):
        self.open += 1
        try:
            return await self._respond(request)
        finally:
            self.open -= 1

    async def _respond(self, request):
        if "Upgrade" in request.headers:
            websocket = web.WebSocketResponse()
            await websocket.prepare(request)
            async for message in websocket:
                await websocket.send_str(message.data)
            return websocket
        if "refuse" in request.query:
            # Like Node and uvicorn, and unlike aiohttp, it does not read the rest first.
            request.transport.write(
                b"HTTP/1.1 413 \r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
            )
            request.transport.close()
            return web.Response()
        size = sum([len(chunk) async for chunk in request.content.iter_any()])
        if "hold" in request.query:
            await self._wait(request)
        if "stream" not in request.query:
            # A repeated header means the same as one with commas.
            headers = {name: ", ".join(request.headers.getall(name)) for name in request.headers}
            return web.json_response({"size": size, "headers": headers})
        response = web.StreamResponse()
        await response.prepare(request)
        await response.write(b"first\n")
        while "tokens" in request.query and not self.release.is_set():
            await response.write(b"a" * 250)
            await asyncio.sleep(0.05)
        await self._wait(request)
        await response.write(b"last\n")
        return response

    async def _wait(self, request):
        if "seconds" in request.query:
            await asyncio.sleep(float(request.query["seconds"]))
        else:
            await self.release.wait()


@asynccontextmanager
async def http_server(proxy):
    """Yield the server, and a pool of connections to its proxy."""
    server = HttpServer()
    limits = {"max_field_size": 1 << 20, "max_headers": 2000}
    runner = web.ServerRunner(web.Server(server.handle, handler_cancellation=True, **limits))
    await runner.setup()
    await web.TCPSite(runner, "localhost", proxy.server_port).start()
    connector = aiohttp.TCPConnector(limit=0)
    try:
        async with aiohttp.ClientSession(
            proxy.url, connector=connector, raise_for_status=True
        ) as pool:
            yield server, pool
    finally:
        server.release.set()
        await runner.cleanup()


class _Echo(grpc.GenericRpcHandler):
    def service(self, handler_call_details):
        async def echo(messages, _context):
            async for message in messages:
                if handler_call_details.method.endswith("Sleep"):
                    await asyncio.sleep(float(message))
                yield message
                while handler_call_details.method.endswith("Flood"):
                    yield bytes(1 << 20)

        return grpc.stream_stream_rpc_method_handler(echo)


@asynccontextmanager
async def grpc_server(proxy):
    """Yield a server whose methods all echo, and a channel to its proxy."""
    server = grpc.aio.server(handlers=[_Echo()])
    server.add_insecure_port(f"127.0.0.1:{proxy.server_port}")
    await server.start()
    options = [("grpc.enable_http_proxy", 0)]
    try:
        async with grpc.aio.insecure_channel(f"127.0.0.1:{proxy.port}", options) as channel:
            yield server, channel
    finally:
        await server.stop(None)


async def open_call(channel, method="/test/Echo"):
    call = channel.stream_stream(method)()
    await call.write(b"first")
    assert await call.read() == b"first"
    return call


def counter_of(proxy, log=None):
    return ProxyCounter(ProxySocket(proxy.socket), None, Mock(timeout_s=5), log=log or Mock())


@asynccontextmanager
async def polling(proxy, log=None, poll_s=0.1):
    """Yield a counter whose `load` stays current."""
    counter = counter_of(proxy, log)

    async def poll():
        while True:
            try:
                counter.load, _ = await counter.count()
            except HttpError:
                counter.load = None
            await asyncio.sleep(poll_s)

    task = asyncio.create_task(poll())
    try:
        await until(lambda: counter.load is not None)
        yield counter
    finally:
        task.cancel()
        counter.close()
        with suppress(asyncio.CancelledError):
            await task
