"""Suggestions to reduce requests."""

from msgspec.structs import replace

from springtide.engine.explain.changes import ChangeKind, SuggestedChange
from springtide.model.node import Node
from springtide.model.pod import Pod
from tests.support.builders.records import card, cards, node, pod, resources
from tests.support.harness.explain import ExplainCluster, running_pod


def changes(pending: Pod, *nodes: Node, placed: tuple[Pod, ...] = ()) -> list[SuggestedChange]:
    """Return the changes to smaller amounts that would help."""
    explanation = ExplainCluster(nodes, placed).explain(pending)
    return [change for change in explanation.changes if change.kind is ChangeKind.ASK_LESS]


def test_reduces_device_memory_to_the_free_amount() -> None:
    holder = running_pod("r", "n1", card="GPU-0", gpumem=10_001)

    suggestions = changes(pod(gpu=1, gpumem=20_000), node("n1", cards=cards(1)), placed=(holder,))

    assert [change.text for change in suggestions] == [
        "request nvidia.com/gpumem: 14575 instead of 20000"
    ]
    assert suggestions[0].node == "n1"
    assert suggestions[0].size == (20_000 - 14_575) / 20_000


def test_reduces_the_card_count_to_what_a_node_has() -> None:
    suggestions = changes(pod(gpu=4, gpumem=1000), node(cards=cards(2)))

    assert [change.text for change in suggestions] == ["request nvidia.com/gpu: 2 instead of 4"]


def test_reduces_device_cores_to_the_free_amount() -> None:
    holder = running_pod("r", "n1", card="GPU-0", gpumem=1, gpucores=70)

    suggestions = changes(
        pod(gpu=1, gpumem=1000, gpucores=50), node("n1", cards=cards(1)), placed=(holder,)
    )

    assert [change.text for change in suggestions] == [
        "request nvidia.com/gpucores: 30 instead of 50"
    ]


def test_a_whole_card_becomes_a_part_of_one_without_all_its_cores() -> None:
    holder = running_pod("r", "n1", card="GPU-0", gpumem=6144, gpucores=10)

    suggestions = changes(pod(gpu=1, gpucores=100), node("n1", cards=cards(1)), placed=(holder,))

    assert [change.text for change in suggestions] == [
        "request nvidia.com/gpumem-percentage: 75 instead of 100"
    ]


def test_reduces_cpu_in_millicores() -> None:
    suggestions = changes(pod(cpu=9), node(cpu="7777m"))

    assert [change.text for change in suggestions] == ["request cpu: 7777m instead of 9"]


def test_reduces_memory_in_whole_mebibytes() -> None:
    suggestions = changes(pod(memory="3Gi"), node(memory=str((2 << 30) + 5)))

    assert [change.text for change in suggestions] == ["request memory: 2Gi instead of 3Gi"]


def test_reduces_pod_level_requests() -> None:
    pending = pod(cpu=1)
    pod_level = replace(pending, spec=replace(pending.spec, requests=resources({"cpu": 4})))

    suggestions = changes(pod_level, node(cpu=2))

    assert [change.text for change in suggestions] == ["request cpu: 2 instead of 4"]


def test_no_suggestion_if_no_amount_fits() -> None:
    suggestions = changes(pod(gpu=1, gpumem=100), node(cards=[card(is_healthy=False)]))

    assert suggestions == []


def test_no_suggestion_if_no_node_has_devices() -> None:
    suggestions = changes(pod(gpu=2, gpumem=100), node())

    assert suggestions == []
