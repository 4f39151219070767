"""How many pods with shared GPUs the placement engine places in a second.

The cluster has 5,000 nodes of eight cards, with four pods for each node. Then 10,000 more pods go
to the best node, one after another. The pods are of 100 or 1,000 *classes*, which differ in their
requests. The last scenario has 100 classes and 20,000 nodes.

The time is CPU time on one thread, without decoding. It covers filtering and scoring the nodes,
choosing the devices, and recording the result. HAMi's scheduler placed 3 to 6 pods a second on
5,000 such nodes in a separate run.
"""

import gc
import random
from collections.abc import Iterator
from itertools import count

from bench.clusters import CARDS
from bench.figure import Figure, cpu_s
from bench.size import sized
from springtide.base.quantity import parse
from springtide.engine.placement.best_fit import best_fit
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.result import holding_of
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.framework import Framework, FrameworkConfig
from springtide.model.device import Device, Inventory
from springtide.model.ledger import Ledger
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.pod import Container, Pod, PodSpec
from springtide.state.registry import PlacementPolicies, build_families

FAMILIES = build_families(None, PlacementPolicies())
NAMES = frozenset(name for family in FAMILIES.values() for name in family.resource_names())
NODES = sized(5_000, tiny=100)
MEASURED = sized(10_000, tiny=200)


def measure() -> Iterator[Figure]:
    fixture = PlacementFixture(NODES, classes=100)
    rate_s = fixture.place(MEASURED)
    yield Figure("100 classes", 1 / rate_s, "pods/s", f"on {NODES:,} nodes")
    del fixture
    gc.collect()
    many_s = PlacementFixture(NODES, classes=1_000).place(MEASURED)
    yield Figure("1,000 classes", 1 / many_s, "pods/s", "more classes than the cache holds")
    gc.collect()
    large = PlacementFixture(4 * NODES, classes=100)
    large_s = large.place(MEASURED)
    note = f"{large_s * 1e3:.2f} ms against {rate_s * 1e3:.2f} ms for a pod"
    yield Figure("20,000 nodes vs 5,000", large_s / rate_s, "times", note)


class PlacementFixture:
    """A GPU cluster and a stream of pods from a fixed set of classes."""

    def __init__(self, nodes: int, *, classes: int) -> None:
        self.ledger = ledger(nodes)
        self.tables = ClassTables(
            self.ledger, Framework(FrameworkConfig(ignored_resources=NAMES)), FAMILIES
        )
        self.classify = PodClassifier(FAMILIES).classify
        self.specs = [spec_of(index) for index in range(classes)]
        self._rng = random.Random(1)
        self._number = count()
        for _ in range(4 * nodes):
            self._place_one(self.next())

    def place(self, pods: int) -> float:
        """Place pods and return the CPU seconds per pod."""
        pending = [self.next() for _ in range(pods)]

        def place_all() -> None:
            for pod in pending:
                self._place_one(pod)

        return cpu_s(place_all) / pods

    def next(self) -> Pod:
        """Return a new pod of a random class."""
        number = next(self._number)
        spec = self._rng.choice(self.specs)
        return Pod(namespace="default", name=f"pod-{number}", uid=f"pod-{number}", spec=spec)

    def _place_one(self, pod: Pod) -> None:
        pod_class = self.classify(pod)
        placement = best_fit(pod_class, self.tables)
        if placement is not None:
            self.ledger.hold(holding_of(pod.uid, pod_class, placement))


def ledger(nodes: int) -> Ledger:
    """Return a cluster of nodes with 8 cards of four models."""
    result = Ledger()
    for index in range(nodes):
        result.add_node(_node(index), {"NVIDIA": _inventory(index)})
    return result


def _node(index: int) -> Node:
    amounts = {"cpu": "96", "memory": "1024Gi", "pods": "110"}
    allocatable = tuple((name, parse(text)) for name, text in sorted(amounts.items()))
    name = f"node-{index}"
    return Node(name=name, labels={HOSTNAME_LABEL: name}, allocatable=allocatable)


def _inventory(index: int) -> Inventory:
    _, model, memory_mib = CARDS[index % len(CARDS)]
    return Inventory(
        "NVIDIA",
        tuple(
            Device(
                id=f"GPU-{index:05d}-{card}", index=card, slots=10, memory_mib=memory_mib,
                cores=100, type=model, numa=card // 4, mode="hami-core", is_healthy=True,
            )
            for card in range(8)
        ),
    )  # fmt: skip


def spec_of(index: int) -> PodSpec:
    """Return the pod spec of class `index`."""
    rng = random.Random(index)
    amounts = {
        "cpu": rng.choice(("500m", "1", "2", "4")),
        "memory": rng.choice(("2Gi", "4Gi", "8Gi")),
        "nvidia.com/gpu": "1" if index % 10 else "2",
        "nvidia.com/gpucores": str(rng.choice((0, 10, 20, 30))),
        "nvidia.com/gpumem": str(1000 + 13 * index + rng.randrange(13)),
    }
    pairs = tuple((name, parse(text)) for name, text in amounts.items())
    return PodSpec(containers=(Container(name="main", requests=pairs, limits=pairs),))
