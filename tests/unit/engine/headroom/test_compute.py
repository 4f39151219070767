"""Headroom per node and its limiting reason."""

import pytest

from springtide.base.taints import Taint
from springtide.engine.devices.family import PodDeviceRequest
from springtide.engine.headroom import compute_headroom
from springtide.engine.headroom.compute import PODS_MAX
from springtide.engine.headroom.exact import ExactHeadroom
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.tables import ClassTables
from springtide.model.device import Allocation, DeviceView
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from tests.support.builders.ledgers import content
from tests.support.builders.records import (
    anti_affinity_to,
    card,
    cards,
    mig_card,
    node,
    pod,
    spread,
)
from tests.support.harness.estimator import FAMILIES, tables_of
from tests.support.harness.headroom import counts_and_rejections, headroom_of, ledger_of, one_by_one


def reasons(rejections: dict[int, Rejection]) -> list[str]:
    return [rejections[row].text for row in sorted(rejections)]


def test_headroom_is_allocatable_divided_by_request() -> None:
    ledger = ledger_of([(node(cpu=8, memory="64Gi"), ()), (node(cpu=3, memory="3Gi"), ())])

    counts, rejections = counts_and_rejections(headroom_of(pod(cpu=2, memory="1Gi"), ledger))

    assert counts == [4, 1]
    assert reasons(rejections) == ["Insufficient cpu", "Insufficient cpu"]


def test_all_shortages_are_reported() -> None:
    ledger = ledger_of([(node(cpu=4, memory="4Gi"), ())])

    _, rejections = counts_and_rejections(headroom_of(pod(cpu=1, memory="1Gi"), ledger))

    assert rejections[0].reasons == ("Insufficient cpu", "Insufficient memory")


def test_a_node_has_each_port_once() -> None:
    ledger = ledger_of([(node(), ()), (node(), ())], running=[(pod(ports=[80]), 1)])

    counts, rejections = counts_and_rejections(headroom_of(pod(ports=[80]), ledger))

    assert counts == [1, 0]
    assert set(reasons(rejections)) == {
        "node(s) didn't have free ports for the requested pod ports"
    }


def test_running_pods_reduce_headroom() -> None:
    ledger = ledger_of(
        [(node(cpu=64), cards(2, memory=10000))], running=[(pod(gpu=1, gpumem=9000), 0)]
    )

    counts, rejections = counts_and_rejections(headroom_of(pod(gpu=1, gpumem=2500), ledger))

    assert counts == [4]
    assert reasons(rejections) == ["2/2 CardInsufficientMemory"]


def test_first_rejecting_plugin_gives_the_reason() -> None:
    ledger = ledger_of([(node(cpu=2), cards(2, memory=10000))])

    counts, rejections = counts_and_rejections(headroom_of(pod(cpu=1, gpu=1, gpumem=10000), ledger))

    assert counts == [2]
    assert reasons(rejections) == ["Insufficient cpu"]


def test_infeasible_nodes_get_unresolvable_rejections() -> None:
    tainted = node(taints=[Taint(key="gpu")])
    ledger = ledger_of([(tainted, cards(1)), (node(), ())])

    counts, rejections = counts_and_rejections(headroom_of(pod(gpu=1), ledger))

    assert counts == [0, 0]
    assert rejections[1].text == "node unregistered"
    assert all(rejection.is_unresolvable for rejection in rejections.values())


def test_closed_node_has_no_headroom() -> None:
    ledger = ledger_of([(node(), cards(1))])
    ledger.close(0, "NVIDIA", "some-pod", "its allocation cannot be read")

    counts, rejections = counts_and_rejections(headroom_of(pod(gpu=1, gpumem=100), ledger))

    assert counts == [0]
    assert reasons(rejections) == ["its allocation cannot be read"]


def test_whole_cards_are_taken_in_full_sets() -> None:
    ledger = ledger_of([(node(cpu=64), cards(8))], running=[(pod(gpu=1, gpucores=100), 0)])

    counts, rejections = counts_and_rejections(headroom_of(pod(gpu=2, gpucores=100), ledger))

    assert counts == [3]
    assert reasons(rejections) == [
        "1/8 AllocatedCardsInsufficientRequest, 7/8 CardInsufficientMemory"
    ]


