"""The time for a change of a stateful workload's status to reach all of its 1,000 members.

The members watch a real etcd on the same machine. Each member has its own store and watch, but the
members share four processes. Once all have read the first status, the status changes five times.
A time runs from the write until the last member has the change.
"""

import asyncio
import multiprocessing
import sys
import tempfile
import time
from collections.abc import Iterator
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Final

from bench.figure import Figure
from bench.size import sized
from springtide.edge.machine import SeededRng
from springtide.replicas.model.status import ScalingStatus
from springtide.replicas.model.workload import WorkloadIdentity
from springtide.replicas.store import StatusRead, StoreEvent
from springtide.replicas.store.etcd import EtcdConfig, EtcdStore, EtcdTiming
from springtide.replicas.store.etcd.api import put
from springtide.replicas.wire.etcd_keys import KeyScope, workload_keys
from springtide.replicas.wire.status import write_status
from tests.support.harness.etcd import MISSING, Etcd, program, running_etcd

MEMBERS: Final = sized(1_000, tiny=20)
PROCESSES: Final = sized(4, tiny=2)
CHANGES: Final = sized(5, tiny=2)
START_TIMEOUT_S: Final = 120.0
CHANGE_TIMEOUT_S: Final = 60.0
START_DELAY_S: Final = 0.02
"""Delay between member starts, to avoid a thundering herd."""
WORKLOAD: Final = WorkloadIdentity(name="chat", kind="StatefulSet", api_version="apps/v1")
FIRST: Final = 1


def measure() -> Iterator[Figure]:
    if program() is None:
        sys.exit(f"replica_fanout: {MISSING}.")
    with tempfile.TemporaryDirectory() as folder:
        took = sorted(asyncio.run(_measure(Path(folder))))
    note = f"the slowest of {CHANGES} changes"
    yield Figure("propagation, max", took[-1], "s", note)
    yield Figure("propagation, p50", took[len(took) // 2], "s", f"the median of {CHANGES} changes")


async def _measure(folder: Path) -> list[float]:
    async with running_etcd(folder) as etcd:
        await _write(etcd, FIRST)
        context = multiprocessing.get_context("spawn")
        ends = [context.Pipe() for _ in range(PROCESSES)]
        watchers = [
            context.Process(target=watch, args=(etcd.url, MEMBERS // PROCESSES, child_end))
            for _, child_end in ends
        ]
        for process in watchers:
            process.start()
        parent_ends = [end for end, _ in ends]
        try:
            await _wait_for_generation(parent_ends, FIRST, limit_s=START_TIMEOUT_S)
            return [
                await _change(etcd, parent_ends, FIRST + 1 + number) for number in range(CHANGES)
            ]
        finally:
            for process in watchers:
                process.kill()
                process.join()


async def _change(etcd: Etcd, ends: list[Connection], generation: int) -> float:
    await asyncio.sleep(1)
    started_s = time.monotonic()
    await _write(etcd, generation)
    return await _wait_for_generation(ends, generation, limit_s=CHANGE_TIMEOUT_S) - started_s


async def _wait_for_generation(ends: list[Connection], generation: int, *, limit_s: float) -> float:
    """Return the time at which the last member received the generation."""

    def wait(end: Connection) -> float:
        assert end.poll(limit_s), f"generation {generation} was not seen within {limit_s:g} s"
        received, at_s = end.recv()
        assert received == generation
        return float(at_s)

    return max(await asyncio.gather(*(asyncio.to_thread(wait, end) for end in ends)))


async def _write(etcd: Etcd, generation: int) -> None:
    status = ScalingStatus(
        current=8, expect=8, start_ms=0, end_ms=0, scaling_ms=0, generation=generation
    )
    key = workload_keys(KeyScope(workload=WORKLOAD)).status
    await etcd.transact(put(key, write_status(status, has_objects=False)))


def watch(url: str, count: int, end: Connection) -> None:
    """Watch with `count` stores, and report when all have received each generation."""
    asyncio.run(_watch(url, count, end))


async def _watch(url: str, count: int, end: Connection) -> None:
    counts: dict[int, int] = {}

    def on_event(event: StoreEvent) -> None:
        if isinstance(event, StatusRead) and event.status is not None:
            generation = event.status.generation
            counts[generation] = counts.get(generation, 0) + 1
            if counts[generation] == count:
                end.send((generation, time.monotonic()))

    # Periodic confirmations would deliver the same status again.
    config = EtcdConfig(endpoints=(url,), pace=EtcdTiming(confirm_s=600.0))
    async with asyncio.TaskGroup() as group:
        for number in range(count):
            store = EtcdStore(config, WORKLOAD, rng=SeededRng(number))
            group.create_task(store.follow(on_event))
            await asyncio.sleep(START_DELAY_S)
