"""Clients that share a connection pool and never retry, and a relay in place of their Service."""

import asyncio
import random
import socket
import time
from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import AbstractAsyncContextManager, closing, contextmanager, suppress
from typing import Any, Final

import aiohttp
import grpc
import msgspec

from tests.e2e.support.service_proxy import relay
from tests.e2e.support.serving.cluster import serving
from tests.e2e.support.serving.endpoints import EndpointWatch
from tests.e2e.support.serving.servers import STALL_S
from tests.e2e.support.serving.workload import ServingWorkload
from tests.support.harness.polling import eventually

FOREVER_S: Final = 3600
"""Longer than any test."""
ANY_POD: Final = "*"
"""In place of a preferred pod: choose at random, as kube-proxy does."""
_AFTER_FAILURE_S: Final = 0.5

Pool = Callable[[str], AbstractAsyncContextManager[Any]]


def http_pool(address: str) -> aiohttp.ClientSession:
    """Only for POST requests, because aiohttp retries the idempotent ones."""
    return aiohttp.ClientSession(
        f"http://{address}",
        connector=aiohttp.TCPConnector(keepalive_timeout=FOREVER_S),
        timeout=aiohttp.ClientTimeout(sock_read=STALL_S),
        raise_for_status=True,
    )


def grpc_channel(address: str) -> grpc.aio.Channel:
    """It has no retry policy. By default, gRPC resends only the calls that no server has seen."""
    options = [("grpc.enable_http_proxy", 0)]
    return grpc.aio.insecure_channel(address, options)


class Client(msgspec.Struct, frozen=True):
    """Repeats `request`, which takes the pool, yields at each reply, and raises if it fails."""

    request: Callable[[Any], AsyncIterator[None]]
    pause_s: float = 0


class ServiceRelay:
    """Like a Service, it chooses a ready pod only for a new connection.

    It takes the preferred one if it can, so that a test decides which pods are busy.
    """

    def __init__(self, endpoints: EndpointWatch, preferred: str, port: int | None) -> None:
        self._endpoints = endpoints
        self._preferred = preferred
        self._port = port
        self.opened: Counter[str] = Counter()
        self.open: Counter[str] = Counter()
        self.last_closed_s: dict[str, float] = {}

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # asyncio logs cancelled connection handlers at shutdown.
        with closing(writer), suppress(OSError, asyncio.CancelledError):
            ready = self._endpoints.history[-1].ready
            if not ready:
                return
            pod = self._choose(sorted(ready))
            self.opened[pod] += 1
            self.open[pod] += 1
            try:
                await relay(reader, writer, self._port or self._endpoints.ports[pod], ready[pod])
            finally:
                self.open[pod] -= 1
                self.last_closed_s[pod] = time.monotonic()

    def _choose(self, ready: list[str]) -> str:
        if self._preferred == ANY_POD:
            return random.choice(ready)
        return self._preferred if self._preferred in ready else ready[0]


class PooledClients:
    """A request that `began` to be answered ends `whole` or `cut`. The others are `errors`."""

    def __init__(self, clients: Sequence[Client], service: ServiceRelay) -> None:
        self.service = service
        self.began = 0
        self.whole: list[tuple[float, float]] = []
        """The times of each request's first reply and of its end."""
        self.cut: list[str] = []
        self.errors: list[str] = []
        self.rejected = 0
        """How many of the errors are HTTP statuses."""
        self._clients = clients
        self._last_reply_s = [0.0] * len(clients)
        self._woken_s = 0.0

    def wait_for_replies(self) -> None:
        """End all pauses, and wait until each client has another reply.

        A connection whose pod has vanished gets no error, and would otherwise pass as sound.
        A failure names the pods with open connections, which tells that from a client's own hang.
        """
        self._woken_s = time.monotonic()
        eventually(
            lambda: (min(self._last_reply_s), self.errors[-1:], +self.service.open),
            lambda now: now[0] >= self._woken_s,
            timeout_s=STALL_S + 10,
        )

    async def run(self, pool: Pool, address: str) -> None:
        async with pool(address) as connections, asyncio.TaskGroup() as tasks:
            for index in range(len(self._clients)):
                tasks.create_task(self._repeat(index, connections))

    async def _repeat(self, index: int, connections: object) -> None:
        while True:
            await self._ask(index, connections)
            end_s = time.monotonic() + self._clients[index].pause_s
            while (rest_s := end_s - time.monotonic()) > 0:
                if self._last_reply_s[index] < self._woken_s:
                    break
                await asyncio.sleep(min(rest_s, 0.25))

    async def _ask(self, index: int, connections: object) -> None:
        first_reply_s = None
        try:
            async for _ in self._clients[index].request(connections):
                self._last_reply_s[index] = time.monotonic()
                if first_reply_s is None:
                    first_reply_s = time.monotonic()
                    self.began += 1
        except (aiohttp.ClientError, grpc.RpcError, EOFError) as error:
            failures = self.errors if first_reply_s is None else self.cut
            failures.append(
                f"{time.strftime('%X')} client {index}: {type(error).__name__}: {error}"
            )
            if isinstance(error, aiohttp.ClientResponseError):
                self.rejected += 1
            await asyncio.sleep(_AFTER_FAILURE_S)
        else:
            assert first_reply_s is not None
            self.whole.append((first_reply_s, time.monotonic()))


@contextmanager
def pooled(
    workload: ServingWorkload,
    clients: Sequence[Client],
    pool: Pool = http_pool,
    *,
    pod: str = "",
    port: int | None = None,
) -> Iterator[PooledClients]:
    """Run the clients during the block, which starts once each has a reply.

    They connect to `pod` while it is ready. `port` replaces the one in the EndpointSlices.
    """
    running = PooledClients(clients, ServiceRelay(workload.endpoints, pod, port))
    # The relay listens on the host, because gRPC's own threads are not in the node's network.
    listener = socket.create_server(("127.0.0.1", 0))
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    address = f"127.0.0.1:{listener.getsockname()[1]}"
    with serving(workload.cluster.node_loop, listener, running.service.serve):
        future = workload.cluster.host_loop.start(running.run(pool, address))
        try:
            running.wait_for_replies()
            yield running
        finally:
            if not future.cancel():
                # A client that died of a bug must not pass for one that saw no fault.
                future.result()
