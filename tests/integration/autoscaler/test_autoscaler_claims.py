"""The autoscaler buys a node for a pod with a claim only if the pod can then get its devices."""

import asyncio

import pytest

from tests.support.builders import dra_manifests as dra
from tests.support.builders.gpu_clusters import GPU, stored
from tests.support.builders.manifests import api_object
from tests.support.harness.autoscaler import POD_KIND, UNSCHEDULABLE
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
