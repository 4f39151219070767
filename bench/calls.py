"""The latency of the extender's `/filter` over HTTP, from a request's first byte to the answer's last.

Each node has eight cards and four pods. A client in the same process sends 1,000 calls in turn,
which it has encoded in advance. Each call names some or all nodes as candidates. The API server is
a fake that discards writes, so the times do not include the patch of the pod. In the last
scenario, a call holds whole Node objects of 14 kB in place of names.

HAMi's filter was measured in a separate run, without HTTP but with its patch to a fake client. It
took 65 ms on 1,000 nodes. On 5,000 nodes, it took 161 ms for 500 candidates and 338 ms for all.
"""

import asyncio
import gc
import random
import socket
import time
from collections.abc import AsyncIterator, Coroutine, Iterator
from contextlib import asynccontextmanager
from itertools import count
from typing import Final

import msgspec
from msgspec.structs import replace

from bench.clusters import CARDS, registration
from bench.figure import Figure
from bench.placing import FAMILIES, spec_of
from bench.size import sized
from springtide.apps.extender import ExtenderClocks, ExtenderServer, ExtenderSettings
from springtide.base.quantity import parse
from springtide.edge.cluster import MetadataPatch, ObjectRef
from springtide.edge.machine import MachineClock, MachineWallClock
from springtide.edge.serving import Listener, open_listener
from springtide.engine.extender import DeviceScheduler, DeviceSchedulerSettings
from springtide.model.event import KubeEvent
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.runtime.service import Listeners
from tests.support.fakes.memory_cluster import MemoryCluster
from tests.support.fakes.object_store import ObjectStore
from tests.support.harness.extender import pod_object

CALLS: Final = sized(1_000, tiny=20)
WARM_CALLS: Final = sized(100, tiny=5)
TINY_NODES: Final = 100
WHOLE_NODE_BYTES: Final = 14_000
NOW_S: Final = 1_767_225_900.0
CLASSES: Final = 20
SCENARIOS: Final = ((1_000, 1_000), (5_000, 500), (5_000, 5_000))
"""The nodes of the cluster, and the candidates that a call names."""


class NoOpCluster(MemoryCluster):
    """An empty cluster that accepts and discards patches and events."""

    async def patch(self, target: ObjectRef, change: MetadataPatch) -> str:
        del target, change
        return "1"

    async def record(self, occurrence: KubeEvent) -> None:
        del occurrence


def measure() -> Iterator[Figure]:
    for nodes, candidates in SCENARIOS:
        yield from asyncio.run(_by_names(nodes, candidates))
        gc.collect()
    yield from asyncio.run(_full_nodes())


class SchedulerFixture:
    """A scheduler with 8 cards and four pods per node, as in the measurement of HAMi."""

    def __init__(self, nodes: int) -> None:
        self.live = DeviceScheduler(FAMILIES, DeviceSchedulerSettings(scheduler_name="ours"))
        self.nodes = [_node(index) for index in range(nodes)]
        self.names = [node.name for node in self.nodes]
        for node in self.nodes:
            self.live.update_node(node, now_s=NOW_S, version="1")
        self.specs = [spec_of(index) for index in range(CLASSES)]
        self.rng = random.Random(1)
        self._number = count()
        for _ in range(4 * nodes):
            self._start_pod()

    def next(self) -> Pod:
        number = next(self._number)
        spec = self.rng.choice(self.specs)
        return Pod(namespace="default", name=f"pod-{number}", uid=f"uid-{number}", spec=spec)

    def candidate_names(self, candidates: int) -> list[str]:
        """Return candidate node names as newly allocated strings."""
        first = self.rng.randrange(len(self.names))
        names = (self.names[first:] + self.names[:first])[:candidates]
        return [("x" + name)[1:] for name in names]

    def _start_pod(self) -> None:
        pod = self.next()
        decision = self.live.filter(pod, self.candidate_names(50), now_s=NOW_S)
        assert decision.patch is not None
        annotations = {
            name: text for name, text in decision.patch.annotations.items() if text is not None
        }
        bound = replace(
            pod, node_name=decision.node or "", annotations=annotations, phase="Running"
        )
        self.live.update_pod(bound, now_s=NOW_S)


def _node(index: int) -> Node:
    _, model, memory_mib = CARDS[index % len(CARDS)]
    annotations = {
        "hami.io/node-nvidia-register": registration(index, memory_mib, model, 8),
        "hami.io/node-handshake": "Requesting_2026-01-01 00:00:00",
    }
    return Node(
        name=f"node-{index:05d}",
        annotations=annotations,
        allocatable=(("nvidia.com/gpu", parse("80")),),
    )


