"""The models and measures behind the benchmark of companion mode."""

import pytest

from springtide.runtime import virtual_time
from tests.support.harness.autoscaler import NODE_KIND
from tests.support.harness.mixed.cloud import JOIN_S, REGISTER_S
from tests.support.harness.mixed.cluster import MixedCluster
from tests.support.harness.mixed.optimum import optimum_usd_per_hour
from tests.support.harness.mixed.pools import A100, SMALL_T4, Shape
from tests.support.harness.mixed.workloads import BURST_POOLS, burst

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
