"""The autoscaler buys a node for a pod with a claim only if the pod can then get its devices."""

import asyncio

import pytest

from tests.support.builders import dra_manifests as dra
from tests.support.builders.gpu_clusters import GPU, plain_node, stored
from tests.support.builders.manifests import api_object
from tests.support.harness.autoscaler import NODE_KIND, POD_KIND, UNSCHEDULABLE
from tests.support.harness.aws_cluster import aws_cluster

pytestmark = pytest.mark.virtual_time

BY_CLASS = f"{dra.DRIVER}.deviceclass.resource.k8s.io/devices"
TEMPLATE = {"labels": {"pool": "gpu"}, "capacity": {"cpu": 8, "memory": "32Gi", GPU: 2}}


async def run(cluster, pod, *objects, **template):
    """Run the autoscaler on one empty group with this template, and one pending pod."""
    cluster.entries["gpu"]["template"] = TEMPLATE | template
    del cluster.documents[1:]
    for obj in objects:
        cluster.add_watched(obj)
    pod = pod | {"status": {"phase": "Pending", "conditions": [UNSCHEDULABLE]}}
    cluster.store.create(POD_KIND, "default", pod)
    cluster.start()
    await asyncio.sleep(5)


@pytest.mark.parametrize(("hard", "launched"), [("2", ["gpu"]), ("1", [])])
@pytest.mark.parametrize(
    "pod", [dra.claiming_pod("p", "two"), stored("p", {GPU: 2})], ids=["claim", "backed"]
)
async def test_pod_gets_a_node_only_if_the_quota_admits_its_claim(pod, hard, launched):
    quota = api_object("ResourceQuota", "q", namespace="default")
    quota["spec"] = {"hard": {BY_CLASS: hard}}
    objects = dra.device_class(extendedResourceName=GPU), dra.claim_template("two", 2), quota
    with aws_cluster(gpu={}) as cluster:
        await run(cluster, pod, *objects, draDriver=dra.DRIVER)

        assert cluster.account.launched == launched


def channel_objects():
    """Return a pod that claims an IMEX channel, with its template and the classes."""
    template = dra.claim_template("channel", deviceClassName=dra.CHANNEL_CLASS)
    return dra.claiming_pod("p", "channel"), template, dra.channel_class(), dra.device_class()


@pytest.mark.parametrize("template", [{"draDriver": dra.DRIVER}, {}], ids=["dra", "plugin"])
async def test_group_with_unknown_devices_gets_no_node_and_says_what_to_supply(template):
    with aws_cluster(gpu={}) as cluster:
        await run(cluster, *channel_objects(), **template)

        (message,) = cluster.events("NotTriggerScaleUp")
        assert cluster.account.launched == []
        assert "template.resourceSlices" in message
        assert "start one node" in message.lower()


async def test_group_gets_a_node_once_its_devices_are_supplied():
    spec = dra.channel_slice("any")["spec"]
    slices = [{"driver": spec["driver"], "devices": spec["devices"]}]
    with aws_cluster(gpu={}) as cluster:
        await run(cluster, *channel_objects(), resourceSlices=slices)

        assert cluster.account.launched == ["gpu"]


async def test_group_whose_known_cards_are_too_few_asks_for_nothing():
    objects = dra.device_class(), dra.claim_template("four", 4)
    with aws_cluster(gpu={}) as cluster:
        await run(cluster, dra.claiming_pod("p", "four"), *objects, draDriver=dra.DRIVER)

        (message,) = cluster.events("NotTriggerScaleUp")
        assert "template." not in message


@pytest.mark.parametrize("place", ["nowhere", "class", "template", "description"])
async def test_no_node_is_bought_for_a_pod_whose_devices_depend_on_an_unknown_field(place):
    device_class, template, device = dra.device_class(), dra.claim_template("one"), dra.gpu("", 0)
    levels = {"class": device_class["spec"], "template": template["spec"], "description": device}
    levels.get(place, {})["novel"] = True
    slices = [{"driver": dra.DRIVER, "devices": [device]}]
    with aws_cluster(gpu={}) as cluster:
        pod = dra.claiming_pod("p", "one")
        await run(cluster, pod, device_class, template, resourceSlices=slices)

        messages = cluster.events("NotTriggerScaleUp")
        assert cluster.account.launched == (["gpu"] if place == "nowhere" else [])
        assert any("novel" in message for message in messages) == (place != "nowhere")


@pytest.mark.exhaustive
@pytest.mark.parametrize(("is_awaited", "size"), [(True, 1), (False, 0)])
async def test_node_whose_device_is_passed_over_is_neither_replaced_nor_joined(is_awaited, size):
    with aws_cluster(gpu={"desired": 1}) as cluster:
        cluster.cloud.new_node = plain_node
        cluster.cloud.boot_s = 0
        cluster.cloud.tick()
        (node,) = cluster.store.list_objects(NODE_KIND)
        device = dra.gpu("a", 0) | {"novel": True}
        objects = dra.resource_slice(node["metadata"]["name"], [device]), dra.claim_template("one")
        pod = dra.claiming_pod("p", "one", nodeSelector={"pool": "gpu" if is_awaited else "other"})
        await run(cluster, pod, dra.device_class(), *objects, draDriver=dra.DRIVER)
        launched = list(cluster.account.launched)

        for _ in range(180):
            cluster.cloud.tick()
            await asyncio.sleep(10)

        assert (cluster.targets, cluster.account.launched) == ({"gpu": size}, launched)


@pytest.mark.parametrize(("fields", "launched"), [({"novel": True}, []), ({}, ["gpu"])])
async def test_no_node_is_bought_for_a_pod_with_an_unknown_field(fields, launched):
    pod = stored("p", {GPU: 2})
    pod["spec"] |= fields
    with aws_cluster(gpu={}) as cluster:
        await run(cluster, pod)

        assert cluster.account.launched == launched
        assert any("spec.novel" in text for text in cluster.events("NotTriggerScaleUp")) == bool(
            fields
        )
