"""The CPU time of one cycle of the gang scheduler.

A cycle runs on one thread, with fair sharing between queues, on a cluster that is already decoded.
A time is the better of two runs. The scenarios are:

- One gang of 1,000 pods fills 1,000 Ascend nodes: anywhere, in blocks within super pods, or in
  blocks within racks too. Volcano took 0.88 s for such a gang in a separate run.
- 500 jobs of one GPU each, in four queues, start on 100 nodes. KAI Scheduler took 0.285 s in a
  separate run.
- One gang of 4,096 pods starts on 9,216 nodes, in a network of three levels.
- One queue has filled 500 nodes with 4,000 jobs. Another queue has 4,000 pending jobs, and
  reclaims half of the GPUs.
"""

import tracemalloc
from collections.abc import Iterator

from bench.figure import Figure, cpu_s
from bench.size import sized
from springtide.engine.gang_scheduler.cycle import Purpose
from springtide.model.gang_config import ResourceLevel
from springtide.model.npu import ASCEND_950
from springtide.policies.gang.registry import build_scheduler
from springtide.wire.ascend.keys import POLICY_ANNOTATION
from tests.support.harness.gang_cluster import GangCluster

GPU = "nvidia.com/gpu"
GANG_PODS = sized(1000, tiny=40)
SMALL_JOBS = sized(500, tiny=20)
MULTILEVEL_NODES, MULTILEVEL_PODS = sized((9216, 4096), tiny=(1536, 1024))
RECLAIM_JOBS = sized(4000, tiny=80)


def measure() -> Iterator[Figure]:
    for name, policy in (
        ("1,000-pod gang", "chip8-node8"),
        ("1,000-pod gang, super pods", "chip8-node8-sp"),
        ("1,000-pod gang, racks", "chip8-node8-ra64-sp"),
    ):
        yield _cycle(name, _large_gang(policy), placed=GANG_PODS)
    yield _cycle("500 jobs in 4 queues", _small_jobs(), placed=SMALL_JOBS)
    cluster = _multilevel()
    yield _cycle("multilevel, 4,096 pods", cluster, placed=MULTILEVEL_PODS)
    tracemalloc.start()
    cluster.decide()
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    yield Figure("multilevel, memory", peak / 2**20, "MiB", "peak allocations, with decoding")
    yield _cycle("reclaim, 4,000 pending", _reclaim(), evicted=RECLAIM_JOBS // 2)


def _cycle(name: str, cluster: GangCluster, *, placed: int = 0, evicted: int = 0) -> Figure:
    snapshots = []
    reading_s = cpu_s(lambda: snapshots.append(cluster.snapshot()), repeat=2)

    def run() -> None:
        result = build_scheduler(Purpose.LIVE).run_cycle(*snapshots.pop(), now_s=0)
        assert (len(result.assignments), len(result.evictions)) == (placed, evicted)

    note = f"{len(cluster.nodes):,} nodes; decoding takes {reading_s:.2f} s more"
    return Figure(name, 1000 * cpu_s(run, repeat=2), "ms", note)


def _large_gang(policy: str) -> GangCluster:
    cluster = GangCluster(resource=ASCEND_950)
    for index in range(GANG_PODS):
        cluster.add_node(f"n{index}", super_pod=index // 48, rack=index // 8)
    annotations = {POLICY_ANNOTATION: policy, "sp-block": "64", "ra-block": "32"}
    cluster.add_job("train", GANG_PODS, annotations=annotations)
    return cluster


def _gpu_cluster(nodes: int, queues: int) -> GangCluster:
    cluster = GangCluster(*(f"n{index}" for index in range(nodes)), resource=GPU)
    for index in range(queues):
        cluster.add_queue(f"q{index}")
    return cluster


def _small_jobs() -> GangCluster:
    cluster = _gpu_cluster(SMALL_JOBS // 5, 4)
    for index in range(SMALL_JOBS):
        cluster.add_job(f"job{index}", chips=1, queue=f"q{index % 4}")
    return cluster


def _multilevel() -> GangCluster:
    widths = {"leaf": 48, "spine": 384, "core": 3072}
    levels = (ResourceLevel("leaf", 2), ResourceLevel("spine"), ResourceLevel("core"))
    cluster = GangCluster(resource_levels={"default": levels})
    for index in range(MULTILEVEL_NODES):
        cluster.add_node(f"n{index}", labels={key: str(index // n) for key, n in widths.items()})
    blocks = {"huawei.com/affinity-config": "level1=8,level2=64,level3=1024"}
    cluster.add_job(
        "train", MULTILEVEL_PODS, annotations={POLICY_ANNOTATION: "multilevel", **blocks}
    )
    return cluster


def _reclaim() -> GangCluster:
    cluster = _gpu_cluster(RECLAIM_JOBS // 8, 2)
    for index in range(RECLAIM_JOBS):
        cluster.add_job(f"old{index}", chips=1, queue="q0", spec={"nodeName": f"n{index // 8}"})
        cluster.add_job(f"new{index}", chips=1, queue="q1")
    return cluster
