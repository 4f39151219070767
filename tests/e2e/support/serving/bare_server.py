"""An HTTP or gRPC server without metrics, for a pod. SIGTERM ends it at once.

A request is a number of seconds, and its response is a stream of that length.
"""

import argparse
import asyncio
import os
import signal
import time

import grpc
from aiohttp import web

FIXED_PORT = 8000
LAST = b"end\n"
_INTERVAL_S = 0.5
_SERVING = b"\x08\x01"
"""An encoded HealthCheckResponse."""


async def replies(request, _context=None):
    end_s = time.monotonic() + float(request)
    while (rest_s := end_s - time.monotonic()) > 0:
        yield b".\n"
        await asyncio.sleep(min(rest_s, _INTERVAL_S))
    yield LAST


async def serve_http(port):
    async def stream(request):
        body, response = await request.read(), web.StreamResponse()
        await response.prepare(request)
        async for reply in replies(body):
            await response.write(reply)
        return response

    async def health(_request):
        return web.Response()

    app = web.Application()
    app.add_routes([web.post("/stream", stream), web.get("/health", health)])
    runner = web.AppRunner(app, handler_cancellation=True)
    await runner.setup()
    await web.TCPSite(runner, port=port).start()
    await asyncio.Event().wait()


async def serve_grpc(port):
    async def health(_request, _context):
        return _SERVING

    services = {
        "Bare": {"Stream": grpc.unary_stream_rpc_method_handler(replies)},
        "grpc.health.v1.Health": {"Check": grpc.unary_unary_rpc_method_handler(health)},
    }
    handlers = [grpc.method_handlers_generic_handler(*service) for service in services.items()]
    server = grpc.aio.server(handlers=handlers)
    server.add_insecure_port(f"0.0.0.0:{port}")
    await server.start()
    await server.wait_for_termination()


async def main():
    servers = {"http": serve_http, "grpc": serve_grpc}
    parser = argparse.ArgumentParser()
    parser.add_argument("protocol", choices=servers)
    parser.add_argument("--port", type=int, default=FIXED_PORT)
    options = parser.parse_args()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, os._exit, 1)
    await servers[options.protocol](options.port)


if __name__ == "__main__":
    asyncio.run(main())
