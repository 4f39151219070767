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
    SEEN_MAX,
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
        table = PolicyTable({NAME: self.policy}, by_default=NAME)
        self.tables = ClassTables(self.ledger, Framework(MANAGED), FAMILIES, policies=table)

    def add(self, model, count=1, memory=10_000):
        for _ in range(count):
            inventory = Inventory("NVIDIA", (card("a", memory=memory, model=f"NVIDIA-{model}"),))
            self.ledger.add_node(node(f"n{self.ledger.count}", cpu=8), {"NVIDIA": inventory})

    def expects(self, *pods: Pod) -> None:
        """Observe these pods until they form the expected workload."""
        for each in pods * FIRST_PODS:
            self.policy.see(CLASSIFY(each))

    def place(self, wanted: Pod, *, row: int | None = None) -> tuple[int, list[int]]:
        """Place a pod, on the best row or on this one, and return its row and cards."""
        pod_class = CLASSIFY(wanted)
        if row is None:
            found = best_fit(pod_class, self.tables)
        else:
            answer = self.tables.place(pod_class, row)
            found = answer if isinstance(answer, Placement) else None
        assert found is not None
        self.ledger.hold(holding_of(f"{len(self.ledger.holdings)}", pod_class, found))
        return found.row, [share.position for _, shares in found.shares for share in shares]


def test_a_small_pod_goes_where_a_large_one_does_not_fit_anyway() -> None:
    cluster = Cluster(8, 8)
    cluster.expects(pod(gpu=1, gpumem=10_000), pod(gpu=1, gpumem=4000))
    cluster.place(pod(gpu=1, gpumem=4000), row=1)

    row, _ = cluster.place(pod(gpu=1, gpumem=4000))

    assert row == 1


def test_of_the_cards_of_a_node_the_one_that_is_spoilt_already_is_taken() -> None:
    cluster = Cluster(8)
    cluster.expects(pod(gpu=1, gpumem=10_000), pod(gpu=1, gpumem=4000))
    _, first = cluster.place(pod(gpu=1, gpumem=4000))

    _, second = cluster.place(pod(gpu=1, gpumem=4000))

    assert second == first


def test_pods_that_want_much_cpu_keep_off_nodes_whose_cards_need_it() -> None:
    cluster = Cluster(8, 64)
    cluster.expects(pod(cpu=3, gpu=1, gpumem=10_000))

    row, _ = cluster.place(pod(cpu=6))

    assert row == 1


def test_pods_keep_off_nodes_whose_cpu_would_end_before_their_cards() -> None:
    cluster = Cluster(12, 64)
    cluster.expects(pod(cpu=3, gpu=1, gpumem=10_000))

    row, _ = cluster.place(pod(cpu=9))

    assert row == 1


def test_what_cpu_may_not_last_for_counts_less_than_a_card_that_is_spoilt() -> None:
    cluster = Cluster(12, 64)
    cluster.expects(pod(cpu=3, gpu=1, gpumem=5000))
    cluster.place(pod(cpu=1, gpu=1, gpumem=3000), row=0)
    cluster.place(pod(cpu=1, gpu=2, gpumem=5000), row=1)

    row, _ = cluster.place(pod(cpu=8, gpu=1, gpumem=1000))

    assert row == 0


def test_a_cluster_that_has_seen_nobody_is_filled_from_the_first_node_on() -> None:
    cluster = Cluster(8, 8, 8)

    rows = [cluster.place(pod(cpu=1, gpu=1, gpumem=9_000))[0] for _ in range(6)]

    assert rows == [0, 0, 1, 1, 2, 2]


def test_pods_that_name_another_policy_are_placed_by_their_family() -> None:
    cluster = Cluster(8, 8)
    cluster.expects(pod(gpu=1, gpumem=10_000), pod(gpu=1, gpumem=4000))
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
    cluster.expects(needs("T4"), needs("V100"), needs("V100"))

    assert cluster.place(pod(gpu=1))[0] == 1


