"""A pod that tolerates the drain's taint is evicted too, and its service keeps a ready pod."""

from collections import Counter

import pytest

from tests.support.harness.drained_services import EVERYTHING, DrainedServices

pytestmark = pytest.mark.virtual_time


async def with_a_busy_node(idle):
    """Return a cluster whose first node stays, and the idle nodes."""
    cluster = DrainedServices(1 + idle)
    busy, *others = cluster.nodes
    annotations = {"cluster-autoscaler.kubernetes.io/scale-down-disabled": "true"}
    cluster.store.merge(("", "nodes"), "", busy, {"metadata": {"annotations": annotations}})
    cluster.serve("busy", [busy] * 3)
    return cluster, others


@pytest.mark.parametrize(
    "tolerations", [[], EVERYTHING, [{"operator": "Exists", "effect": "NoSchedule"}]]
)
async def test_two_replicas_on_two_idle_nodes_never_end_together(tolerations):
    cluster, idle = await with_a_busy_node(2)
    cluster.serve("gateway", idle, tolerations=tolerations)
    cluster.returns = False

    cluster.start()
    await cluster.run(900)

    assert (len(cluster.nodes), cluster.events("ScaleDownFailed")) == (1, [])
    assert (cluster.outages, cluster.unevicted) == (Counter(), [])


@pytest.mark.parametrize("start_s", [0, 60])
async def test_a_replacement_that_returns_does_not_count_as_ready(start_s):
    cluster, idle = await with_a_busy_node(2)
    cluster.serve("gateway", idle, start_s=start_s, tolerations=EVERYTHING)

    cluster.start()
    await cluster.run(900)

    assert len(cluster.nodes) < 3
    assert (cluster.outages, cluster.unevicted) == (Counter(), [])


async def test_a_single_add_on_that_returns_does_not_keep_its_node():
    cluster, idle = await with_a_busy_node(1)
    cluster.serve("agent", idle, tolerations=EVERYTHING)

    cluster.start()
    await cluster.run(300)

    assert (len(cluster.nodes), cluster.cluster.evicted) == (1, ["agent-3"])


@pytest.mark.parametrize("returns", [True, False])
async def test_a_node_stays_if_all_replicas_would_end_with_it(returns):
    cluster, idle = await with_a_busy_node(1)
    cluster.serve("gateway", idle * 2, start_s=0, tolerations=EVERYTHING)
    cluster.returns = returns

    cluster.start()
    await cluster.run(150)

    assert (len(cluster.nodes), cluster.tainted, cluster.outages) == (1 + returns, set(), Counter())
    assert len(cluster.cluster.evicted) == 2 - returns
    assert len(cluster.events("ScaleDownFailed")) == returns
