"""The `fragmentation` policy's preferences and workload statistics."""

import pytest

from springtide.engine.placement.best_fit import best_fit
from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.placement.policy import PolicyTable
from springtide.engine.placement.result import Placement, holding_of
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.framework import Framework, FrameworkConfig
from springtide.model.device import Inventory
from springtide.model.ledger import Ledger
from springtide.model.pod import Pod
from springtide.policies.fragmentation import NAME, FragmentationPolicy
from springtide.policies.fragmentation.shapes import (
    FIRST_PODS,
    POD_COUNT_MAX,
    SHAPES_MAX,
    ShapeHistogram,
)
from springtide.vendors.nvidia import Nvidia
from tests.support.builders.records import card, cards, node, pod

NVIDIA = Nvidia(node_policy=NAME, device_policy=NAME)
FAMILIES = {NVIDIA.name: NVIDIA}
CLASSIFY = PodClassifier(FAMILIES).classify
MANAGED = FrameworkConfig(ignored_resources=NVIDIA.resource_names())


class Cluster:
    """Nodes with two cards of 10,000 MiB each, on which pods are placed by the policy."""

    def __init__(self, *cpus: int) -> None:
        self.ledger = Ledger()
        for number, cpu in enumerate(cpus):
            inventory = Inventory("NVIDIA", cards(2, memory=10_000))
            self.ledger.add_node(node(f"n{number}", cpu=cpu), {"NVIDIA": inventory})
        self.policy = FragmentationPolicy(FAMILIES)
        table = PolicyTable({NAME: self.policy}, default=NAME)
        self.tables = ClassTables(self.ledger, Framework(MANAGED), FAMILIES, policies=table)

    def add(self, model, count=1, memory=10_000):
        for _ in range(count):
            inventory = Inventory("NVIDIA", (card("a", memory=memory, model=f"NVIDIA-{model}"),))
            self.ledger.add_node(node(f"n{self.ledger.count}", cpu=8), {"NVIDIA": inventory})

    def expect(self, *pods: Pod) -> None:
        """Observe these pods until they form the expected workload."""
        for sample in pods * FIRST_PODS:
            self.policy.see(CLASSIFY(sample))

    def place(self, pending: Pod, *, row: int | None = None) -> tuple[int, list[int]]:
        """Place a pod, on the best row or on this one, and return its row and cards."""
        pod_class = CLASSIFY(pending)
        if row is None:
            placement = best_fit(pod_class, self.tables)
        else:
            result = self.tables.place(pod_class, row)
            placement = result if isinstance(result, Placement) else None
        assert placement is not None
        self.ledger.hold(holding_of(f"{len(self.ledger.holdings)}", pod_class, placement))
        return placement.row, [share.position for _, shares in placement.shares for share in shares]


def test_a_small_pod_goes_where_a_large_one_does_not_fit_anyway() -> None:
    cluster = Cluster(8, 8)
    cluster.expect(pod(gpu=1, gpumem=10_000), pod(gpu=1, gpumem=4000))
    cluster.place(pod(gpu=1, gpumem=4000), row=1)

    row, _ = cluster.place(pod(gpu=1, gpumem=4000))

    assert row == 1


def test_already_fragmented_card_of_a_node_is_chosen() -> None:
    cluster = Cluster(8)
    cluster.expect(pod(gpu=1, gpumem=10_000), pod(gpu=1, gpumem=4000))
    _, first = cluster.place(pod(gpu=1, gpumem=4000))

    _, second = cluster.place(pod(gpu=1, gpumem=4000))

    assert second == first


def test_cpu_heavy_pods_avoid_nodes_whose_cards_need_the_cpu() -> None:
    cluster = Cluster(8, 64)
    cluster.expect(pod(cpu=3, gpu=1, gpumem=10_000))

    row, _ = cluster.place(pod(cpu=6))

    assert row == 1


def test_pods_avoid_nodes_whose_cpu_would_run_out_before_their_cards() -> None:
    cluster = Cluster(12, 64)
    cluster.expect(pod(cpu=3, gpu=1, gpumem=10_000))

    row, _ = cluster.place(pod(cpu=9))

    assert row == 1


def test_possible_cpu_shortage_costs_less_than_a_fragmented_card() -> None:
    cluster = Cluster(12, 64)
    cluster.expect(pod(cpu=3, gpu=1, gpumem=5000))
    cluster.place(pod(cpu=1, gpu=1, gpumem=3000), row=0)
    cluster.place(pod(cpu=1, gpu=2, gpumem=5000), row=1)

    row, _ = cluster.place(pod(cpu=8, gpu=1, gpumem=1000))

    assert row == 0


def test_cluster_without_observed_pods_is_filled_in_node_order() -> None:
    cluster = Cluster(8, 8, 8)

    rows = [cluster.place(pod(cpu=1, gpu=1, gpumem=9_000))[0] for _ in range(6)]

    assert rows == [0, 0, 1, 1, 2, 2]


