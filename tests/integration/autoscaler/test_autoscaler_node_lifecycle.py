"""What add-ons, device plugins and the cloud do to a node must not mislead the controller."""

import asyncio

import pytest

from tests.support.builders.gpu_clusters import GPU, hami_node, plain_node, stored
from tests.support.fakes.cloud import Pool
from tests.support.harness.autoscaler import (
    NODE_KIND,
    POD_KIND,
    UNSCHEDULABLE,
    AutoscaledCluster,
)


def tainted(key):
    return {"spec": {"taints": [{"key": key, "effect": "NoSchedule"}]}}


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "change",
    [
        pytest.param(tainted("aws-node-termination-handler/spot-itn"), id="spot"),
        pytest.param(tainted("karpenter.sh/disrupted"), id="karpenter"),
        pytest.param(hami_node("a-1", 1, is_down=True), id="plugin-stopped"),
        pytest.param({"status": {"allocatable": {GPU: "0"}}}, id="unhealthy"),
    ],
)
@pytest.mark.virtual_time
async def test_a_group_scales_from_zero_whatever_happened_to_its_last_node(change):
    cluster = AutoscaledCluster(a=Pool(target=1, boot_s=0, driver_s=0))
    cluster.documents = []
    cluster.start()
    await cluster.run(40)
    cluster.store.merge(NODE_KIND, "", "a-1", change)
    await cluster.run(700)

    cluster.deploy("web", 1)
    await cluster.run(10)

    assert cluster.cloud.calls == [("a", -1), ("a", 1)]


@pytest.mark.virtual_time
async def test_an_old_node_that_never_got_its_driver_is_no_template():
    def without_driver(name, _cards):
        return plain_node(name, {"vpc.amazonaws.com/pod-eni": 9})

    cluster = AutoscaledCluster(a=Pool(target=1, registered_node=without_driver))
    cluster.documents[0]["groups"][0]["template"]["capacity"][GPU] = "1"
    del cluster.documents[1]
    await cluster.run(1000)
    pod = stored("web", {GPU: 1}) | {"status": {"conditions": [UNSCHEDULABLE]}}
    cluster.store.create(POD_KIND, "default", pod)
    cluster.start()

    await asyncio.sleep(10)

    assert cluster.cloud.calls == [("a", 1)]


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("add_on", "codes"), [("node.cilium.io", []), ("example.com", ["unexpectedTaint"])]
)
@pytest.mark.virtual_time
async def test_the_startup_taint_of_an_add_on_causes_no_second_scale_up(add_on, codes):
    def starting(name, cards):
        return hami_node(name, cards) | tainted(f"{add_on}/agent-not-ready")

    cluster = AutoscaledCluster(a=Pool(target=1, boot_s=0, driver_s=0))
    await cluster.run(5)
    cluster.cloud.pools["a"].registered_node = starting
    cluster.deploy("web", 2, 20000)
    cluster.start()

    await cluster.run(400)

    assert cluster.cloud.calls == [("a", 1)]
    assert [backoff.error_code for backoff in cluster.status.backoffs.values()] == codes


@pytest.mark.virtual_time
async def test_a_node_with_an_unhealthy_card_is_better_than_no_profile():
    cluster = AutoscaledCluster(a=Pool(target=1, cards=2, boot_s=0, driver_s=0))
    del cluster.documents[1]
    await cluster.run(5)
    cluster.store.merge(NODE_KIND, "", "a-1", {"status": {"allocatable": {GPU: "10"}}})
    cluster.deploy("web", 3, 20000)
    cluster.start()

    await cluster.run(10)

    assert cluster.cloud.calls == [("a", 1)]


@pytest.mark.exhaustive
@pytest.mark.parametrize(("tainted_s", "calls"), [(0, [("a", -1)]), (400, [("a", -1), ("a", 1)])])
@pytest.mark.virtual_time
async def test_an_empty_group_keeps_only_the_taints_that_its_node_started_with(tainted_s, calls):
    cluster = AutoscaledCluster(a=Pool(target=1, boot_s=0, driver_s=0))
    await cluster.run(1000)
    cluster.start()
    await cluster.run(tainted_s)
    cluster.store.merge(NODE_KIND, "", "a-1", tainted("example.com/maintenance"))
    await cluster.run(700)

    cluster.deploy("web", 1)
    await cluster.run(10)

    assert cluster.cloud.calls == calls


@pytest.mark.exhaustive
@pytest.mark.parametrize("fault", ["never joins", "no driver", "unready"])
@pytest.mark.virtual_time
async def test_a_broken_instance_does_not_take_the_place_of_the_last_working_node(fault):
    pool = Pool(target=1, min_size=1, boot_s=0, driver_s=0)
    cluster = AutoscaledCluster(a=pool)
    await cluster.run(5)
    pool.target = 2
    pool.boot_s = 9999 if fault == "never joins" else 0
    pool.driver_s = 9999 if fault == "no driver" else 0
    cluster.start()
    await cluster.run(40)
    if fault == "unready":
        unready = {"status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}}
        cluster.store.merge(NODE_KIND, "", "a-2", unready)

    await cluster.run(2400)

    assert list(pool.machines) == ["a-1"]


@pytest.mark.virtual_time
async def test_a_node_that_a_predecessor_left_cordoned_is_named():
    cluster = AutoscaledCluster(a=Pool(target=1, min_size=1, boot_s=0, driver_s=0))
    await cluster.run(5)
    cluster.store.merge(NODE_KIND, "", "a-1", tainted("ToBeDeletedByClusterAutoscaler"))
    cluster.store.merge(NODE_KIND, "", "a-1", {"spec": {"unschedulable": True}})
    cluster.start()

    await cluster.run(40)

    (message,) = cluster.events("NodeLeftCordoned")
    assert message.endswith("kubectl uncordon a-1")
    assert not cluster.tainted
