"""Cached tables, fresh tables and the reference make the same placements.

Seeded clusters cover all card modes and policies. Topology policies have no reference and are
compared with the exact fit on every node.
"""

import random
from collections.abc import Iterator

import numpy as np
import pytest
from msgspec.structs import replace

from springtide.base.resource_names import is_extended_resource
from springtide.base.taints import Taint, Toleration
from springtide.engine.placement.best_fit import best_fit
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.result import Placement, holding_of
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.framework import Framework, FrameworkConfig
from springtide.model.device import Allocation, Device, DeviceView, Inventory
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.overlay import Overlay
from springtide.model.pod import Container, Pod
from springtide.model.rejection import Rejection
from springtide.vendors.nvidia import NvidiaPodRequest
from tests.support.builders.ledgers import content
from tests.support.builders.records import card, mig_card, node, pod, resources
from tests.support.harness.estimator import FAMILIES, NVIDIA
from tests.support.reference import framework as rules
from tests.support.reference import nvidia as reference
from tests.support.sampling import sampled

NODES, PODS = 24, 90
MANAGED = frozenset(name for name in NVIDIA.resource_names() if is_extended_resource(name))
CONFIG = FrameworkConfig(ignored_resources=MANAGED)
MODELS = (("NVIDIA-A10", 24576), ("NVIDIA-A100", 40960), ("NVIDIA", 16384))
DEVICE_POLICIES = ("binpack", "spread", "mutex", "numa", "numa,binpack", "binpack,mutex", "other")
F = np.float32


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", sampled(range(8)))
def test_cached_tables_fresh_tables_and_the_reference_agree(seed: int) -> None:
    cluster = SeededCluster(seed)
    cached, fresh = cluster.tables(is_incremental=True), cluster.tables(is_incremental=False)
    overlay, placed = Overlay(cluster.ledger), 0

    for number in range(PODS):
        pending = cluster.pod(number)
        decision = decide(cluster, cached, pending)

        assert decide(cluster, fresh, pending) == decision
        assert decision == cluster.reference_decision(pending)
        if isinstance(decision, Placement):
            placed += 1
            cluster.running[pending.uid] = replace(pending, node_name=f"n{decision.row}")
            overlay.hold(holding_of(pending.uid, cluster.classify(pending), decision))
        if number % 4 == 3 and cluster.running:
            released = cluster.rng.choice(sorted(cluster.running))
            del cluster.running[released]
            overlay.release(released)
        cluster.ledger.check()
        assert [
            problem for problem in cluster.ledger.overcommitted() if "nvidia.com" not in problem
        ] == []

    assert PODS // 3 < placed < PODS


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", range(4))
def test_topology_policies_match_the_exact_fit_with_and_without_caching(seed: int) -> None:
    cluster = SeededCluster(seed, device_policies=("topology-aware", "topology-aware,binpack"))
    cached, fresh = cluster.tables(is_incremental=True), cluster.tables(is_incremental=False)

    for number in range(PODS // 2):
        pending = cluster.pod(number)
        decision = decide(cluster, cached, pending)

        assert decide(cluster, fresh, pending) == decision
        pod_class = cluster.classify(pending)
        feasible = [
            row for row in range(NODES) if isinstance(fresh.place(pod_class, row), Placement)
        ]
        for row in feasible if pod_class.device_requests else ():
            view = cluster.ledger.view(row, NVIDIA.name)
            assert view is not None
            assert isinstance(NVIDIA.place(pod_class.device_requests[0], view), Allocation)
        if isinstance(decision, Placement):
            assert decision.row in feasible
            cluster.ledger.hold(holding_of(pending.uid, pod_class, decision))
        else:
            assert not feasible


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(4))
def test_revert_restores_the_ledger_and_every_decision(seed: int) -> None:
    cluster = SeededCluster(seed)
    tables, overlay = cluster.tables(is_incremental=True), Overlay(cluster.ledger)
    probes = [cluster.pod(1_000 + number) for number in range(12)]
    for number in range(PODS // 3):
        cluster.place(cluster.pod(number), tables, overlay)
    before = content(cluster.ledger)
    decisions = [decide(cluster, tables, probe) for probe in probes]

    overlay.fork()
    for number in range(PODS // 3, PODS // 2):
        cluster.place(cluster.pod(number), tables, overlay)
    overlay.release(cluster.rng.choice(sorted(cluster.ledger.holdings)))
    overlay.revert()

    assert content(cluster.ledger) == before
    assert [decide(cluster, tables, probe) for probe in probes] == decisions


RejectionCounts = dict[str, int]
"""The number of nodes per rejection message."""


def decide(
    cluster: SeededCluster, tables: ClassTables, pending: Pod
) -> Placement | RejectionCounts:
    """Return the best placement, or why every node rejects the pod."""
    pod_class = cluster.classify(pending)
    placement = best_fit(pod_class, tables)
    if placement is not None:
        return placement
    histogram = tables.histogram(pod_class, below=NODES)
    counts: RejectionCounts = {}
    for rejection, nodes in histogram:
        counts[rejection.text] = counts.get(rejection.text, 0) + nodes
    return counts


class SeededCluster:
    """A cluster and its pods, drawn from a seed."""

    def __init__(self, seed: int, *, device_policies: tuple[str, ...] = DEVICE_POLICIES) -> None:
        self.rng = random.Random(seed)
        self.ledger = Ledger()
        self.running: dict[str, Pod] = {}
        self.classify = PodClassifier(FAMILIES).classify
        self._device_policies = device_policies
        for number in range(NODES):
            cards = self._cards(number)
            inventories = {NVIDIA.name: Inventory(NVIDIA.name, cards)} if cards else {}
            self.ledger.add_node(self._node(number), inventories)

    def tables(self, *, is_incremental: bool) -> ClassTables:
        """Return tables over the ledger."""
        return ClassTables(self.ledger, Framework(CONFIG), FAMILIES, is_incremental=is_incremental)

    def place(self, pending: Pod, tables: ClassTables, overlay: Overlay) -> None:
        """Place a pod where it fits best, if anywhere."""
        pod_class = self.classify(pending)
        placement = best_fit(pod_class, tables)
        if placement is not None:
            overlay.hold(holding_of(pending.uid, pod_class, placement))

    def pod(self, number: int) -> Pod:
        """Return a random pod, usually with a device request."""
        rng = self.rng
        candidate = pod(
            f"pod-{number}",
            cpu=f"{rng.choice((250, 500, 2000))}m",
            gpu=rng.choice((0, 1, 1, 1, 2, 4)),
            gpumem=rng.choice((0, 2000, 5000, 12000, 30000)),
            gpucores=rng.choice((0, 0, 10, 30, 100)),
            annotations=dict(self._annotations()),
            selector={"zone": "a"} if rng.random() < 0.15 else None,
            tolerations=(Toleration(operator="Exists"),) if rng.random() < 0.2 else (),
        )
        if rng.random() < 0.25:
            candidate = self._with_another_container(candidate)
        spec = NVIDIA.admit(candidate)
        assert not isinstance(spec, Rejection)
        return replace(candidate, spec=spec)

    def reference_decision(self, pending: Pod) -> Placement | RejectionCounts:
        """Return the decision of the reference, which evaluates one node at a time."""
        nodes, rows = self.ledger.nodes, range(NODES)
        running = list(self.running.values())
        verdicts = rules.verdicts(pending, nodes, running, CONFIG)
        request = NVIDIA.parse_pod_request(pending)
        assert not isinstance(request, Rejection)
        scores: dict[int, np.float32] = {}
        counts: RejectionCounts = {}
        for row in rows:
            status = verdicts[nodes[row].name]
            text = (
                self._reference_rejection(request, row) if status is None else ", ".join(status[2])
            )
            if not text:
                scores[row] = F(0) if request is None else self._reference_score(request, row)
            else:
                counts[text] = counts.get(text, 0) + 1
        if not scores:
            return counts
        best = max(scores, key=lambda row: (scores[row], -row))
        return self._reference_placement(pending, request, best)

    def _reference_rejection(self, request: NvidiaPodRequest | None, row: int) -> str:
        if request is None:
            return ""
        view = self.ledger.view(row, NVIDIA.name)
        if view is None:
            return "node unregistered"
        verdict = reference.verdict(request, view)
        return verdict if isinstance(verdict, str) else ""

    def _reference_score(self, request: NvidiaPodRequest, row: int) -> np.float32:
        view = self.ledger.view(row, NVIDIA.name)
        assert view is not None
        load = reference_load(view)
        return -load if request.node_policy == "spread" else load

    def _reference_placement(
        self, pending: Pod, request: NvidiaPodRequest | None, row: int
    ) -> Placement:
        if request is None:
            return Placement(row=row)
        view = self.ledger.view(row, NVIDIA.name)
        assert view is not None
        picks = reference.verdict(request, view)
        allocation = NVIDIA.place(request, view)
        # Like HAMi, the reference does not align the cards of init containers.
        unaligned = NVIDIA.place(replace(request, is_strict=bool(request.init_count)), view)
        assert isinstance(allocation, Allocation)
        assert isinstance(unaligned, Allocation)
        granted = [
            [(grant.device_id, grant.memory_mib, grant.cores) for grant in container]
            for container in unaligned.containers
        ]
        assert granted == picks
        shares = ((NVIDIA.name, NVIDIA.shares(allocation, view.inventory)),)
        return Placement(row=row, allocations=(allocation,), shares=shares)

    def _node(self, number: int) -> Node:
        return node(
            f"n{number}",
            cpu=self.rng.choice((2, 4, 8)),
            labels={"zone": self.rng.choice("ab")},
            taints=(Taint(key="reserved"),) if self.rng.random() < 0.1 else (),
        )

    def _cards(self, number: int) -> tuple[Device, ...]:
        rng = self.rng
        if rng.random() < 0.1:
            return ()
        if rng.random() < 0.15:
            return (mig_card(f"MIG-{number}-0"), mig_card(f"MIG-{number}-1"))
        model, memory = rng.choice(MODELS)
        return tuple(
            card(
                f"GPU-{number}-{position}",
                memory=memory,
                model=model,
                numa=position % 2,
                slots=rng.choice((2, 10)),
                is_healthy=rng.random() > 0.05,
            )
            for position in range(rng.choice((1, 2, 4, 8)))
        )

    def _annotations(self) -> Iterator[tuple[str, str]]:
        rng = self.rng
        yield "hami.io/gpu-scheduler-policy", rng.choice(self._device_policies)
        yield "hami.io/node-scheduler-policy", rng.choice(("binpack", "spread"))
        if rng.random() < 0.15:
            yield "nvidia.com/numa-bind", "true"
        if rng.random() < 0.2:
            yield "nvidia.com/use-gputype", rng.choice(("A10", "A100"))
        if rng.random() < 0.1:
            yield "nvidia.com/nouse-gpuuuid", f"GPU-{rng.randrange(NODES)}-0"
        if rng.random() < 0.1:
            yield "hami.io/device-scoring-weights", "slot=1,core=0,memory=3"

    def _with_another_container(self, base: Pod) -> Pod:
        amounts = resources({"nvidia.com/gpu": 1, "nvidia.com/gpumem": 1500})
        other = Container(name="other", requests=amounts, limits=amounts)
        spec = base.spec
        if self.rng.random() < 0.5:
            return replace(base, spec=replace(spec, init_containers=(other,)))
        return replace(base, spec=replace(spec, containers=(*spec.containers, other)))


def reference_load(view: DeviceView) -> np.float32:
    """Return how loaded a node is, in single precision, operation by operation."""
    pairs = [
        (
            sum(use.slots for use in view.usages),
            sum(device.slots for device in view.inventory.devices),
        ),
        (
            sum(use.cores for use in view.usages),
            sum(device.cores for device in view.inventory.devices),
        ),
        (
            sum(use.memory_mib for use in view.usages),
            sum(device.memory_mib for device in view.inventory.devices),
        ),
    ]
    if not all(total for _, total in pairs):
        return F(0)
    slots, cores, memory = (F(used) / F(total) for used, total in pairs)
    return F(10) * ((slots + cores) + memory)
