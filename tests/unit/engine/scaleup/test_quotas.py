"""Cluster-wide resource limits."""

import pytest

from springtide.base.selectors import parse_selector
from springtide.engine.scaleup.quotas import (
    CapacityQuota,
    CapacityTracker,
    QuotaAllowance,
    build_tracker,
    node_counts,
)
from springtide.model.device import Inventory
from springtide.model.ledger import Ledger
from tests.support.builders.records import card, cards, node
from tests.support.harness.estimator import template

TWO_CORES = template(node(cpu=2, memory=1000))


def tracker(*limits: tuple[str, int], existing: int = 0) -> CapacityTracker:
    capacity = CapacityTracker([CapacityQuota(limits=limits)])
    for _ in range(existing):
        capacity.count(node(cpu=2, memory=1000))
    return capacity


def test_a_node_counts_whole_cores_bytes_itself_and_its_devices() -> None:
    sample = node(cpu="1500m", memory="1Ki", pods=10, others={"example.com/dongle": 2})
    two_kinds = (*cards(3), card("GPU-3", model="NVIDIA-L4"))

    counted = node_counts(sample, [("NVIDIA", Inventory("NVIDIA", two_kinds))])

    assert counted == {
        "cpu": 2,
        "memory": 1024,
        "pods": 10,
        "example.com/dongle": 2,
        "nodes": 1,
        "NVIDIA": 4,
        "NVIDIA-A10": 3,
        "NVIDIA-L4": 1,
    }


def test_a_virtual_node_counts_nothing() -> None:
    assert node_counts(node(labels={"type": "virtual-kubelet"})) == {}


@pytest.mark.parametrize(
    ("limit", "existing", "count"),
    [(100, 1, 5), (8, 1, 3), (8, 3, 1), (7, 3, 0), (2, 3, 0)],
)
def test_allowed_count_is_what_the_limit_leaves(limit: int, existing: int, count: int) -> None:
    assert tracker(("cpu", limit), existing=existing).allowed(TWO_CORES, 5).count == count


def test_the_tightest_resource_decides_and_all_that_are_exceeded_are_named() -> None:
    allowance = tracker(("memory", 2500), ("cpu", 2), ("nodes", 9)).allowed(TWO_CORES, 3)

    assert allowance.count == 1
    assert allowance.rejection.text == 'exceeded quota: "cluster-wide", resources: cpu, memory'
    assert allowance.rejection.detail == (
        "cpu 2 of 2 left, a new node has 2; memory 2500 of 2500 left, a new node has 1k"
    )


def test_more_than_is_allowed_leaves_nothing() -> None:
    allowance = tracker(("memory", 1000), existing=3).allowed(TWO_CORES, 1)

    assert allowance.count == 0
    assert allowance.rejection.detail == "0 of 1k left, a new node has 1k"


@pytest.mark.parametrize(
    ("name", "limit", "count"),
    [("NVIDIA", 5, 2), ("NVIDIA-A10", 5, 2), ("NVIDIA-L4", 5, 9), ("example.com/dongle", 3, 3)],
)
def test_devices_count_by_family_and_by_type_and_other_resources_by_name(
    name: str, limit: int, count: int
) -> None:
    sample = template(node(others={"example.com/dongle": 1}), devices=cards(2))

    assert tracker((name, limit)).allowed(sample, 9).count == count


def test_consume_does_not_affect_an_earlier_fork() -> None:
    first = tracker(("nodes", 3))
    fork = first.fork()

    first.consume(TWO_CORES, 2)

    assert first.allowed(TWO_CORES, 3).count == 1
    assert fork.allowed(TWO_CORES, 3).count == 3


def test_a_quota_may_cover_a_part_of_the_nodes() -> None:
    quotas = [
        CapacityQuota(name="mine", limits=(("cpu", 2),), selector=parse_selector("team=mine"))
    ]
    capacity = CapacityTracker(quotas)
    capacity.count(node(cpu=2))

    selected = template(node(cpu=2, labels={"team": "mine"}))

    assert capacity.allowed(TWO_CORES, 5).count == 5
    assert capacity.allowed(selected, 5).count == 1


def test_without_quotas_everything_is_allowed() -> None:
    capacity = CapacityTracker([])
    capacity.count(node())
    capacity.consume(TWO_CORES, 10)

    assert capacity.allowed(TWO_CORES, 10**6) == QuotaAllowance(count=10**6)


def test_the_nodes_of_a_ledger_count_with_their_devices() -> None:
    ledger = Ledger()
    ledger.add_node(node("a"), {"NVIDIA": Inventory("NVIDIA", cards(2))})
    ledger.add_node(node("b"))

    capacity = build_tracker(ledger, [CapacityQuota(limits=(("NVIDIA", 5),))])

    assert capacity.allowed(template(node(), devices=cards(2)), 9).count == 1
