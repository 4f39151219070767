"""A victim that exits with 0 gets a warning if its job takes that for the end of its work."""

from asyncio import sleep

import pytest

from springtide.edge.cluster import ForbiddenError, NotFoundError
from springtide.wire.k8s.controllers.kind import COMPLETION_INDEX
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.gang_service import RESOURCES, LiveGangs

pytestmark = pytest.mark.virtual_time
INDEXED = {"completionMode": "Indexed"}
ENDED = {"conditions": [{"type": "Succeeded", "status": "True"}]}
VERSIONS = {"Job": "batch/v1", "PyTorchJob": "kubeflow.org/v1", "StatefulSet": "apps/v1"}
RELEASING = 64


class Victims(LiveGangs):
    """A gang with the indexes 3 and 4, and a pod that needs one of its nodes."""

    def __init__(self, spec, status, kind="Job"):
        objects = GangCluster("a", "b", resource="nvidia.com/gpu")
        objects.add_job("low", 2)
        objects.cycle()
        owner = {"kind": kind, "name": "low", "uid": "low", "controller": True}
        for index, pod in enumerate(objects.pods.values(), 3):
            pod["metadata"]["ownerReferences"] = [owner]
            pod["metadata"]["annotations"][COMPLETION_INDEX] = str(index)
        objects.add_job("high", spec={"priority": 1})
        super().__init__(objects)
        self.store.is_graceful = True
        self.error = None
        self.owner = {
            "apiVersion": VERSIONS[kind],
            "kind": kind,
            "metadata": {"name": "low", "namespace": "default", "uid": "low"},
            "spec": spec,
            "status": status,
        }

    async def read(self, kind, name, *, namespace=""):
        if kind.resource.kind != self.owner["kind"]:
            return await super().read(kind, name, namespace=namespace)
        if self.error:
            raise self.error
        return self.owner

    async def plan_for_volcano(self):
        body = {"evictor": self._task("high-0"), "evictees": [self._task("low-0")]}
        await self.post("preemptable", body)
        await sleep(2)

    async def evict_as_volcano(self):
        await self.plan_for_volcano()
        self.store.evict("default", "low-0", {})
        await self.post("deallocateFunc", {"task": self._task("low-0") | {"Status": RELEASING}})
        await sleep(2)

    async def end_pods(self, phase="Succeeded"):
        """Remove each pod right after its final phase, so that no cycle sees that phase."""
        for name in ("low-0", "low-1"):
            self.store.merge(RESOURCES["Pod"], "default", name, {"status": {"phase": phase}})
            self.remove(name)
        await sleep(10)

    def warnings(self):
        events = self.store.list_objects(("", "events"))
        return [event for event in events if event["reason"] == "VictimSucceeded"]

    def _task(self, name):
        return {"UID": self.get(name)["metadata"]["uid"], "Status": 1}


@pytest.mark.parametrize("behind_volcano", [False, True])
async def test_a_job_that_counts_its_victims_as_complete_gets_one_warning(behind_volcano):
    live = Victims(INDEXED, {"completedIndexes": "0,2-4"})

    async with live.running(behind_volcano=behind_volcano):
        if behind_volcano:
            await live.evict_as_volcano()
        await live.end_pods()
        await sleep(40)

    (event,) = live.warnings()
    assert (event["type"], event["count"]) == ("Warning", 1)
    assert event["involvedObject"].items() >= {"kind": "Job", "uid": "low"}.items()
    assert "2 evicted pods" in event["message"]
    assert "exit with a code other than 0" in event["message"]


@pytest.mark.parametrize(
    ("kind", "spec", "status", "is_lost"),
    [
        ("Job", INDEXED, {"completedIndexes": "4"}, True),
        ("Job", INDEXED, {"failed": 2}, False),
        ("Job", INDEXED, {"completedIndexes": "0-2,34", "succeeded": 4}, False),
        ("Job", {}, {"succeeded": 2}, True),
        ("Job", {}, {"succeeded": 2, "failed": 2}, False),
        ("Job", {"podReplacementPolicy": "Failed"}, {"succeeded": 2, "failed": 2}, True),
        ("PyTorchJob", {}, ENDED, True),
        ("PyTorchJob", {}, {}, False),
        ("StatefulSet", {}, ENDED, False),
    ],
)
async def test_only_a_success_that_the_owner_counts_is_reported(kind, spec, status, is_lost):
    live = Victims(spec, status, kind)

    async with live.running():
        await live.end_pods()

    assert len(live.warnings()) == is_lost


async def test_a_slow_job_controller_is_awaited():
    live = Victims(INDEXED, {})

    async with live.running():
        await live.end_pods()
        live.owner["status"] = {"completedIndexes": "3,4"}
        await sleep(30)

    assert live.warnings()


async def test_a_victim_that_fails_gets_no_warning():
    live = Victims(INDEXED, {"completedIndexes": "3,4"})

    async with live.running():
        await live.end_pods("Failed")

    assert not live.warnings()


async def test_a_pod_that_succeeds_before_its_planned_eviction_gets_no_warning():
    live = Victims(INDEXED, {"completedIndexes": "3,4"})

    async with live.running(behind_volcano=True):
        await live.plan_for_volcano()
        await live.end_pods()

    assert not live.warnings()


@pytest.mark.parametrize("error", [NotFoundError("gone"), ForbiddenError("denied")])
async def test_an_owner_that_cannot_be_read_is_only_logged(error):
    live = Victims(INDEXED, {"completedIndexes": "3,4"})
    live.error = error

    async with live.running():
        await live.end_pods()

    assert not live.warnings()
    assert [event for event, _ in live.logged].count("victims_succeeded") == 1
