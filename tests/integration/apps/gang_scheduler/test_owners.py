"""What the gang scheduler reads from the owners of PodGroups."""

from asyncio import sleep

import pytest

from springtide.edge.cluster import NotFoundError
from springtide.model.npu import ASCEND_910
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.gang_service import LiveGangs

pytestmark = pytest.mark.virtual_time


class WithJobs(LiveGangs):
    """Also serves Jobs of one API version. `specs` are by name, which is their uid too."""

    def __init__(self, objects, api, specs):
        super().__init__(objects)
        self._api, self._specs = api, specs

    async def read(self, kind, name, *, namespace=""):
        if kind.resource.kind != "Job":
            return await super().read(kind, name, namespace=namespace)
        if not self._api.startswith(f"{kind.resource.group}/") or name not in self._specs:
            raise NotFoundError(name)
        metadata = {"name": name, "namespace": namespace, "uid": name}
        return {
            "apiVersion": self._api,
            "kind": "Job",
            "metadata": metadata,
            "spec": self._specs[name],
        }


async def test_enqueue_admits_only_groups_of_this_scheduler_that_can_ever_start():
    objects = GangCluster("a")
    objects.add_queue("elastic", capability={ASCEND_910: 64})
    objects.add_job("busy")
    groups = {
        "waits": {"minResources": {ASCEND_910: 8}},
        "grows": {"minResources": {ASCEND_910: 64}, "queue": "elastic"},
        "capped": {"minResources": {ASCEND_910: 72}, "queue": "elastic"},
        "huge": {"minResources": {ASCEND_910: 8000}},
        "lost": {"queue": "missing"},
        "foreign": {},
    }
    for name, spec in groups.items():
        objects.add_job(name, 0, minMember=1, **spec)
    specs = {
        name: {"schedulerName": "other" if name == "foreign" else "volcano"} for name in groups
    }
    live = WithJobs(objects, "batch.volcano.sh/v1alpha1", specs)

    async with live.running(enqueues=True):
        await sleep(5)

    statuses = {name: live.get(name, "PodGroup").get("status") or {} for name in groups}
    assert [name for name in groups if statuses[name].get("phase") == "Inqueue"] == [
        "waits",
        "grows",
    ]
    assert "all nodes have 8" in statuses["huge"]["conditions"][0]["message"]
    assert not statuses["foreign"]
