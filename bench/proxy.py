"""What the proxy of `replicas inject --proxy` adds to a request, and the proxy's memory.

The proxy is a real HAProxy: the one in `HAPROXY_HOME`, or else the one that `make haproxy` builds.
It stands before an HTTP or a gRPC server in Python, on loopback. For each protocol, 3,000 direct
and 3,000 proxied requests alternate, and the figure compares their median times to the first byte.

Memory is the proportional set size of all the proxy's processes, with 200 open streams. It is
measured again after the reload with which a drain begins.

One scenario echoes a gRPC message of 3 MB through a relay that adds a round trip of 50 ms, and
takes the median of nine calls. The proxy's HTTP/2 window is 1 MiB, so a proxied call needs more
round trips than a direct one.

In a scale-up, 200 clients each keep a connection to one pod, and a relay then gives new connections
to either of two pods at random. Requests take 5 to 10 s, and the figure is the smaller pod's share
of those in flight 20 s later. Connections are counted with 10 clients whose requests take up to 50 ms.
"""

import asyncio
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager, suppress
from functools import partial
from pathlib import Path
from statistics import median

import aiohttp
import grpc

from bench.figure import Figure, process_cpu_s
from bench.size import sized
from springtide.replicas.apps.sidecar.proxy_socket import ProxySocket
from tests.e2e.support.local_proxy import LocalProxy, local_proxy
from tests.e2e.support.proxied_servers import counter_of, grpc_server, http_server, open_call
from tests.e2e.support.proxy_scale_up import (
    grpc_stream,
    grpc_unary,
    http_plain,
    http_stream,
    scale_up,
)
from tools import servers

REQUESTS = sized(3000, tiny=30)
STREAMS = sized(200, tiny=10)
STREAMS_S = sized(5, tiny=1)
PROMPT = b"a" * 2000
LARGE_MESSAGE = bytes(3_000_000)
LARGE_CALLS = sized(9, tiny=1)
ROUND_TRIP_S = 0.05
CLIENTS = sized(200, tiny=10)
LONGEST_S = sized(10, tiny=1)

FirstByte = Callable[[], Awaitable[float]]
Request = Callable[..., Awaitable[None]]


def measure() -> Iterator[Figure]:
    if servers.find_server("haproxy") is None:
        sys.exit(f"proxy: {servers.missing('haproxy')}")
    for run in (_http, _grpc, _large_calls):
        with local_proxy() as proxy:
            yield from asyncio.run(run(proxy))
    yield from asyncio.run(_shares())
    yield from asyncio.run(_connections())


async def _shares() -> list[Figure]:
    async def share(name: str, request: Request) -> Figure:
        result = await scale_up(
            request, clients=CLIENTS, longest_s=LONGEST_S, watch_s=2 * LONGEST_S
        )
        old, new = result.loads[-1]
        note = f"{old} requests on the old pod, and {new} on the new one"
        return Figure(
            f"{name}, smaller share after a scale-up", 100 * result.smaller_share, "%", note
        )

    requests = {"Streamed HTTP": http_stream, "Slow HTTP": http_plain, "gRPC": grpc_stream}
    return await asyncio.gather(*(share(name, request) for name, request in requests.items()))


async def _connections() -> list[Figure]:
    async def count(name: str, request: Request) -> Figure:
        result = await scale_up(request, clients=10, longest_s=0.05, watch_s=2 * LONGEST_S)
        rate = 1000 * result.connections / result.requests
        note = f"{result.connections} for {result.requests:,} requests"
        return Figure(f"{name}, 1,000 short requests", rate, "connections", note)

    requests = {"HTTP": http_plain, "Streamed HTTP": http_stream, "gRPC": grpc_unary}
    return await asyncio.gather(*(count(name, request) for name, request in requests.items()))


async def _http(proxy: LocalProxy) -> list[Figure]:
    async def first_byte(pool: aiohttp.ClientSession) -> float:
        start_s = time.perf_counter()
        async with pool.post("/?stream", data=PROMPT) as response:
            await response.content.readany()
            first_s = time.perf_counter() - start_s
            await response.read()
        return first_s

    async def stream() -> None:
        async with proxied.post("/?stream&tokens", data=PROMPT) as response:
            await response.read()

    async with (
        http_server(proxy) as (server, proxied),
        aiohttp.ClientSession(f"http://127.0.0.1:{proxy.server_port}") as direct,
    ):
        server.release.set()
        delay = await _delay(
            "HTTP", proxy, partial(first_byte, direct), partial(first_byte, proxied)
        )
        server.release.clear()
        return [delay, await _memory("HTTP", proxy, stream, server.release)]


