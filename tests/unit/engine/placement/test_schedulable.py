"""Placement of pending pods on existing nodes."""

from collections.abc import Sequence

from springtide.base.taints import Toleration
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.schedulable import FillResult, fill_nodes
from springtide.model.device import Device, Inventory
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from tests.support.builders.records import cards, node, pod, replicas
from tests.support.harness.estimator import FAMILIES, tables_of


def fill(
    pods: Sequence[Pod],
    nodes: Sequence[Node],
    *,
    devices: Sequence[Device] = (),
    first_row: int = 0,
) -> FillResult:
    ledger = Ledger()
    for existing in nodes:
        ledger.add_node(
            existing, {"NVIDIA": Inventory("NVIDIA", tuple(devices))} if devices else {}
        )
    overlay = Overlay(ledger)
    return fill_nodes(
        pods, tables_of(ledger), overlay, PodClassifier(FAMILIES), first_row=first_row
    )


def placements(result: FillResult) -> list[tuple[str, str]]:
    return [(pod.name, node_name) for pod, node_name in result.placed]


def test_search_resumes_after_the_last_match() -> None:
    nodes = [node(name) for name in ("a", "b", "c")]

    result = fill(replicas(4, pod("p", cpu=1)), nodes)

    assert [node_name for _, node_name in placements(result)] == ["b", "c", "a", "b"]


def test_higher_priority_pods_are_placed_and_listed_first() -> None:
    pods = [
        pod("low", cpu=4),
        pod("high", cpu=8, priority=10),
        pod("huge", cpu=9),
        pod("vital", cpu=9, priority=10),
    ]

    result = fill(pods, [node(cpu=8)])

    assert placements(result) == [("high", "node")]
    assert [pod.name for pod in result.unplaced] == ["vital", "low", "huge"]


def test_placed_pods_consume_capacity() -> None:
    result = fill(replicas(3, pod("p", cpu=3)), [node(cpu=8)])

    assert [pod.name for pod in result.unplaced] == ["p-2"]


def test_a_cordoned_node_is_passed_over_even_by_pods_that_tolerate_it() -> None:
    tolerant = pod("p", tolerations=[Toleration(operator="Exists")])

    result = fill([tolerant], [node("cordoned", is_unschedulable=True)])

    assert result.unplaced == (tolerant,)


def test_pods_with_devices_go_where_their_node_is_fullest() -> None:
    result = fill(
        replicas(3, pod("p", gpu=1, gpumem=10000)), [node("a"), node("b")], devices=cards(1)
    )

    assert [node_name for _, node_name in placements(result)] == ["a", "a", "b"]


def test_pods_that_spread_go_where_their_node_is_emptiest() -> None:
    spreading = pod(
        "p", gpu=1, gpumem=1000, annotations={"hami.io/node-scheduler-policy": "spread"}
    )

    result = fill(replicas(3, spreading), [node("a"), node("b")], devices=cards(1))

    assert [node_name for _, node_name in placements(result)] == ["a", "b", "a"]


def test_rows_before_the_first_are_left_alone() -> None:
    result = fill(replicas(2, pod("p")), [node("a"), node("b")], first_row=1)

    assert [node_name for _, node_name in placements(result)] == ["b", "b"]
