"""The servers watch Deployments, to evict only for the pods that an update needs."""

from asyncio import Event, sleep

import pytest

from springtide.edge.cluster import ForbiddenError, Interrupted
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.gang_config import GangConfig
from tests.support.harness.serving_cluster import ServingCluster, name_of, node_of

pytestmark = pytest.mark.virtual_time
NEXT = {"metadata": {"annotations": {"release": "2"}}}
OLD_POD_FIRST = {"rollingUpdate": {"maxUnavailable": 1}}


def full_cluster(**spec):
    """Two replicas have a node each, and a gang runs on the other two."""
    cluster = ServingCluster("abcd")
    cluster.deploy("chat", "ab", gpus=8, **spec)
    cluster.train()
    return cluster


def volcano_task(pod):
    return {"UID": pod["metadata"]["uid"], "Job": "", "Status": 1, "NodeName": node_of(pod) or ""}


def messages(cluster, reason):
    return [fields["message"] for _, fields in cluster.logged if fields.get("reason") == reason]


async def test_the_event_of_a_needed_eviction_names_max_surge():
    cluster = full_cluster()
    async with cluster.scheduling(moves_replicas=False):
        cluster.change("chat", template=NEXT)
        await sleep(10)

    (message,) = messages(cluster, "Preempt")
    assert "extra pod of maxSurge" in message
    assert "Set maxUnavailable: 1" in message


async def test_a_surge_pod_says_why_it_evicts_nothing():
    cluster = full_cluster(strategy=OLD_POD_FIRST)
    async with cluster.scheduling(moves_replicas=False):
        cluster.change("chat", template=NEXT)
        await sleep(10)

    pending = [pod for pod in cluster.pods("chat") if not node_of(pod)]
    (condition,) = pending[0]["status"]["conditions"]
    assert (cluster.evicted, condition["reason"]) == ([], "Unschedulable")
    assert "a surge pod that the update does not need" in condition["message"]


async def test_without_the_right_to_watch_an_update_waits_and_then_evicts():
    cluster = full_cluster()
    follow = cluster.follow

    async def deny_deployments(kind, deliver, **options):
        if kind.resource.kind == "Deployment":
            await deliver(Interrupted(fault=ForbiddenError("forbidden"), failures=1))
            await Event().wait()
        await follow(kind, deliver, **options)

    cluster.follow = deny_deployments
    async with cluster.scheduling(moves_replicas=False, config=GangConfig(reservation_s=30)):
        cluster.change("chat", template=NEXT)
        await sleep(28)
        assert cluster.evicted == []
        await sleep(10)

    (problem,) = cluster.status()["problems"]
    assert "Grant list and watch on deployments" in problem
    assert sorted(cluster.evicted) == ["train-0", "train-1"]


@pytest.mark.parametrize(("strategy", "evicts"), [({}, True), (OLD_POD_FIRST, False)])
async def test_volcano_gets_victims_only_for_a_pod_that_the_update_needs(strategy, evicts):
    cluster = full_cluster(strategy=strategy)
    async with cluster.scheduling(moves_replicas=False):
        pass
    cluster.change("chat", template=NEXT)
    cluster.reconcile()
    pods = {name_of(pod): volcano_task(pod) for pod in cluster.pods()}
    request = {"evictor": pods["chat-r2-00002"], "evictees": [pods["train-0"], pods["train-1"]]}
    config = GangConfig(pod_group_s=0)
    async with cluster.running(behind_volcano=True, name=GANG_SCHEDULER, config=config):
        await cluster.post("preemptable", request)
        await sleep(6)
        answer = await cluster.post("preemptable", request)

    assert answer["victims"] == (request["evictees"] if evicts else [])
