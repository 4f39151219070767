"""The latency of the metrics adapter when its cache has no answer.

A real Prometheus on the same machine holds two metrics for each of 1,000 workloads of ten members.
The API server is a fake. One client sends 100 requests in turn, over TLS. The adapter's cache
entries expire at once, so every request waits for its own query, while the adapter's background
refresh runs without a pause.
"""

import asyncio
import shutil
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from bench.adapter import MEMBERS, WORKLOADS, time_requests
from bench.figure import Figure
from bench.size import sized
from tests.support.fakes.prometheus_api import FakePrometheus
from tests.support.harness.adapter import SERVED, E, FakeAuthApi, S, running_adapter, value_path
from tests.support.harness.prometheus import real_prometheus

REQUESTS: Final = sized(100, tiny=10)
REFRESH_S: Final = 1e-9
SCRAPE: Final = sized("5s", tiny="1s")


def measure() -> Iterator[Figure]:
    program = shutil.which("prometheus")
    if program is None:
        sys.exit("adapter_uncached: There is no prometheus on the path: install Prometheus.")
    with (
        tempfile.TemporaryDirectory() as folder,
        real_prometheus(program, Path(folder), _metrics_text(), interval=SCRAPE) as url,
    ):
        api = FakePrometheus()
        api.url = url
        yield from asyncio.run(_run(Path(folder), api))


async def _run(folder: Path, api: FakePrometheus) -> list[Figure]:
    auth_api = FakeAuthApi()
    for workload in range(WORKLOADS):
        auth_api.scale(f"w{workload}", replicas=MEMBERS, running=MEMBERS)
    served = [replace(item, metric=replace(item.metric, refresh_s=REFRESH_S)) for item in SERVED]
    async with running_adapter(folder, auth_api, api, served=served) as adapter:
        paths = [
            value_path(
                (E, S)[number % 2],
                query=f"labelSelector=hpa_target_name%3Dw{number * 7 % WORKLOADS}",
            )
            for number in range(REQUESTS)
        ]
        await time_requests(adapter, paths[:2])
        started_s = time.perf_counter()
        latencies = sorted(await time_requests(adapter, paths))
        wall_s = time.perf_counter() - started_s
    note = f"latency of {REQUESTS} requests, which take {wall_s:.1f} s in all"
    return [
        Figure("p50", latencies[len(latencies) // 2] * 1e3, "ms", note),
        Figure("p99", latencies[len(latencies) * 99 // 100] * 1e3, "ms", note),
    ]


def _metrics_text() -> str:
    lines = []
    for workload in range(WORKLOADS):
        for member in range(MEMBERS):
            labels = (
                f'k8s_namespace_name="game",hpa_target_name="w{workload}",'
                f'instance="w{workload}-{member}"'
            )
            lines.append(f"{E}{{{labels}}} {MEMBERS}")
            lines.append(f"{S}{{{labels}}} {member + 1}")
    return "\n".join(lines) + "\n"
