"""When the capacity that evictions free passes from the job that caused them to another."""

import pytest

from springtide.model.npu import ASCEND_910 as NPU
from tests.unit.engine.gang_scheduler.test_fair_share import (
    ELASTIC,
    HIGH,
    cluster_of,
    evicted,
    running,
    terminate,
)

MIDDLE = {"priority": 50}


def reserved_for_middle(nodes, **group):
    """A job of queue `a` has preempted one on all nodes, whose pods are still terminating."""
    cluster = cluster_of(nodes, a={}, b={"deserved": {NPU: 8}})
    cluster.add_job("low", nodes, queue="a")
    cluster.cycle()
    cluster.add_job("middle", nodes, queue="a", spec=MIDDLE, **group)
    terminate(cluster, cluster.decide())
    return cluster


@pytest.mark.parametrize("is_gone", [True, False])
@pytest.mark.parametrize("name", ["small", "sibling"])
def test_a_reservation_does_not_go_back_to_the_queue_of_its_victims(name, is_gone):
    cluster = cluster_of(1, a={"deserved": {NPU: 2}}, b={"deserved": {NPU: 1}, "priority": 1})
    cluster.add_job("small", chips=2, queue="a")
    cluster.add_job("large", chips=4, queue="a", spec=MIDDLE)
    cluster.cycle()
    cluster.others["a"]["spec"]["deserved"] = {}
    cluster.add_job("train", queue="b")
    terminate(cluster, cluster.decide())
    cluster.others["a"]["spec"]["deserved"] = {NPU: 2}
    cluster.delete_pods("small")
    if is_gone:
        cluster.delete_pods("large")
    cluster.add_job(name, chips=2, queue="a")

    cluster.cycle()
    cluster.delete_pods("large")
    if not is_gone:
        cluster.cycle()

    assert (running(cluster, "train"), running(cluster, name)) == (1, 0)
    assert evicted(cluster.cycle()) == ["train-0"]


@pytest.mark.parametrize("rival", [{"queue": "a", "spec": HIGH}, {"queue": "b"}])
def test_a_reservation_yields_to_a_better_claim_that_uses_the_freed_node(rival):
    cluster = reserved_for_middle(1)
    cluster.add_job("rival", **rival)

    first = cluster.cycle()
    cluster.delete_pods("low")
    second = cluster.cycle()

    assert (first.evictions, second.evictions) == ([], [])
    assert (running(cluster, "rival"), running(cluster, "middle")) == (1, 0)


@pytest.mark.parametrize("rival", [{"queue": "a", "spec": HIGH}, {"queue": "b"}])
def test_a_better_claim_to_one_of_two_freed_nodes_waits_for_the_bind(rival):
    cluster = reserved_for_middle(2)
    cluster.add_job("rival", **rival)

    cluster.cycle()
    cluster.delete_pods("low")
    cluster.cycle()

    assert running(cluster, "middle") == 2
    assert evicted(cluster.cycle()) == ["middle-0", "middle-1"]
    cluster.cycle()
    assert running(cluster, "rival") == 1


def test_a_reservation_whose_victims_are_gone_is_bound():
    cluster = reserved_for_middle(1)
    cluster.delete_pods("low")
    cluster.add_job("rival", queue="b")

    cluster.cycle()

    assert running(cluster, "middle") == 1


def test_an_elastic_job_yields_one_reserved_pod_and_keeps_the_other():
    cluster = reserved_for_middle(2, **ELASTIC)
    cluster.add_job("rival", queue="a", spec=HIGH)

    cluster.cycle()
    cluster.delete_pods("low")
    cluster.add_job("other", queue="a", spec={"priority": 60, "preemptionPolicy": "Never"})
    cluster.cycle()

    assert [running(cluster, name) for name in ("rival", "middle", "other")] == [1, 1, 0]


def test_a_reservation_that_changed_hands_does_not_go_back_to_the_queue_of_its_victims():
    cluster = reserved_for_middle(1)
    cluster.add_job("rival", queue="b")
    cluster.cycle()
    cluster.others["a"]["spec"]["deserved"] = cluster.others["b"]["spec"].pop("deserved")

    cluster.cycle()
    cluster.delete_pods("low")
    cluster.cycle()

    assert running(cluster, "rival") == 1


def test_a_part_that_changed_hands_does_not_go_back_to_the_queue_of_its_victims():
    cluster = reserved_for_middle(2, **ELASTIC)
    cluster.add_job("rival", queue="b")
    cluster.cycle()
    cluster.others["a"]["spec"]["deserved"] = {NPU: 16}
    del cluster.others["b"]["spec"]["deserved"]

    cluster.cycle()
    cluster.delete_pods("low")
    cluster.cycle()

    assert running(cluster, "rival") == 1


def test_a_reservation_yields_to_two_better_claims_that_use_one_freed_node_each():
    cluster = reserved_for_middle(2, **ELASTIC)
    cluster.add_job("first", queue="a", spec=HIGH)
    cluster.add_job("second", queue="a", spec=HIGH)

    cluster.cycle()
    cluster.delete_pods("low")
    cluster.cycle()

    assert [running(cluster, name) for name in ("first", "second", "middle")] == [1, 1, 0]
