"""Where the ranks of a training job go when it restarts after a fault. `hit_rate` reports it.

One job of eight ranks runs on ten nodes. A fault hits one rank at a time, and is repaired once the
job runs again. In the baseline, the job's controller restarts it, and no node is remembered.
"""

import random
from collections import Counter
from typing import Final

from bench.size import sized
from tests.support.harness.gang_cluster import GangCluster

FAULTS: Final = sized(60, tiny=3)
_RANKS, _NODES, _JOB = 8, 10, "train"
_RECOVERY: Final = {"fault-scheduling": "force", "fault-retry-times": str(FAULTS)}


def count_restarts(seed: int, *, is_baseline: bool) -> Counter[str]:
    """Count the `healthy` and `faulty` ranks, and those of each that were back on their node."""
    rng, counts = random.Random(seed), Counter[str]()
    nodes = [f"n{index}" for index in range(_NODES)]
    cluster = GangCluster(*nodes, prefer_previous_node=not is_baseline)
    labels = {} if is_baseline else _RECOVERY
    before = _start(cluster, labels)
    for _ in range(FAULTS):
        faulty = rng.randrange(_RANKS)
        _break(cluster, rng.choice(("node", "chip", "pod")), faulty, before[faulty])
        cluster.cycle()
        if is_baseline:
            cluster.delete_pods(_JOB)
        assert not cluster.pods
        after = _start(cluster, labels)
        for rank in range(_RANKS):
            kind = "faulty" if rank == faulty else "healthy"
            counts.update({kind: 1, f"{kind} back": after[rank] == before[rank]})
        cluster.nodes[before[faulty]]["status"].pop("conditions", None)
        cluster.set_health(before[faulty])
        cluster.cycle()
        before = after
    return counts


def _start(cluster: GangCluster, labels: dict[str, str]) -> list[str]:
    """Create the job's pods and return their nodes, which then have the image."""
    cluster.add_job(_JOB, _RANKS, labels=labels)
    cluster.cycle()
    nodes: list[str] = cluster.nodes_of(_JOB)
    for node in nodes:
        cluster.nodes[node]["status"]["images"] = [{"names": [f"{_JOB}:1"], "sizeBytes": 30 << 30}]
    return nodes


def _break(cluster: GangCluster, part: str, rank: int, node: str) -> None:
    if part == "node":
        cluster.nodes[node]["status"]["conditions"] = [{"type": "Ready", "status": "Unknown"}]
    elif part == "chip":
        cluster.set_health(node, unhealthy=[0])
    else:
        cluster.pods[f"{_JOB}-{rank}"]["status"]["phase"] = "Failed"