async def _by_names(nodes: int, candidates: int) -> list[Figure]:
    fixture = SchedulerFixture(sized(nodes, tiny=TINY_NODES))
    bodies = [
        body(index, NodeNames=fixture.candidate_names(candidates))
        for index in range(CALLS + WARM_CALLS)
    ]
    latencies = sorted((await time_filter_calls(fixture, bodies))[WARM_CALLS:])
    name = f"{nodes:,} nodes, {candidates:,} candidates"
    note = f"of {CALLS:,} calls"
    return [
        Figure(f"{name}, p50", latencies[len(latencies) // 2] * 1e3, "ms", note),
        Figure(f"{name}, p99", latencies[len(latencies) * 99 // 100] * 1e3, "ms", note),
    ]


async def _full_nodes() -> list[Figure]:
    fixture = SchedulerFixture(sized(5_000, tiny=TINY_NODES))
    padding = "x" * WHOLE_NODE_BYTES
    items = [{"metadata": {"name": name}, "status": padding} for name in fixture.names]
    bodies = [body(index, Nodes={"items": items}) for index in range(3)]
    size = len(bodies[0]) / 1e6
    note = f"the best of {len(bodies)} calls of {size:.0f} MB"
    monitor = LoopStallMonitor()
    async with _serving(fixture) as listener:
        # Send from another thread: writing this much would itself stall the event loop.
        latencies = [
            await monitor.during(asyncio.to_thread(_time_post, listener, payload))
            for payload in bodies
        ]
    return [
        Figure("5,000 full nodes", min(latencies), "s", note),
        Figure(
            "longest event loop stall",
            min(monitor.longest_s) * 1e3,
            "ms",
            "CPU time, during a call with full nodes",
        ),
    ]


class LoopStallMonitor:
    """Records the longest event loop stall during each call, in thread CPU time."""

    def __init__(self) -> None:
        self.longest_s: list[float] = []

    async def during(self, work: Coroutine[object, object, float]) -> float:
        """Await `work`, sampling the clock on every loop iteration."""
        task = asyncio.create_task(work)
        longest_s, before_s = 0.0, time.thread_time()
        while not task.done():
            await asyncio.sleep(0)
            now_s = time.thread_time()
            longest_s, before_s = max(longest_s, now_s - before_s), now_s
        self.longest_s.append(longest_s)
        return task.result()


def _time_post(listener: Listener, payload: bytes) -> float:
    """Return the latency of one call on a new connection."""
    with socket.create_connection((listener.host, listener.port)) as connection:
        started = time.perf_counter()
        connection.sendall(_head(payload))
        connection.sendall(payload)
        response, size = connection.makefile("rb"), 0
        while line := response.readline().strip():
            if line.startswith(b"content-length:"):
                size = int(line.rpartition(b" ")[2])
        assert response.read(size).endswith(b'"Error":""}')
        return time.perf_counter() - started


def _head(payload: bytes) -> bytes:
    return b"POST /filter HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n" % len(payload)


def body(index: int, **nodes: object) -> bytes:
    """Return the body of a filter request."""
    pod = pod_object(f"p{index}", gpu=1, gpumem=100 + index % 7)
    pod["metadata"]["uid"] = f"called-{index}"
    return msgspec.json.encode({"Pod": pod, **nodes})


async def time_filter_calls(fixture: SchedulerFixture, bodies: list[bytes]) -> list[float]:
    """Return the latency of each call, sent sequentially on one connection."""
    async with _serving(fixture) as listener:
        return await _timed(listener, bodies)


@asynccontextmanager
async def _serving(fixture: SchedulerFixture) -> AsyncIterator[Listener]:
    """Run an extender on the fixture's scheduler."""
    process = ExtenderServer(
        NoOpCluster(ObjectStore()),
        fixture.live,
        settings=ExtenderSettings(),
        clocks=ExtenderClocks(MachineClock(), MachineWallClock()),
        log=_discard_log,
    )
    listener, stop = open_listener("127.0.0.1:0"), asyncio.Event()
    running = asyncio.create_task(process.run(Listeners(calls=listener), stop))
    await process.driver.ready.wait()
    gc.collect()
    gc.freeze()
    try:
        yield listener
    finally:
        gc.unfreeze()
        stop.set()
        await running


async def _timed(listener: Listener, bodies: list[bytes]) -> list[float]:
    reader, writer = await asyncio.open_connection(listener.host, listener.port)
    latencies = []
    for payload in bodies:
        started = time.perf_counter()
        writer.write(_head(payload))
        writer.write(payload)
        head = await reader.readuntil(b"\r\n\r\n")
        response = await reader.readexactly(int(head.rpartition(b"content-length: ")[2].split()[0]))
        latencies.append(time.perf_counter() - started)
        assert response.endswith(b'"Error":""}'), response
    writer.close()
    return latencies


def _discard_log(event: str, *, is_fault: bool = False, **fields: object) -> None:
    del event, is_fault, fields
