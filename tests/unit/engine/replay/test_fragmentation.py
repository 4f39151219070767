"""Unusable free device memory, on worked examples."""

from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from springtide.engine.placement.classes import PodClassifier
from springtide.engine.replay import FamilyFragmentation, measure_fragmentation, typical_shapes
from springtide.engine.replay.fragmentation import SHAPES_MAX
from springtide.model.device import Device
from springtide.model.node import Node
from springtide.model.pod import Pod
from tests.support.builders.records import card, cards, node, pod, replicas
from tests.support.harness.estimator import FAMILIES, tables_of
from tests.support.harness.headroom import ledger_of

SMALL = pod("small", gpu=1, gpumem=8000)
WHOLE = pod("whole", gpu=1, gpumem=24576, gpucores=100)


def measure(
    *pods: Pod,
    nodes: Sequence[tuple[Node, Sequence[Device]]],
    running: Sequence[tuple[Pod, int]] = (),
) -> tuple[FamilyFragmentation, ...]:
    """Return the fragmentation for these pods on these nodes, next to the running pods."""
    tables = tables_of(ledger_of(nodes, running))
    classifier = PodClassifier(FAMILIES)
    return measure_fragmentation(typical_shapes(pods, classifier), classifier, tables)


def test_all_memory_is_usable_if_every_device_fits_every_pod() -> None:
    (result,) = measure(SMALL, WHOLE, nodes=[(node(), cards(2))])

    assert (result.free_mib, result.unusable_mib) == (2 * 24576, 0)


def test_free_memory_of_a_rejecting_device_is_unusable() -> None:
    holder = pod("taken", gpu=1, gpumem=10000)

    (result,) = measure(WHOLE, nodes=[(node(), cards(2))], running=[(holder, 0)])

    assert result.free_mib == 2 * 24576 - 10000
    assert result.unusable_mib == 24576 - 10000


def test_shapes_count_by_their_pods() -> None:
    holder = pod("taken", gpu=1, gpumem=10000)
    pods = (*replicas(3, SMALL), WHOLE)

    (result,) = measure(*pods, nodes=[(node(), cards(1))], running=[(holder, 0)])

    assert result.unusable_mib == pytest.approx((24576 - 10000) / 4)


def test_memory_is_unusable_on_a_node_that_lacks_cpu() -> None:
    hungry = pod("hungry", cpu=4, gpu=1, gpumem=8000)

    (result,) = measure(hungry, nodes=[(node(cpu=2), cards(2)), (node(cpu=8), cards(1))])

    assert result.unusable_mib == 2 * 24576


def test_memory_is_unusable_on_a_node_with_too_few_devices() -> None:
    pair = pod("pair", gpu=2, gpumem=8000)

    (result,) = measure(pair, nodes=[(node(), cards(1))])

    assert result.unusable_mib == result.free_mib == 24576


def test_pods_without_devices_are_ignored() -> None:
    assert measure(pod("web", cpu=1), nodes=[(node(), cards(1))]) == ()

    (result,) = measure(SMALL, *replicas(9, pod("web", cpu=100)), nodes=[(node(), cards(1))])

    assert result.unusable_mib == 0


def test_unhealthy_devices_have_no_free_memory() -> None:
    broken = replace(card("GPU-1"), is_healthy=False)

    (result,) = measure(SMALL, nodes=[(node(), (card(), broken))])

    assert (result.free_mib, result.unusable_mib) == (24576, 0)


def test_rare_shapes_are_left_out_and_the_most_frequent_come_first() -> None:
    classifier = PodClassifier(FAMILIES)
    pods = (WHOLE, *replicas(99, SMALL))

    typical = typical_shapes(pods, classifier)

    assert [(shape.pod.name, shape.count) for shape in typical] == [("small-0", 99)]


def test_there_are_never_more_shapes_than_the_bound() -> None:
    pods = [pod(f"p-{size}", gpu=1, gpumem=size) for size in range(1, SHAPES_MAX + 100)]

    typical = typical_shapes(pods, PodClassifier(FAMILIES))

    assert len(typical) == SHAPES_MAX


def test_name_and_priority_do_not_split_shapes() -> None:
    pods = (SMALL, pod("urgent", gpu=1, gpumem=8000, priority=5))

    (only,) = typical_shapes(pods, PodClassifier(FAMILIES))

    assert only.count == 2
