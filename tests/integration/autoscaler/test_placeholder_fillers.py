"""A placeholder buys one node while others of its group wait for their cards. Two pods fill a node."""

import pytest

from springtide.edge.cluster import ForbiddenError
from tests.integration.autoscaler.test_autoscaler_companion import (
    aks_pool,
    outcome,
    restart,
    serve,
    warm,
)
from tests.support.harness.autoscaler import NODE_KIND, POD_KIND
from tests.support.harness.companion import SYSTEM, CompanionCluster

pytestmark = pytest.mark.virtual_time


async def with_two_starting_nodes(**fields):
    cluster = warm(CompanionCluster(aks_pool(**fields)))
    cluster.driver_s = 300
    cluster.start()
    await serve(cluster, 6, seconds=120)
    assert outcome(cluster) == (2, 4, 0)
    return cluster


def named(cluster, role):
    return [pod for pod in cluster.placeholders if role in pod["metadata"]["name"]]


@pytest.mark.parametrize("awaits_gpus", [True, False])
@pytest.mark.parametrize("then", ["runs", "restarts", "is down"])
async def test_new_placeholder_buys_exactly_one_node_at_once(awaits_gpus, then):
    cluster = await with_two_starting_nodes(awaits_gpus=awaits_gpus)

    await serve(cluster, 8, seconds=5)
    assert len(named(cluster, "filler")) == 2
    if then == "restarts":
        await restart(cluster)
    elif then == "is down":
        cluster.process.cancel()
    await cluster.run(10)
    assert len(cluster.bought) == 3

    await cluster.run(400)
    await restart(cluster)
    await cluster.run(10)
    assert outcome(cluster) == (3, 0, 0)


@pytest.mark.parametrize("loss", ["node", "anchor", "failed anchor"])
async def test_filler_does_not_outlast_its_anchor(loss):
    cluster = await with_two_starting_nodes()
    cluster.groups.clear()  # Cluster Autoscaler is down.
    await serve(cluster, 8, seconds=5)
    anchor = named(cluster, "anchor")[0]

    if loss == "node":
        cluster.store.delete(NODE_KIND, "", anchor["spec"]["nodeName"], {})
    elif loss == "anchor":
        cluster.store.delete(POD_KIND, SYSTEM, anchor["metadata"]["name"], {})
    else:
        failed = {"status": {"phase": "Failed"}}
        cluster.store.merge(POD_KIND, SYSTEM, anchor["metadata"]["name"], failed)
    await cluster.run(35)

    owners = [pod["metadata"]["ownerReferences"][0]["uid"] for pod in named(cluster, "filler")]
    assert anchor["metadata"]["uid"] not in owners
    assert len(owners) == (2 if loss == "anchor" else 1)


async def test_forbidden_anchor_only_delays_the_node():
    cluster = await with_two_starting_nodes()
    create = cluster.cluster.create

    async def admit(resource, body, **scope):
        if "nodeName" in body["spec"]:
            raise ForbiddenError("pods must be scheduled")
        return await create(resource, body, **scope)

    cluster.cluster.create = admit
    await serve(cluster, 8, seconds=60)
    assert (outcome(cluster), cluster.problems) == ((2, 6, 1), set())

    await cluster.run(600)
    assert outcome(cluster) == (3, 0, 0)


async def test_placeholder_whose_scale_up_has_served_another_still_gets_a_node():
    cluster = await with_two_starting_nodes()
    group = cluster.groups.pop()
    await serve(cluster, 8, seconds=5)
    cluster.record(named(cluster, "placeholder")[0], "TriggeredScaleUp")
    await cluster.run(35)

    cluster.groups.append(group)
    await cluster.run(10)

    assert len(cluster.bought) == 3
