"""The models and measures behind the benchmark of companion mode."""

from collections import Counter

import pytest

from springtide.runtime import virtual_time
from tests.support.harness.autoscaler import NODE_KIND
from tests.support.harness.mixed import workloads
from tests.support.harness.mixed.autoscaler_alone import AutoscalerAloneCluster
from tests.support.harness.mixed.cloud import JOIN_S, REGISTER_S
from tests.support.harness.mixed.cluster import MixedCluster
from tests.support.harness.mixed.optimum import optimum_usd_per_hour
from tests.support.harness.mixed.pools import A100, SMALL_T4, Shape
from tests.support.harness.mixed.workloads import BURST_POOLS, alone_day, burst, day

SMALL, LARGE = Shape(7000, 1000, 8192), Shape(36000, 4000, 32768)


@pytest.mark.parametrize(("small_pods", "t4_nodes"), [(1, 0), (3, 1), (4, 2)])
def test_the_optimum_fills_the_large_card_before_it_adds_small_ones(small_pods, t4_nodes):
    price = optimum_usd_per_hour([LARGE] * 2 + [SMALL] * small_pods, BURST_POOLS)

    assert price == pytest.approx(A100.usd_per_hour + t4_nodes * SMALL_T4.usd_per_hour)


def test_a_burst_starts_every_pod_once_a_card_registers_and_never_beats_the_optimum():
    outcome = virtual_time.run(burst(0))

    assert all(pod.node and pod.pending_s >= JOIN_S[0] + REGISTER_S[0] for pod in outcome.pods)
    assert round(outcome.price, 3) >= round(outcome.optimum, 3) > 0


def test_a_pod_waits_beside_a_card_that_hami_read_late_until_the_node_changes():
    async def scenario():
        cluster = MixedCluster([SMALL_T4], seed=0)
        cluster.add_pod("app", SMALL)
        cluster.cloud.buy(0, SMALL_T4)
        (pod,), (machine,) = cluster.pods.values(), cluster.cloud.bought
        machine.registers_s = 150
        await cluster.run(250)
        assert (pod.node, pod.beside_allowed_card_s) == ("", 100)

        cluster.store.merge(NODE_KIND, "", machine.name, {"metadata": {"annotations": {"a": "b"}}})
        await cluster.run(5)
        assert pod.node == machine.name

    virtual_time.run(scenario())


def test_a_short_day_gives_the_baseline_the_same_pods_as_the_companion(monkeypatch):
    def arrivals(outcome):
        return Counter((pod.app, pod.shape, pod.created_s, pod.duration_s) for pod in outcome.pods)

    # The day ends before the first drain, whose evictions would add pods.
    monkeypatch.setattr(workloads, "DAY_MINUTES", 10)
    monkeypatch.setattr(workloads, "STEP_MINUTES", 5)

    alone, beside = virtual_time.run(alone_day(0)), virtual_time.run(day(0))

    assert arrivals(alone) == arrivals(beside)
    assert any(pod.duration_s for pod in alone.pods)


def test_a_short_day_of_the_baseline_drains_services_and_costs_more_than_the_optimum(monkeypatch):
    monkeypatch.setattr(workloads, "DAY_MINUTES", 120)

    outcome = virtual_time.run(alone_day(0))

    assert outcome.optimum < outcome.price < 2 * outcome.optimum
    assert outcome.evictions > 0
    jobs = [pod.app for pod in outcome.pods if pod.duration_s]
    assert len(jobs) == len(set(jobs)) > 0
    assert max(pod.beside_card_s for pod in outcome.pods) < 60


def test_the_baseline_buys_the_cheapest_pool_that_holds_each_pod_once():
    async def scenario():
        cluster = AutoscalerAloneCluster([A100, SMALL_T4], seed=0)
        cluster.services = {"small": (3, SMALL), "large": (1, LARGE)}
        await cluster.run(300)

        assert [machine.pool for machine in cluster.cloud.bought] == [SMALL_T4, SMALL_T4, A100]
        assert not cluster.pending

    virtual_time.run(scenario())


@pytest.mark.parametrize(
    ("duration_s", "removed_s", "evictions"), [(None, [1190], 1), (9000, [], 0)]
)
def test_the_baseline_drains_one_of_two_half_empty_nodes_after_ten_minutes_but_no_job(
    duration_s, removed_s, evictions
):
    async def scenario():
        cluster = AutoscalerAloneCluster([SMALL_T4], seed=0)
        for _ in range(2):
            cluster.add_pod("stays", SMALL, duration_s)
            cluster.services["leaves"] = len(cluster.cloud.bought) + 1, SMALL
            await cluster.run(300)
        cluster.services["leaves"] = 0, SMALL
        await cluster.run(1500)

        assert len(cluster.cloud.bought) == 2
        assert [item.removed_s for item in cluster.cloud.bought if item.removed_s] == removed_s
        assert len(cluster.cluster.evicted) == evictions

    virtual_time.run(scenario())


def test_the_baseline_keeps_an_empty_node_until_ten_minutes_after_its_last_purchase():
    async def scenario():
        cluster = AutoscalerAloneCluster([SMALL_T4, A100], seed=0)
        cluster.add_pod("job", SMALL, duration_s=60)
        await cluster.run(500)
        cluster.add_pod("app", LARGE)
        await cluster.run(900)

        assert [machine.removed_s for machine in cluster.cloud.bought] == [1100, None]

    virtual_time.run(scenario())
