"""The throughput and latency of the metrics adapter, and its load on Prometheus.

The adapter serves two metrics for each of 1,000 workloads of ten members, with TLS and front-proxy
authentication. One client sends 30,000 requests in turn on one connection. For comparison, 1,000
HPAs with two metrics each send 133 requests a second.

The API server and Prometheus are fakes. The adapter refreshes its cache every five seconds, as by
default, and the run includes several refreshes. The client and the fakes share the adapter's
process and its one core, so the adapter alone needs less CPU and memory than the figures say.
"""

import asyncio
import gc
import tempfile
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from bench.figure import Figure
from bench.size import sized
from springtide.edge.peak_memory import peak_mib, reset_peak
from tests.support.fakes.prometheus_api import FakePrometheus, PromReply, prometheus
from tests.support.harness.adapter import (
    HPA,
    ROOT,
    SERVED,
    E,
    FakeAuthApi,
    RunningAdapter,
    S,
    running_adapter,
    value_path,
)

WORKLOADS: Final = sized(1_000, tiny=20)
MEMBERS: Final = 10
REQUESTS: Final = sized(30_000, tiny=200)
REFRESH_S: Final = 5
WARMUP_REQUESTS: Final = 200


class CachingPrometheus(FakePrometheus):
    """Caches query results to keep their evaluation out of the measurement."""

    def __init__(self) -> None:
        super().__init__()
        self._cache: dict[str, PromReply] = {}

    def reply(self, form: Mapping[str, list[str]]) -> PromReply:
        query = form["query"][0]
        self.queries.append(query)
        if query not in self._cache:
            self._cache[query] = super().reply(form)
        return self._cache[query]


def measure() -> Iterator[Figure]:
    with tempfile.TemporaryDirectory() as folder, prometheus(CachingPrometheus()) as api:
        _export(api)
        yield from asyncio.run(_run(Path(folder), api))


def _export(api: FakePrometheus) -> None:
    for workload in range(WORKLOADS):
        for member in range(MEMBERS):
            place = {"member": f"w{workload}-{member}", "target": f"w{workload}"}
            # Future timestamps keep the samples fresh for the whole run.
            api.put_member(E, MEMBERS, age_s=-3600, **place)
            api.put_member(S, member + 1, age_s=-3600, **place)


async def _run(folder: Path, api: FakePrometheus) -> list[Figure]:
    auth_api = FakeAuthApi()
    for workload in range(WORKLOADS):
        auth_api.scale(f"w{workload}", replicas=MEMBERS, running=MEMBERS)
    served = [replace(item, metric=replace(item.metric, refresh_s=REFRESH_S)) for item in SERVED]
    async with running_adapter(folder, auth_api, api, served=served) as adapter:
        return await _measure(adapter, api)


async def _measure(adapter: RunningAdapter, api: FakePrometheus) -> list[Figure]:
    paths = [
        value_path(metric, query=f"labelSelector=hpa_target_name%3Dw{workload}")
        for workload in range(WORKLOADS)
        for metric in (E, S)
    ]
    await time_requests(adapter, paths[:WARMUP_REQUESTS])
    gc.collect()
    reset_peak()
    started_s, cpu_s, queries = time.perf_counter(), time.process_time(), len(api.queries)
    latencies = sorted(
        await time_requests(adapter, [paths[i % len(paths)] for i in range(REQUESTS)])
    )
    wall_s, spent_s = time.perf_counter() - started_s, time.process_time() - cpu_s
    discovery = sorted(await time_requests(adapter, [f"{ROOT}", "/apis"] * 100))
    note = f"latency of {REQUESTS:,} requests"
    return [
        Figure("throughput", REQUESTS / spent_s, "/s", "responses per second of CPU"),
        Figure("p50", latencies[len(latencies) // 2] * 1e3, "ms", note),
        Figure("p99", latencies[len(latencies) * 99 // 100] * 1e3, "ms", note),
        Figure(
            "queries",
            (len(api.queries) - queries) / wall_s,
            "/s",
            f"to Prometheus, over {wall_s:.1f} s",
        ),
        Figure(
            "discovery, p99",
            discovery[len(discovery) * 99 // 100] * 1e3,
            "ms",
            "both discovery endpoints",
        ),
        Figure("memory", peak_mib(), "MiB", "peak, with the client and the fakes"),
    ]


async def time_requests(adapter: RunningAdapter, paths: list[str]) -> list[float]:
    """Return the latency of each request, sent sequentially on one connection."""
    listener = adapter.calls
    reader, writer = await asyncio.open_connection(
        listener.host, listener.port, ssl=adapter.pki.front_proxy(), server_hostname="localhost"
    )
    latencies = []
    for path in paths:
        started_s = time.perf_counter()
        writer.write(f"GET {path} HTTP/1.1\r\nHost: x\r\n{HPA}\r\n".encode())
        head = await reader.readuntil(b"\r\n\r\n")
        size = int(head.lower().partition(b"content-length:")[2].split(b"\r\n")[0])
        await reader.readexactly(size)
        latencies.append(time.perf_counter() - started_s)
        assert head.startswith(b"HTTP/1.1 200"), head
    writer.close()
    await writer.wait_closed()
    return latencies
