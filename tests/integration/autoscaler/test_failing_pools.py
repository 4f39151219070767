"""A pool whose new nodes get no cards is tried one node at a time. Two pods fill a node."""

import asyncio

import pytest

from springtide.base.annotations import PROTECTED_WITH
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.node_labels import AKS_POOL, INSTANCE_TYPE
from springtide.wire.autoscaler_status import (
    AutoscalerStatus,
    decode_pool_failures,
    describe_activity,
)
from springtide.wire.errors import DocumentError
from springtide.wire.k8s.gang_links import GANG_ANNOTATION, GANG_SIZE_ANNOTATION
from tests.integration.autoscaler.test_autoscaler_companion import (
    EXPORTS,
    MIB,
    aks_pool,
    karpenter_pool,
    objects,
    outcome,
    restart,
    serve,
)
from tests.support.builders.pools import GPU
from tests.support.fakes.cloud import timestamp
from tests.support.harness.autoscaler import NODE_KIND
from tests.support.harness.companion import CLAIMS, CompanionCluster
from tests.support.harness.reports import Reports

pytestmark = pytest.mark.virtual_time

TYPES = [f"{family}.{size}xlarge" for family in ("g5", "g6") for size in ("", 2, 4, 8, 16)]
FAILING = {("NodePool", "gpu", "Failed")}
FAILED_S = 1050
"""By now, the first nodes have had their time."""


class BrokenCluster(CompanionCluster):
    """No card registers, and the other autoscaler removes such a node once it is unprotected."""

    def __init__(self, peer, types=TYPES[:2]):
        if peer == "karpenter":
            super().__init__(node_pool=karpenter_pool(types=types))
        else:
            super().__init__(aks_pool(max_size=50))
            self.documents = [EXPORTS["aks"] | {"maxCount": 50}]
        self.is_broken = lambda _labels: True

    def tick(self):
        super().tick()
        for node in self.store.list_objects(NODE_KIND):
            metadata = node["metadata"]
            is_bad = "gpu" in metadata["labels"] and GPU not in node["status"]["capacity"]
            is_old = metadata["creationTimestamp"] < timestamp(self.wall_clock.unix_s() - 600)
            if is_bad and is_old and PROTECTED_WITH not in metadata.get("annotations", {}):
                for kind in (NODE_KIND, CLAIMS):
                    if ("", metadata["name"]) in self.store.objects[kind]:
                        self.store.delete(kind, "", metadata["name"], {})


@pytest.mark.exhaustive
@pytest.mark.parametrize("peer", ["karpenter", "cluster-autoscaler"])
async def test_broken_plugin_costs_at_most_twelve_more_nodes_in_eight_hours(peer):
    cluster = BrokenCluster(peer, TYPES)
    cluster.start(scan_s=10)
    await serve(cluster, 20, seconds=600)
    assert len(cluster.bought) == 10

    await cluster.run(8 * 3600 - 600)

    assert 8 <= len(cluster.bought[10:]) <= 12
    assert len({labels[INSTANCE_TYPE] for labels in cluster.bought}) <= 4
    assert cluster.problems == FAILING


@pytest.mark.parametrize("peer", ["karpenter", "cluster-autoscaler"])
async def test_failing_pool_is_reported_and_gets_one_node_across_restarts(peer, tmp_path, capsys):
    cluster = BrokenCluster(peer)
    cluster.start()
    await serve(cluster, 6, seconds=FAILED_S)
    assert (len(cluster.bought), cluster.problems) == (3, FAILING)
    assert len(cluster.events("NodePoolFailing")) == 1
    assert "one node at a time" in next(describe_activity(cluster.status))
    assert "new nodes of gpu get no devices" in cluster.events("NotTriggerScaleUp")[-1]
    seen = [{"apiVersion": "v1", "kind": "ConfigMap", **obj} for obj in objects(cluster)]
    code, text = Reports(tmp_path, capsys).text(
        "why", [*seen, *cluster.documents], "--allow-scale-up"
    )
    assert (code, "get no devices" in " ".join(text.split())) == (1, True), text

    bought = []
    for seconds in (150, 200, 1000):
        await restart(cluster)
        await cluster.run(seconds)
        bought.append(len(cluster.bought))

    assert bought == [3, 4, 4]
    assert decode_pool_failures(cluster.status, "")["gpu"].seconds == 600


async def test_gang_gets_a_trial_node_and_then_the_rest():
    cluster = BrokenCluster("cluster-autoscaler")
    cluster.deploy("gang", 6, MIB, {GANG_ANNOTATION: "g", GANG_SIZE_ANNOTATION: "6"})
    cluster.start()
    await cluster.run(FAILED_S)

    cluster.is_broken = lambda _labels: False
    await cluster.run(340)
    assert outcome(cluster) == (4, 6, 1)
    await cluster.run(300)

    assert (outcome(cluster), cluster.problems) == ((6, 0, 0), set())
    assert cluster.events("NodePoolRecovered")


async def test_trial_takes_an_instance_type_that_has_not_failed():
    cluster = BrokenCluster("karpenter")
    cluster.is_broken = lambda labels: labels[INSTANCE_TYPE] == cluster.bought[0][INSTANCE_TYPE]
    cluster.start(expanders=("price",))
    await serve(cluster, 6, seconds=FAILED_S + 600)

    assert outcome(cluster) == (6, 0, 0)


async def test_pods_of_a_failing_pool_go_to_another_and_the_failure_expires():
    cluster = BrokenCluster("cluster-autoscaler")
    cluster.groups.append(aks_pool("other"))
    cluster.documents.append(EXPORTS["aks"] | {"name": "other"})
    cluster.write_status()
    cluster.is_broken = lambda labels: labels[AKS_POOL] == cluster.bought[0][AKS_POOL]
    cluster.start()
    await serve(cluster, 4, seconds=FAILED_S + 50)
    assert (outcome(cluster), len(cluster.problems)) == ((4, 0, 0), 1)

    cluster.process.cancel()
    await asyncio.sleep(4 * 3600)
    cluster.start()
    await cluster.run(10)

    assert not cluster.problems


async def test_one_bad_node_among_good_ones_does_not_pause_the_pool():
    cluster = BrokenCluster("karpenter")
    cluster.is_broken = lambda labels: labels[HOSTNAME_LABEL] == "gpu-100"
    cluster.start()
    await serve(cluster, 6, seconds=FAILED_S + 50)

    assert (outcome(cluster), cluster.events("NodePoolFailing")) == ((4, 0, 0), [])


@pytest.mark.parametrize(("is_silent", "seconds"), [(False, 60), (True, FAILED_S)])
async def test_stock_out_does_not_pause_the_pool(is_silent, seconds):
    cluster = BrokenCluster("cluster-autoscaler")
    cluster.groups[0].quota = 0
    if is_silent:
        cluster.groups.clear()
    cluster.start()
    await serve(cluster, 4, seconds=seconds)

    assert (list(cluster.status.backoffs), cluster.problems) == (["gpu"], set())


@pytest.mark.parametrize("stored", [{"version": 2}, {"version": 1, "pools": {"gpu": {}}}])
async def test_unreadable_stored_failures_are_named(stored):
    with pytest.raises(DocumentError, match="poolFailures"):
        decode_pool_failures(AutoscalerStatus(pool_failures=stored), "status")