def test_pods_that_name_another_policy_are_placed_by_their_family() -> None:
    cluster = Cluster(8, 8)
    cluster.expect(pod(gpu=1, gpumem=10_000), pod(gpu=1, gpumem=4000))
    cluster.place(pod(gpu=1, gpumem=4000), row=1)
    spread = {"hami.io/node-scheduler-policy": "spread", "hami.io/gpu-scheduler-policy": "spread"}

    row, _ = cluster.place(pod(gpu=1, gpumem=4000, annotations=spread))
    _, other = cluster.place(pod(gpu=1, gpumem=4000, annotations=spread), row=0)

    assert row == 0
    assert other == [0]


def needs(model):
    return pod(gpu=1, annotations={"nvidia.com/use-gputype": model})


def test_a_flexible_pod_avoids_the_model_with_the_most_demand_per_card():
    cluster = Cluster()
    cluster.add("T4")
    cluster.add("V100", 7)
    cluster.expect(needs("T4"), needs("V100"), needs("V100"))

    assert cluster.place(pod(gpu=1))[0] == 1


def test_a_flexible_pod_avoids_the_few_cards_that_fit_large_requests():
    cluster = Cluster()
    cluster.add("H100", memory=80_000)
    cluster.add("V100", 7)
    cluster.expect(pod(gpu=1, gpumem=80_000), needs("V100"), needs("V100"))

    assert cluster.place(pod(gpu=1))[0] == 1


def test_cached_scores_follow_scarcity_as_nodes_come_and_go():
    cluster = Cluster()
    cluster.add("T4")
    cluster.add("V100")
    cluster.expect(needs("T4"), needs("V100"), needs("V100"))
    flexible = CLASSIFY(pod(gpu=1))

    before = best_fit(flexible, cluster.tables).row
    cluster.add("V100", 6)
    scaled_up = best_fit(flexible, cluster.tables).row
    for _ in range(6):
        cluster.ledger.drop_last_node()

    assert (before, scaled_up, best_fit(flexible, cluster.tables).row) == (0, 1, 0)


def test_the_policy_can_start_after_the_change_log_was_truncated():
    cluster = Cluster(8, 64)
    cluster.expect(pod(cpu=3, gpu=1, gpumem=10_000))
    cluster.ledger.changes.discard(cluster.ledger.changes.position)

    assert cluster.place(pod(cpu=6))[0] == 1


def observe(shapes: ShapeHistogram, pending: Pod, count: int) -> PodClass:
    pod_class = CLASSIFY(pending)
    for _ in range(count):
        shapes.observe(pod_class)
    return pod_class


def test_shapes_are_recomputed_whenever_the_pod_count_doubles() -> None:
    shapes = ShapeHistogram()

    versions = []
    for _ in range(4 * FIRST_PODS):
        observe(shapes, pod(gpu=1), 1)
        versions.append(shapes.version)

    pod_counts = [versions.index(version) + 1 for version in (1, 2, 3)]
    assert pod_counts == [FIRST_PODS, 2 * FIRST_PODS, 4 * FIRST_PODS]


def test_rare_shapes_count_and_host_memory_does_not_split_shapes() -> None:
    shapes = ShapeHistogram()

    observe(shapes, pod(gpu=1, gpumem=1), 2)
    observe(shapes, pod(cpu=1, memory="1Gi", gpu=1), 30)
    observe(shapes, pod(cpu=1, memory="3Gi", gpu=1), 32)

    assert [(shape.cpu_milli, shape.weight) for shape in shapes.common] == [(1000, 62), (1, 2)]


def test_pods_without_devices_count_for_nothing() -> None:
    shapes = ShapeHistogram()

    observe(shapes, pod(cpu=1), 100)

    assert (shapes.version, shapes.common) == (0, ())


def test_shapes_not_observed_for_long_are_dropped() -> None:
    shapes = ShapeHistogram()
    shapes.observe(CLASSIFY(pod(gpu=1, gpumem=1000)), POD_COUNT_MAX // 2)
    shapes.observe(CLASSIFY(pod(gpu=1, gpumem=2000)), 6 * POD_COUNT_MAX)

    for _ in range(40):
        shapes.observe(CLASSIFY(pod(gpu=1, gpumem=2000)), POD_COUNT_MAX // 4)

    assert len(shapes.common) == 1
    assert shapes.weight <= POD_COUNT_MAX


def test_there_is_a_bound_to_the_number_of_shapes() -> None:
    shapes = ShapeHistogram()

    for memory_mib in range(1, 4 * SHAPES_MAX + 1):
        observe(shapes, pod(gpu=1, gpumem=memory_mib), 1)

    assert len(shapes.common) == SHAPES_MAX


@pytest.mark.parametrize("policy", ["fragmentation", "mutex, fragmentation"])
def test_annotation_selects_the_device_policy(policy: str) -> None:
    table = PolicyTable({NAME: FragmentationPolicy(FAMILIES)})
    request = CLASSIFY(
        pod(gpu=1, annotations={"hami.io/gpu-scheduler-policy": policy})
    ).device_requests[0]

    assert table.for_devices(request) is not None
