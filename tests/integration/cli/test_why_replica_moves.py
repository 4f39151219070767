"""`why` names the replicas whose move would start a gang, and the scheduler then moves just those."""

from asyncio import sleep

import pytest
import yaml

from springtide.base.annotations import SAFE_TO_EVICT
from tests.support.builders.scale_down import invoke, report_of
from tests.support.harness.serving_cluster import stranded

pytestmark = pytest.mark.virtual_time

MOVE = "Moving chat-r1-00000 to b would start it."
SETTING = "With gang.moveReplicas=true in the chart, or --move-replicas, springtide-gang makes such moves."


def advice(objects):
    (job,) = report_of("why", objects, "podgroup/train")["jobs"]
    return [item["text"] for item in job["advice"] if item["kind"].startswith("Move")]


async def waiting(cluster):
    async with cluster.scheduling(moves_replicas=False):
        await sleep(1)
    return [{"apiVersion": "v1", "kind": "ConfigMap"} | obj for obj in cluster.dump()]


async def test_why_names_the_replica_and_the_setting_and_then_the_move_that_is_under_way():
    cluster = stranded(pod={"volumes": [{"name": "models", "emptyDir": {}}]})
    objects = await waiting(cluster)

    assert advice(objects) == [f"{MOVE} {SETTING}"]
    (pod,) = report_of("why", objects, "default/train-0")["pods"]
    assert pod["answer"].endswith(f"{MOVE} {SETTING}")
    async with cluster.scheduling():
        await sleep(1)
    assert advice([obj for obj in cluster.dump() if "kind" in obj]) == [
        "springtide-gang is moving chat-r1-00000 to b for it; see `springtide gang status`."
    ]


async def test_an_anonymized_snapshot_keeps_a_move_and_none_of_its_names():
    cluster = stranded()
    async with cluster.scheduling():
        await sleep(1)

    text = invoke(
        "snapshot", [obj for obj in cluster.dump() if "kind" in obj], "--anonymize"
    ).stdout

    assert "chat" not in text
    assert "is moving" in invoke("why", yaml.safe_load(text)).stdout


async def test_why_does_not_advise_a_setting_that_is_on():
    data = {"volcano-scheduler.conf": "", "move-replicas": "true"}
    settings = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "springtide-gang"}}

    (text,) = advice([*await waiting(stranded()), settings | {"data": data}])

    assert text == f"{MOVE} `springtide gang status` shows the moves."


async def test_why_names_no_replica_that_must_stay():
    cluster = stranded(metadata={"annotations": {SAFE_TO_EVICT: "false"}})

    assert not advice(await waiting(cluster))
