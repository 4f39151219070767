"""`gang run` follows Kueue's quotas, and goes on without them."""

import asyncio

import pytest

from springtide.edge.cluster import ClusterError, ForbiddenError, Interrupted
from springtide.wire.k8s.api_resources import KUEUE_QUOTAS
from tests.support.builders.kueue import GROUP
from tests.support.builders.kueue_teams import KueueTeams
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.gang_service import LiveGangs

pytestmark = pytest.mark.virtual_time


class BesideKueue(LiveGangs):
    """Team B borrows, and team A's only job is the cheapest victim."""

    def __init__(self, fault=None):
        objects = KueueTeams(5, a=16, b=16, spare=16).admit("b1", "b2", size=2).admit("a1")
        own = [objects.others.pop(key) for key in list(objects.others) if isinstance(key, tuple)]
        super().__init__(objects)
        self._fault = fault
        self.store.objects |= {(GROUP, api.plural): {} for api in KUEUE_QUOTAS}
        for obj in own:
            namespace = obj["metadata"].get("namespace", "")
            metadata = {"uid": "uid", "resourceVersion": "1"} | obj["metadata"]
            stored = self.store.objects[GROUP, f"{obj['kind'].lower()}s"]
            stored[namespace, metadata["name"]] = obj | {"metadata": metadata}

    async def follow(self, kind, deliver, **options):
        if not self._fault or (kind.resource.group, kind.resource.kind) != (GROUP, "Workload"):
            await super().follow(kind, deliver, **options)
        await deliver(Interrupted(self._fault, 2))
        await asyncio.Event().wait()

    async def peak(self):
        """Start a replica, and return the team that loses a job."""
        objects, before = GangCluster(resource="nvidia.com/gpu"), self.placement()
        objects.add_replica("chat", 0, spec={"priority": 1000})
        self.create(objects)
        await asyncio.sleep(20)
        assert self.placement()["chat-0"]
        (team,) = {name[0] for name in before.keys() - self.placement().keys()}
        return team

    def problems(self):
        return str(self.get("volcano-status", "ConfigMap")["data"])


async def test_the_team_that_borrows_loses():
    live = BesideKueue()
    async with live.running():
        assert await live.peak() == "b"

    assert "Kueue" not in live.problems()


@pytest.mark.parametrize("quota", [32, "nonsense"])
async def test_a_changed_quota_counts_at_once(quota):
    live = BesideKueue()
    async with live.running():
        groups = live.store.read((GROUP, "clusterqueues"), "", "b")["spec"]["resourceGroups"]
        groups[0]["flavors"][0]["resources"][0]["nominalQuota"] = quota
        live.store.merge((GROUP, "clusterqueues"), "", "b", {"spec": {"resourceGroups": groups}})
        assert await live.peak() == "a"

    assert ("ClusterQueue/b is malformed" in live.problems()) == (quota == "nonsense")


@pytest.mark.parametrize(
    ("fault", "remedy"),
    [
        (ForbiddenError("Denied."), "Grant list and watch on workloads"),
        (ClusterError("The conversion webhook has failed."), "Check that Kueue runs"),
    ],
)
async def test_inference_starts_although_workloads_cannot_be_listed(fault, remedy):
    live = BesideKueue(fault)
    async with live.running():
        assert await live.peak() == "a"

    assert remedy in live.problems()
