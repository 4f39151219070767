"""Time for a status change to reach 1,000 members through a real etcd.

Each member has its own store and watch, but they share a few processes. Timing starts after the
initial sync.
"""

import asyncio
import multiprocessing
import tempfile
import time
from collections.abc import Iterator
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Final

from bench.figure import Figure
from springtide.edge.machine import SeededRng
from springtide.replicas.model.status import ScalingStatus
from springtide.replicas.model.workload import WorkloadIdentity
from springtide.replicas.store import StatusRead, StoreEvent
from springtide.replicas.store.etcd import EtcdConfig, EtcdStore, EtcdTiming
from springtide.replicas.store.etcd.api import put
from springtide.replicas.wire.etcd_keys import KeyScope, workload_keys
from springtide.replicas.wire.status import write_status
from tests.support.harness.etcd import MISSING, Etcd, program, running_etcd

MEMBERS: Final = 1_000
PROCESSES: Final = 4
CHANGES: Final = 5
BEGIN_S_MAX: Final = 120.0
SEEN_S_MAX: Final = 60.0
BEGIN_S: Final = 0.02
"""Delay between member starts, to avoid a thundering herd."""
WORKLOAD: Final = WorkloadIdentity(name="chat", kind="StatefulSet", api_version="apps/v1")
FIRST: Final = 1


def measure() -> Iterator[Figure]:
    if program() is None:
        print(MISSING)
        return
    with tempfile.TemporaryDirectory() as folder:
        took = sorted(asyncio.run(_measured(Path(folder))))
    how = f"{MEMBERS:,} members in {PROCESSES} processes, the slowest of {CHANGES} changes"
    yield Figure("propagation, max", took[-1], "s", how)
    yield Figure("propagation, p50", took[len(took) // 2], "s", f"{CHANGES} changes")


async def _measured(folder: Path) -> list[float]:
    async with running_etcd(folder) as etcd:
        await _write(etcd, FIRST)
        context = multiprocessing.get_context("spawn")
        ends = [context.Pipe() for _ in range(PROCESSES)]
        followers = [
            context.Process(target=follow, args=(etcd.url, MEMBERS // PROCESSES, there))
            for _, there in ends
        ]
        for each in followers:
            each.start()
        here = [end for end, _ in ends]
        try:
            await _wait_for_generation(here, FIRST, limit_s=BEGIN_S_MAX)
            return [await _change(etcd, here, FIRST + 1 + number) for number in range(CHANGES)]
        finally:
            for each in followers:
                each.kill()
                each.join()


async def _change(etcd: Etcd, ends: list[Connection], generation: int) -> float:
    await asyncio.sleep(1)
    begun_s = time.monotonic()
    await _write(etcd, generation)
    return await _wait_for_generation(ends, generation, limit_s=SEEN_S_MAX) - begun_s


async def _wait_for_generation(ends: list[Connection], generation: int, *, limit_s: float) -> float:
    """Return the time at which the last member received the generation."""

    def wait(end: Connection) -> float:
        assert end.poll(limit_s), f"generation {generation} was not seen within {limit_s:g} s"
        seen, at_s = end.recv()
        assert seen == generation
        return float(at_s)

    return max(await asyncio.gather(*(asyncio.to_thread(wait, each) for each in ends)))


async def _write(etcd: Etcd, generation: int) -> None:
    status = ScalingStatus(
        current=8, expect=8, start_ms=0, end_ms=0, scaling_ms=0, generation=generation
    )
    key = workload_keys(KeyScope(workload=WORKLOAD)).status
    await etcd.do(put(key, write_status(status, has_objects=False)))


def follow(url: str, count: int, end: Connection) -> None:
    """Watch with `count` stores, and report when all have received each generation."""
    asyncio.run(_follow(url, count, end))


async def _follow(url: str, count: int, end: Connection) -> None:
    seen: dict[int, int] = {}

    def take(event: StoreEvent) -> None:
        if isinstance(event, StatusRead) and event.status is not None:
            generation = event.status.generation
            seen[generation] = seen.get(generation, 0) + 1
            if seen[generation] == count:
                end.send((generation, time.monotonic()))

    # Periodic confirmations would deliver the same status again.
    access = EtcdConfig(endpoints=(url,), pace=EtcdTiming(confirm_s=600.0))
    async with asyncio.TaskGroup() as group:
        for number in range(count):
            store = EtcdStore(access, WORKLOAD, rng=SeededRng(number))
            group.create_task(store.follow(take))
            await asyncio.sleep(BEGIN_S)
