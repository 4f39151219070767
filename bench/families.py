"""The CPU time of the extender's filter for each device family, as a multiple of NVIDIA's.

A family has 1,000 nodes of eight devices, with two pods on each node. Each of 500 calls names all
nodes and places a pod of a random size, after a random earlier pod has ended. The calls go
straight to the scheduler, without HTTP. They alternate with NVIDIA's calls, so that both see the
same load of the machine.

The families Ascend, AWSNeuron, kunlun, XPU, Metax-SGPU and Vastai search a node's topology for
devices that belong together. The others are the standard families.
"""

import random
from collections.abc import Iterator
from itertools import count
from time import process_time

from msgspec.structs import replace

from bench.figure import Figure
from bench.size import sized
from springtide.engine.extender import DeviceScheduler, DeviceSchedulerSettings
from springtide.engine.placement.admission import admit_pod
from springtide.state.registry import PlacementPolicies, build_families
from tests.support.builders.families import SAMPLES

NODES = sized(1_000, tiny=20)
CALLS = sized(500, tiny=10)
WITH_TOPOLOGY = {"Ascend", "AWSNeuron", "kunlun", "XPU", "Metax-SGPU", "Vastai"}
SIZES = {family: sample.sizes for family, sample in SAMPLES.items()}
# The extender refuses a pod that asks for more than one Cambricon device.
SIZES["MLU"] = [size for size in SIZES["MLU"] if size["vmlu"] == 1]


class Cluster:
    """The nodes of one family, with two pods each."""

    def __init__(self, family: str) -> None:
        sample, families = SAMPLES[family], build_families(None, PlacementPolicies())
        self.scheduler = DeviceScheduler(families, DeviceSchedulerSettings())
        self.names = [f"node-{index}" for index in range(NODES)]
        pods = (sample.pod("p", size, annotations=sample.variants[0]) for size in SIZES[family])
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
        assert decision.node, decision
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
        note = f"{own_s / CALLS * 1e3:.2f} ms against {nvidia_s / CALLS * 1e3:.2f} ms for a call"
        yield Figure(family, ratios[family], "x NVIDIA", note)
    groups = {"standard family": ratios.keys() - WITH_TOPOLOGY, "topology search": WITH_TOPOLOGY}
    for title, names in groups.items():
        slowest = max(names, key=ratios.__getitem__)
        yield Figure(f"slowest {title}", ratios[slowest], "x NVIDIA", slowest)