def test_instances_of_a_mig_card_are_walked() -> None:
    ledger = ledger_of([(node(), (mig_card(),)), (node(), (mig_card(),))])

    counts, _ = counts_and_rejections(headroom_of(pod(gpu=1, gpumem=5000), ledger))

    assert counts == [7, 7]


def test_two_containers_on_cards_equal_placing_one_by_one() -> None:
    ledger = ledger_of([(node(cpu=64), (card("GPU-0", slots=3), card("GPU-1", memory=9000)))])
    first = pod(gpu=1, gpumem=4000)
    both = (*first.spec.containers, *pod(gpu=1, gpumem=3000).spec.containers)
    pending = Pod(
        namespace="default",
        name="both",
        uid="both",
        spec=type(first.spec)(containers=both),
    )

    result = counts_and_rejections(headroom_of(pending, ledger))

    assert result == one_by_one(pending, tables_of(ledger))
    assert result[0] == [2]


def test_anti_affinity_allows_one_pod_per_node() -> None:
    ledger = ledger_of([(node(labels={"kubernetes.io/hostname": name}), ()) for name in "abc"])
    before = content(ledger)
    pending = pod(neighbours=anti_affinity_to("kubernetes.io/hostname", "a"), labels={"app": "a"})

    counts, rejections = counts_and_rejections(headroom_of(pending, ledger))

    assert counts == [1, 1, 1]
    assert reasons(rejections) == ["node(s) didn't match pod anti-affinity rules"] * 3
    assert content(ledger) == before


def test_a_hard_spread_ends_with_the_smallest_zone() -> None:
    nodes = [(node(cpu=cpu, labels={"zone": zone}), ()) for zone, cpu in (("a", 2), ("b", 9))]
    ledger = ledger_of(nodes)
    pending = pod(cpu=1, neighbours=spread("zone"), labels={"app": "a"})

    counts, _ = counts_and_rejections(headroom_of(pending, ledger))

    assert counts == [2, 3]


def test_rules_of_pods_that_run_do_not_slow_others_down() -> None:
    ledger = ledger_of([(node(cpu=4000, pods=5000, labels={"zone": "a"}), ())])
    pending = pod(cpu=1, labels={"app": "b"})

    result = headroom_of(pending, ledger)

    assert result.counts.tolist() == [4000]
    assert not result.is_cut


@pytest.mark.exhaustive
def test_the_search_pod_by_pod_is_cut_short() -> None:
    ledger = ledger_of([(node(cpu=4000, pods=5000, labels={"zone": "a"}), ())])
    pending = pod(cpu=1, neighbours=spread("zone", skew=9000), labels={"app": "a"})

    result = headroom_of(pending, ledger)

    assert result.counts.tolist() == [PODS_MAX]
    assert result.is_cut


def test_headroom_is_empty_without_nodes() -> None:
    tables = tables_of(ledger_of([]))

    result = compute_headroom(
        PodClassifier(FAMILIES).classify(pod(gpu=1)),
        tables,
        Overlay(tables.ledger),
        ExactHeadroom(tables),
    )

    assert result.counts.tolist() == []
    assert list(result.refusals) == []


def test_one_walk_serves_all_nodes_in_the_same_state() -> None:
    ledger = ledger_of([(node(cpu=64), cards(3, memory=9000))] * 40)
    tables = CountingTables(ledger, tables_of(ledger).framework, FAMILIES)
    pod_class = PodClassifier(FAMILIES).classify(
        pod(gpu=2, gpumem=4000, annotations={"hami.io/gpu-scheduler-policy": "numa,spread"})
    )

    result = compute_headroom(pod_class, tables, Overlay(ledger), ExactHeadroom(tables))

    assert result.counts.tolist() == [3] * 40
    assert tables.placements == 4


class CountingTables(ClassTables):
    """Tables that count exact placements."""

    placements = 0

    def place_on(self, request: PodDeviceRequest, view: DeviceView) -> Allocation | Rejection:
        """Place, and count it."""
        self.placements += 1
        return super().place_on(request, view)
