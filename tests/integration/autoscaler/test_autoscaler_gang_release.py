"""The nodes of a gang's failed scale-up are removed at once, long before scale-down would."""

import json
from math import inf

import pytest

from springtide.engine.autoscaler.registry import RegistryOptions
from springtide.wire.k8s.gang_links import GANG_ANNOTATION, GANG_SIZE_ANNOTATION
from tests.support.builders.gpu_clusters import GPU
from tests.support.fakes.cloud import Pool
from tests.support.harness.autoscaler import NODE_KIND, AutoscaledCluster

pytestmark = pytest.mark.virtual_time

CONFIG_MAPS = ("", "configmaps")
STATUS = "kube-system", "cluster-autoscaler-status"
SIZE = 4
QUICK = {"boot_s": 15, "driver_s": 15}
REGISTRY = RegistryOptions(provision_s=100, startup_s=100)


class GangCluster(AutoscaledCluster):
    """Its scheduler binds the gang only when there is a card for each member."""

    def deploy_gang(self):
        self.deploy("gang", SIZE, 20_000, {GANG_ANNOTATION: "g", GANG_SIZE_ANNOTATION: str(SIZE)})

    @property
    def pending(self):
        nodes = self.store.list_objects(NODE_KIND)
        is_complete = sum(GPU in node["status"]["allocatable"] for node in nodes) >= SIZE
        pods = super().pending
        return [pod for pod in pods if is_complete or pod["metadata"]["labels"]["app"] != "gang"]


def started(registry=REGISTRY, **pools):
    cluster = GangCluster(**pools)
    cluster.deploy_gang()
    cluster.start(registry=registry, scan_s=10)
    return cluster


@pytest.mark.exhaustive
@pytest.mark.parametrize("stock_out", ["instance", "silent"])
async def test_the_nodes_of_a_partial_scale_up_are_released(stock_out):
    cluster = started(a=Pool(available=3, stock_out=stock_out, **QUICK))

    await cluster.run(150)

    assert cluster.cloud.calls[0] == ("a", SIZE)
    assert cluster.targets == {"a": 0}
    (message,) = cluster.events("ScaleUpReleased")
    assert "default/g" in message
    assert "gangScaleUps" not in cluster.store.objects[CONFIG_MAPS][STATUS]["data"]


@pytest.mark.exhaustive
async def test_nodes_whose_devices_never_register_are_released():
    registry = RegistryOptions(provision_s=100, startup_s=100, unready_count_ok=SIZE)
    cluster = started(registry, a=Pool(boot_s=15, driver_s=inf))

    await cluster.run(250)

    assert (cluster.cloud.calls[0], cluster.targets) == (("a", SIZE), {"a": 0})


@pytest.mark.exhaustive
async def test_nodes_stay_if_another_group_completes_the_gang():
    cluster = started(a=Pool(available=3, **QUICK), b=Pool(boot_s=60, driver_s=15))

    await cluster.run(150)

    assert cluster.cloud.calls == [("a", SIZE), ("a", -1), ("b", 1)]
    assert not cluster.pending


@pytest.mark.exhaustive
async def test_nodes_that_run_other_pods_or_were_there_before_are_not_released():
    cluster = GangCluster(a=Pool(target=1, available=3, stock_out="silent", **QUICK))
    await cluster.run(60)
    cluster.deploy_gang()
    cluster.start(registry=REGISTRY, scan_s=10)
    await cluster.run(60)
    cluster.store.merge(NODE_KIND, "", "a-1", {"spec": {"unschedulable": True}})
    cluster.deploy("web", 1, 1000)
    await cluster.run(5)
    cluster.store.merge(NODE_KIND, "", "a-1", {"spec": {"unschedulable": None}})

    await cluster.run(150)

    assert list(cluster.cloud.pools["a"].machines) == ["a-1", "a-2"]
    assert not cluster.cluster.evicted


async def test_a_new_leader_releases_the_nodes_that_its_predecessor_requested():
    cluster = started(a=Pool(available=3, stock_out="silent", **QUICK))
    await cluster.run(50)
    cluster.process.cancel()
    cluster.start(registry=REGISTRY, scan_s=10)

    await cluster.run(150)

    assert cluster.targets == {"a": 0}


@pytest.mark.parametrize("stored", ["{", json.dumps({"version": 2, "scaleUps": {}})])
async def test_unreadable_scale_ups_are_reported_and_replaced(stored):
    cluster = GangCluster(a=Pool(**QUICK))
    data = {"status": "{}", "gangScaleUps": stored}
    cluster.store.create(CONFIG_MAPS, STATUS[0], {"metadata": {"name": STATUS[1]}, "data": data})
    cluster.deploy_gang()
    cluster.start()

    await cluster.run(70)

    assert any("gangScaleUps" in entry.get("message", "") for entry in cluster.logs)
    assert cluster.targets == {"a": SIZE}
