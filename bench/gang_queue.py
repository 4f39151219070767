"""What `gang run` costs while a long queue waits on a full cluster that does not change.

The cluster is in memory, and time is virtual. Each node has four DaemonSet pods and a running job,
and one gang waits for each node. The share of a core is CPU time divided by virtual time.
"""

import asyncio
import random
import time
from collections.abc import Iterator

from bench.figure import Figure
from bench.size import sized
from springtide.runtime import virtual_time
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.gang_service import LiveGangs

GPU = "nvidia.com/gpu"
NODES = sized(5000, tiny=10)
SETTLE_S, IDLE_S = 60, 600


def measure() -> Iterator[Figure]:
    yield from virtual_time.run(_play(LiveGangs(_full_cluster())))


def _full_cluster() -> GangCluster:
    rng = random.Random(1)
    cluster = GangCluster(*(f"n{index}" for index in range(NODES)), resource=GPU)
    cluster.others.clear()
    for node in cluster.nodes:
        cluster.add_job(f"on-{node}", spec={"nodeName": node})
        cluster.add_job(f"after-{node}", rng.choice((1, 1, 2, 4, 8)), rng.choice((1, 2, 4, 8)))
        for agent in "abcd":
            owner = {"kind": "DaemonSet", "name": agent, "uid": agent, "controller": True}
            cluster.add_pod(f"{agent}-{node}", {}, spec={"nodeName": node}, ownerReferences=[owner])
    return cluster


async def _play(live: LiveGangs) -> list[Figure]:
    async with live.running():
        await asyncio.sleep(SETTLE_S)
        started_s = time.process_time()
        await asyncio.sleep(IDLE_S)
        idle_s = time.process_time() - started_s

        newcomer = GangCluster()
        newcomer.add_pod("new", {})
        live.create(newcomer)
        started_s = time.process_time()
        while not live.get("new")["spec"].get("nodeName"):  # noqa: ASYNC110 - in virtual time
            await asyncio.sleep(0.01)
        bind_s = time.process_time() - started_s
    note = f"{NODES:,} nodes and {NODES:,} waiting jobs"
    return [
        Figure("unchanged cluster", 100 * idle_s / IDLE_S, "% of a core", note),
        Figure("a new pod is bound", bind_s, "s", "CPU time, nearly all of it for one cycle"),
    ]
