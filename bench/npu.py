"""CPU time of one gang scheduling cycle, with queues, on a cluster that is already decoded."""

import tracemalloc
from collections.abc import Iterator

from bench.figure import Figure, cpu_s
from springtide.engine.gang_scheduler.cycle import GangScheduler
from springtide.engine.gang_scheduler.fair_share import FairShare
from springtide.model.gang_job import ResourceLevel
from springtide.model.npu import ASCEND_950
from springtide.policies.gang.registry import policy_for
from springtide.wire.ascend.keys import POLICY_ANNOTATION
from tests.support.harness.gang_cluster import GangCluster

GPU = "nvidia.com/gpu"


def measure() -> Iterator[Figure]:
    for name, policy in (
        ("1,000-pod gang", "chip8-node8"),
        ("1,000-pod gang, super pods", "chip8-node8-sp"),
        ("1,000-pod gang, racks", "chip8-node8-ra64-sp"),
    ):
        yield _cycle(name, _large_gang(policy), placed=1000)
    yield _cycle("500 jobs in 4 queues", _small_jobs(), placed=500)
    cluster = _multilevel()
    yield _cycle("multilevel, 4,096 pods", cluster, placed=4096)
    tracemalloc.start()
    cluster.decide()
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    yield Figure("multilevel, memory", peak / 2**20, "MiB", "peak allocations, with decoding")
    yield _cycle("reclaim, 4,000 pending", _reclaim(), evicted=2000)


def _cycle(name: str, cluster: GangCluster, *, placed: int = 0, evicted: int = 0) -> Figure:
    snapshots = []
    reading_s = cpu_s(lambda: snapshots.append(cluster.snapshot()), repeat=2)

    def run() -> None:
        result = GangScheduler(policy_for, (FairShare(),)).run_cycle(*snapshots.pop(), now_s=0)
        assert (len(result.assignments), len(result.evictions)) == (placed, evicted)

    note = f"{len(cluster.nodes):,} nodes; decoding takes {reading_s:.2f} s more"
    return Figure(name, 1000 * cpu_s(run, repeat=2), "ms", note)


def _large_gang(policy: str) -> GangCluster:
    cluster = GangCluster(resource=ASCEND_950)
    for index in range(1000):
        cluster.add_node(f"n{index}", super_pod=index // 48, rack=index // 8)
    annotations = {POLICY_ANNOTATION: policy, "sp-block": "64", "ra-block": "32"}
    cluster.add_job("train", 1000, annotations=annotations)
    return cluster


def _gpu_cluster(nodes: int, queues: int) -> GangCluster:
    cluster = GangCluster(*(f"n{index}" for index in range(nodes)), resource=GPU)
    for index in range(queues):
        cluster.add_queue(f"q{index}")
    return cluster


def _small_jobs() -> GangCluster:
    cluster = _gpu_cluster(100, 4)
    for index in range(500):
        cluster.add_job(f"job{index}", chips=1, queue=f"q{index % 4}")
    return cluster


def _multilevel() -> GangCluster:
    widths = {"leaf": 48, "spine": 384, "core": 3072}
    levels = (ResourceLevel("leaf", 2), ResourceLevel("spine"), ResourceLevel("core"))
    cluster = GangCluster(resource_levels={"default": levels})
    for index in range(9216):
        cluster.add_node(f"n{index}", labels={key: str(index // n) for key, n in widths.items()})
    blocks = {"huawei.com/affinity-config": "level1=8,level2=64,level3=1024"}
    cluster.add_job("train", 4096, annotations={POLICY_ANNOTATION: "multilevel", **blocks})
    return cluster


def _reclaim() -> GangCluster:
    cluster = _gpu_cluster(500, 2)
    for index in range(4000):
        cluster.add_job(f"old{index}", chips=1, queue="q0", spec={"nodeName": f"n{index // 8}"})
        cluster.add_job(f"new{index}", chips=1, queue="q1")
    return cluster
