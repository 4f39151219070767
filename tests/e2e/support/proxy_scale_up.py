"""A scale-up from one proxied server to two, under clients that keep their connections."""

import asyncio
from contextlib import AsyncExitStack, closing, suppress
from random import Random
from typing import NamedTuple

import grpc

from springtide.replicas.apps.sidecar.requests import POLL_S
from tests.e2e.support.local_proxy import local_proxy
from tests.e2e.support.proxied_servers import WAIT_S, grpc_server, http_server, polling
from tests.e2e.support.service_proxy import relay
from tests.e2e.support.serving.pooled import http_pool


class ScaleUp(NamedTuple):
    """`loads` has each pod's requests in flight, for each second after the scale-up."""

    loads: list[list[int]]
    connections: int
    requests: int

    @property
    def smaller_share(self):
        return min(self.loads[-1]) / sum(self.loads[-1])


class _Service:
    """Like kube-proxy, it gives each new connection to a random pod."""

    def __init__(self, port):
        self.ports = [port]
        self.connections = 0
        self._random = Random(0)

    async def serve(self, reader, writer):
        self.connections += 1
        # asyncio logs cancelled connection handlers at shutdown.
        with closing(writer), suppress(asyncio.CancelledError):
            await relay(reader, writer, self._random.choice(self.ports))


async def http_stream(pool, length_s):
    async with pool.post(f"/?stream&seconds={length_s}") as response:
        assert await response.read() == b"first\nlast\n"


async def http_plain(pool, length_s):
    async with pool.post(f"/?hold&seconds={length_s}", data=b"a") as response:
        assert (await response.json())["size"] == 1


async def grpc_stream(channel, length_s):
    messages = [str(length_s / 2).encode()] * 2
    call = channel.stream_stream("/test/Sleep")(iter(messages))
    assert [reply async for reply in call] == messages


async def grpc_unary(channel, length_s):
    message = str(length_s).encode()
    assert await channel.unary_unary("/test/Sleep")(message) == message


def own_channel(address):
    # By default, the channels of one process share a connection.
    options = [("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1)]
    return grpc.aio.insecure_channel(address, options)


async def scale_up(request, *, clients, longest_s, watch_s):
    """A request takes from half of `longest_s` to all of it. Raises the error of any client."""
    server, connect = http_server, http_pool
    if request in (grpc_stream, grpc_unary):
        server, connect = grpc_server, own_channel
    random, loads, requests = Random(1), [], 0

    async def repeat(address):
        nonlocal requests
        async with connect(address) as pool:
            while len(loads) < watch_s:
                await request(pool, random.uniform(longest_s / 2, longest_s))
                requests += 1

    async with AsyncExitStack() as stack:
        old, new = stack.enter_context(local_proxy()), stack.enter_context(local_proxy())
        counters = []
        for proxy in (old, new):
            await stack.enter_async_context(server(proxy))
            counters.append(await stack.enter_async_context(polling(proxy, poll_s=POLL_S)))
        service = _Service(old.port)
        listener = await asyncio.start_server(service.serve, "127.0.0.1", backlog=clients)
        stack.callback(listener.close)
        async with asyncio.timeout(watch_s + longest_s + WAIT_S), asyncio.TaskGroup() as tasks:
            for _ in range(clients):
                tasks.create_task(repeat(f"127.0.0.1:{listener.sockets[0].getsockname()[1]}"))
            # Connections that have just begun are the last to move.
            await asyncio.sleep(1)
            service.ports.append(new.port)
            for _ in range(watch_s):
                await asyncio.sleep(1)
                loads.append([counter.in_flight for counter in counters])
    return ScaleUp(loads, service.connections, requests)