async def _grpc(proxy: LocalProxy) -> list[Figure]:
    end = asyncio.Event()

    async def first_byte(channel: grpc.aio.Channel) -> float:
        start_s = time.perf_counter()
        await channel.unary_unary("/test/Echo")(PROMPT)
        return time.perf_counter() - start_s

    async def stream() -> None:
        call = await open_call(proxied)
        while not end.is_set():
            await call.write(PROMPT)
            await call.read()
            await asyncio.sleep(0.1)
        call.cancel()

    async with (
        grpc_server(proxy) as (_, proxied),
        grpc.aio.insecure_channel(f"127.0.0.1:{proxy.server_port}") as direct,
    ):
        delay = await _delay(
            "gRPC", proxy, partial(first_byte, direct), partial(first_byte, proxied)
        )
        return [delay, await _memory("gRPC", proxy, stream, end)]


async def _large_calls(proxy: LocalProxy) -> list[Figure]:
    async def call_s(channel: grpc.aio.Channel) -> float:
        start_s = time.perf_counter()
        assert await channel.unary_unary("/test/Echo")(LARGE_MESSAGE) == LARGE_MESSAGE
        return time.perf_counter() - start_s

    async with (
        grpc_server(proxy),
        _distant_channel(proxy.server_port) as direct,
        _distant_channel(proxy.port) as proxied,
    ):
        pairs = [(await call_s(direct), await call_s(proxied)) for _ in range(LARGE_CALLS)]
    direct_s, proxied_s = map(median, zip(*pairs, strict=True))
    note = f"{proxied_s:.3f} s against {direct_s:.3f} s direct"
    return [Figure("gRPC, 3 MB over 50 ms", proxied_s / direct_s, "times", note)]


@asynccontextmanager
async def _distant_channel(port: int) -> AsyncIterator[grpc.aio.Channel]:
    """A relay delays each direction by half a round trip, and has no limit on its bandwidth."""
    loop = asyncio.get_running_loop()

    async def forward(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(ConnectionError):
            while data := await reader.read(1 << 20):
                loop.call_later(ROUND_TRIP_S / 2, writer.write, data)
        writer.close()

    async def relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        far_reader, far_writer = await asyncio.open_connection("127.0.0.1", port)
        await asyncio.gather(forward(reader, far_writer), forward(far_reader, writer))

    async with await asyncio.start_server(relay, "127.0.0.1") as server:
        _, relay_port = server.sockets[0].getsockname()
        async with grpc.aio.insecure_channel(f"127.0.0.1:{relay_port}") as channel:
            yield channel


async def _delay(name: str, proxy: LocalProxy, direct: FirstByte, proxied: FirstByte) -> Figure:
    """The two alternate, each on a connection that it keeps."""
    pairs = [(await direct(), await proxied()) for _ in range(REQUESTS)]
    direct_ms, proxied_ms = (median(times) * 1000 for times in zip(*pairs, strict=True))
    cpu_ms = sum(map(process_cpu_s, _processes(proxy.process.pid))) * 1000 / REQUESTS
    note = (
        f"{proxied_ms:.2f} ms against {direct_ms:.2f} ms direct ({proxied_ms / direct_ms:.1f} times); "
        f"{cpu_ms:.2f} ms of the proxy's CPU"
    )
    return Figure(f"{name}, added to the first byte", proxied_ms - direct_ms, "ms", note)


async def _memory(
    name: str, proxy: LocalProxy, stream: Callable[[], Awaitable[None]], end: asyncio.Event
) -> Figure:
    streams = asyncio.gather(*(stream() for _ in range(STREAMS)))
    await asyncio.sleep(STREAMS_S)
    serving_mib = _memory_mib(proxy)
    await ProxySocket(proxy.socket).reload()
    await asyncio.sleep(1)
    assert await counter_of(proxy).count() == (STREAMS, "")
    note = f"{_memory_mib(proxy):.1f} MiB after the reload of a drain"
    end.set()
    await streams
    return Figure(f"{name}, 200 streams", serving_mib, "MiB", note)


def _memory_mib(proxy: LocalProxy) -> float:
    """The proportional set size, since the master and its workers share most of their pages."""
    total_kib = 0
    for pid in _processes(proxy.process.pid):
        words = Path(f"/proc/{pid}/smaps_rollup").read_text().split()
        total_kib += int(words[words.index("Pss:") + 1])
    return total_kib / 1024


def _processes(pid: int) -> Iterator[int]:
    yield pid
    for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
        yield from _processes(int(child))