def test_a_flexible_pod_avoids_the_few_cards_that_fit_large_requests():
    cluster = Cluster()
    cluster.add("H100", memory=80_000)
    cluster.add("V100", 7)
    cluster.expects(pod(gpu=1, gpumem=80_000), needs("V100"), needs("V100"))

    assert cluster.place(pod(gpu=1))[0] == 1


def test_cached_scores_follow_scarcity_as_nodes_come_and_go():
    cluster = Cluster()
    cluster.add("T4")
    cluster.add("V100")
    cluster.expects(needs("T4"), needs("V100"), needs("V100"))
    flexible = CLASSIFY(pod(gpu=1))

    before = best_fit(flexible, cluster.tables).row
    cluster.add("V100", 6)
    scaled_up = best_fit(flexible, cluster.tables).row
    for _ in range(6):
        cluster.ledger.drop_last_node()

    assert (before, scaled_up, best_fit(flexible, cluster.tables).row) == (0, 1, 0)


def test_the_policy_can_start_after_the_change_log_was_truncated():
    cluster = Cluster(8, 64)
    cluster.expects(pod(cpu=3, gpu=1, gpumem=10_000))
    cluster.ledger.changes.forget(cluster.ledger.changes.position)

    assert cluster.place(pod(cpu=6))[0] == 1


def seen(shapes: ShapeHistogram, wanted: Pod, count: int) -> PodClass:
    pod_class = CLASSIFY(wanted)
    for _ in range(count):
        shapes.see(pod_class)
    return pod_class


def test_shapes_are_recomputed_whenever_the_pod_count_doubles() -> None:
    shapes = ShapeHistogram()

    versions = []
    for _ in range(4 * FIRST_PODS):
        seen(shapes, pod(gpu=1), 1)
        versions.append(shapes.version)

    picked = [versions.index(version) + 1 for version in (1, 2, 3)]
    assert picked == [FIRST_PODS, 2 * FIRST_PODS, 4 * FIRST_PODS]


def test_rare_shapes_count_and_host_memory_does_not_split_shapes() -> None:
    shapes = ShapeHistogram()

    seen(shapes, pod(gpu=1, gpumem=1), 2)
    seen(shapes, pod(cpu=1, memory="1Gi", gpu=1), 30)
    seen(shapes, pod(cpu=1, memory="3Gi", gpu=1), 32)

    assert [(each.cpu_milli, each.weight) for each in shapes.picked] == [(1000, 62), (1, 2)]


def test_pods_without_devices_count_for_nothing() -> None:
    shapes = ShapeHistogram()

    seen(shapes, pod(cpu=1), 100)

    assert (shapes.version, shapes.picked) == (0, ())


def test_a_cluster_forgets_what_has_not_come_for_long() -> None:
    shapes = ShapeHistogram()
    shapes.see(CLASSIFY(pod(gpu=1, gpumem=1000)), SEEN_MAX // 2)
    shapes.see(CLASSIFY(pod(gpu=1, gpumem=2000)), 6 * SEEN_MAX)

    for _ in range(40):
        shapes.see(CLASSIFY(pod(gpu=1, gpumem=2000)), SEEN_MAX // 4)

    assert len(shapes.picked) == 1
    assert shapes.weight <= SEEN_MAX


def test_there_is_a_bound_to_the_number_of_shapes() -> None:
    shapes = ShapeHistogram()

    for memory_mib in range(1, 4 * SHAPES_MAX + 1):
        seen(shapes, pod(gpu=1, gpumem=memory_mib), 1)

    assert len(shapes.picked) == SHAPES_MAX


@pytest.mark.parametrize("policy", ["fragmentation", "mutex, fragmentation"])
def test_an_annotation_asks_for_the_policy_of_devices(policy: str) -> None:
    table = PolicyTable({NAME: FragmentationPolicy(FAMILIES)})
    ask = CLASSIFY(pod(gpu=1, annotations={"hami.io/gpu-scheduler-policy": policy})).asks[0]

    assert table.for_devices(ask) is not None
