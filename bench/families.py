"""Filter latency of every device family on 1,000 partly used nodes, relative to NVIDIA.

Each call names all nodes and places a pod of a random size, and a random earlier pod then ends.
Calls alternate with NVIDIA's, so that both see the same machine load.
"""

import random
from collections.abc import Iterator
from itertools import count
from time import process_time

from msgspec.structs import replace

from bench.figure import Figure
from springtide.engine.extender import DeviceScheduler, DeviceSchedulerSettings
from springtide.engine.placement.admission import admit_pod
from springtide.state.registry import PlacementPolicies, build_families
from tests.support.builders.families import SAMPLES

NODES = 1_000
CALLS = 500
WITH_TOPOLOGY = {"Ascend", "AWSNeuron", "kunlun", "XPU", "Metax-SGPU", "Vastai"}


class Cluster:
    """The nodes of one family, with two pods each."""

    def __init__(self, family: str) -> None:
        sample, families = SAMPLES[family], build_families(None, PlacementPolicies())
        self.scheduler = DeviceScheduler(families, DeviceSchedulerSettings())
        self.names = [f"node-{index}" for index in range(NODES)]
        pods = (sample.pod("p", size, annotations=sample.variants[0]) for size in sample.sizes)
        self.pods = [admit_pod(pod, families) for pod in pods]
        self.random, self.uids, self.running = random.Random(1), map(str, count()), []
        for name in self.names:
            self.scheduler.update_node(sample.node(name), now_s=0)
        for name in 2 * self.names:
            self.filter([name])

    def filter(self, names: list[str]) -> float:
        """Place one pod and return the CPU seconds of the call."""
        pod = replace(self.random.choice(self.pods), uid=next(self.uids))
        started = process_time()
        decision = self.scheduler.filter(pod, names, now_s=0)
        elapsed = process_time() - started
        assert decision.node
        self.running.append(pod.uid)
        return elapsed

    def step(self) -> float:
        self.scheduler.delete_pod(
            self.running.pop(self.random.randrange(len(self.running))), now_s=0
        )
        return self.filter(self.names)


def measure() -> Iterator[Figure]:
    nvidia, ratios = Cluster("NVIDIA"), {}
    for family in [name for name in SAMPLES if name != "NVIDIA"]:
        cluster = Cluster(family)
        pairs = [(cluster.step(), nvidia.step()) for _ in range(CALLS)]
        own_s, nvidia_s = map(sum, zip(*pairs, strict=True))
        ratios[family] = own_s / nvidia_s
        yield Figure(family, ratios[family], "x NVIDIA", f"mean {own_s / CALLS * 1e3:.2f} ms")
    groups = {"standard family": ratios.keys() - WITH_TOPOLOGY, "topology search": WITH_TOPOLOGY}
    for title, names in groups.items():
        slowest = max(names, key=ratios.__getitem__)
        yield Figure(f"slowest {title}", ratios[slowest], "x NVIDIA", slowest)
