"""Beside Volcano's controllers, which give pods their PodGroup late and need a Queue."""

import asyncio
import json
from asyncio import sleep
from contextlib import asynccontextmanager

import pytest

from springtide.edge.cluster import Interrupted, NotServedError
from springtide.model.gang_config import GangConfig
from tests.support.fakes.memory_cluster import EVENTS
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.gang_service import RESOURCES, LiveGangs

pytestmark = pytest.mark.virtual_time


class WithoutVolcano(LiveGangs):
    async def follow(self, kind, deliver, **options):
        if kind.resource.group != "scheduling.volcano.sh":
            await super().follow(kind, deliver, **options)
        await deliver(Interrupted(fault=NotServedError("no such kind"), failures=1))
        await asyncio.Event().wait()


def create_replicas(live, name, count):
    objects = GangCluster()
    owner = {"kind": "ReplicaSet", "name": name, "uid": name, "controller": True}
    for index in range(count):
        objects.add_pod(
            f"{name}-{index}", ownerReferences=[owner], labels={"pod-template-hash": "1"}
        )
    live.create(objects)


@asynccontextmanager
async def pod_group_controller(live, *, minimum=1, delay_s=1):
    """Create a PodGroup for each owner and annotate its pods one by one, as Volcano does."""

    async def reconcile(metadata):
        (owner,), objects = metadata["ownerReferences"], GangCluster()
        name = f"podgroup-{owner['uid']}"
        objects.add_job(name, 0, minMember=minimum)
        objects.groups[name]["metadata"]["ownerReferences"] = [owner]
        live.create(objects)
        patch = {"metadata": {"annotations": {"scheduling.k8s.io/group-name": name}}}
        live.store.merge(RESOURCES["Pod"], "default", metadata["name"], patch)

    async def run():
        while True:
            await sleep(0.01)
            for pod in live.store.list_objects(RESOURCES["Pod"]):
                if "scheduling.k8s.io/group-name" not in pod["metadata"]["annotations"]:
                    await sleep(delay_s)
                    await reconcile(pod["metadata"])

    task = asyncio.create_task(run())
    yield
    task.cancel()


@pytest.mark.exhaustive
@pytest.mark.parametrize("minimum", [3, 1], ids=["group-min-member", "NPU Deployment"])
@pytest.mark.parametrize(("nodes", "bound"), [("ab", 0), ("abc", 3)])
async def test_pods_are_not_bound_before_they_have_their_pod_group(minimum, nodes, bound):
    live = LiveGangs(GangCluster(*nodes))

    async with live.running(), pod_group_controller(live, minimum=minimum):
        create_replicas(live, "web", 3)
        await sleep(0.9)
        (condition,) = live.get("web-0")["status"]["conditions"]
        await sleep(10)

    assert condition["reason"] == "WaitingForPodGroup"
    assert sum(map(bool, live.placement().values())) == bound


async def test_a_new_leader_does_not_wait_again_for_the_pod_group_of_a_pod_that_has_waited():
    live = LiveGangs(GangCluster())
    async with live.running():
        create_replicas(live, "web", 1)
        await sleep(7)
    live.create(GangCluster("a"))

    async with live.running():
        assert live.placement() == {"web-0": "a"}


@pytest.mark.exhaustive
async def test_an_npu_deployment_is_one_gang_although_its_pods_appear_one_by_one():
    live = LiveGangs(GangCluster("a", "b"))

    async with live.running(), pod_group_controller(live, delay_s=0.01):
        for count in (1, 2, 3):
            await sleep(0.5, create_replicas(live, "web", count))
        await sleep(5)

    assert not any(live.placement().values())


async def test_a_generated_pod_group_without_a_minimum_does_not_dissolve_an_annotated_gang():
    objects = GangCluster("a")
    owner = {"kind": "StatefulSet", "name": "web", "uid": "web", "controller": True}
    annotations = {"springtide.io/gang": "web", "springtide.io/gang-min-size": "2"}
    for name in ("web-0", "web-1"):
        objects.add_pod(name, ownerReferences=[owner], annotations=annotations)
    live = LiveGangs(objects)

    async with live.running(), pod_group_controller(live):
        await sleep(5)

    assert not any(live.placement().values())


@pytest.mark.exhaustive
async def test_a_slow_controller_is_awaited_once_it_is_known_to_serve_the_scheduler():
    live = LiveGangs(GangCluster("a", "b", "c"))
    async with live.running(), pod_group_controller(live):
        create_replicas(live, "first", 1)
        await sleep(3)

    async with live.running(), pod_group_controller(live, delay_s=30):
        create_replicas(live, "web", 3)
        await sleep(150)

    assert live.placement() == {"first-0": "a", "web-0": None, "web-1": None, "web-2": None}


@pytest.mark.exhaustive
async def test_pods_start_in_the_end_if_the_controller_has_gone():
    live = LiveGangs(GangCluster("a", "b"))

    async with live.running():
        async with pod_group_controller(live):
            create_replicas(live, "first", 1)
            await sleep(3)
        create_replicas(live, "web", 1)
        await sleep(125)

    assert live.placement() == {"first-0": "a", "web-0": "b"}


async def test_with_the_crds_alone_only_the_first_pods_wait():
    live = LiveGangs(GangCluster("a", "b"))

    async with live.running():
        create_replicas(live, "first", 1)
        await sleep(12)
        create_replicas(live, "second", 1)
        await sleep(1)

    assert live.placement() == {"first-0": "a", "second-0": "b"}


@pytest.mark.parametrize(("kind", "timeout_s"), [(WithoutVolcano, 120), (LiveGangs, 0)])
async def test_no_pod_waits_without_the_crds_or_with_a_timeout_of_zero(kind, timeout_s):
    live = kind(GangCluster("a"))
    create_replicas(live, "web", 1)

    async with live.running(config=GangConfig(pod_group_s=timeout_s)):
        assert live.placement() == {"web-0": "a"}


@pytest.mark.exhaustive
async def test_the_sidecar_plans_the_replicas_of_a_deployment_as_one_gang():
    live = LiveGangs(GangCluster("a", "b"))

    async with live.running(behind_volcano=True), pod_group_controller(live, delay_s=10):
        create_replicas(live, "web", 3)
        await sleep(15)
        early = json.loads(live.get("volcano-status", "ConfigMap")["data"]["status"])
        events = live.store.list_objects(EVENTS)
        await sleep(20)
        task = {"UID": live.get("web-0")["metadata"]["uid"], "Status": 2, "NodeName": "a"}
        response = await live.post("allocateFunc", {"task": task})

    assert {job["reason"] for job in early["waiting"]} == {"WaitingForPodGroup"}
    assert "Volcano's controller" in events[0]["message"]
    assert events[0]["involvedObject"]["kind"] == "Pod"
    assert response["errorMessage"].startswith("2 of 3 pending pods fit")


@pytest.mark.parametrize(
    ("kind", "enqueues", "queues"),
    [
        (LiveGangs, True, {"root": False, "default": True}),
        (LiveGangs, False, {}),
        (WithoutVolcano, True, {}),
    ],
)
async def test_enqueue_creates_the_queues_that_volcanos_scheduler_would(kind, enqueues, queues):
    live = kind(GangCluster("a"))

    async with live.running(enqueues=enqueues):
        await sleep(3)

    created = live.store.list_objects(RESOURCES["Queue"])
    assert {queue["metadata"]["name"]: queue["spec"]["reclaimable"] for queue in created} == queues
