"""Nodes are added for the jobs that Volcano's queues admit, and only for those."""

import pytest

from springtide.edge.cluster import BUDGETS, NODES, PODS, ForbiddenError
from springtide.state.informers import watched_resources
from tests.support.builders.queued_jobs import GPU, GROUP_NAME, queue, volcano_job
from tests.support.fakes.cloud import Pool
from tests.support.harness.autoscaler import AutoscaledCluster

pytestmark = pytest.mark.virtual_time
API = "scheduling.volcano.sh"
QUEUES, GROUPS, JOBS = (API, "queues"), (API, "podgroups"), ("batch.volcano.sh", "jobs")


def start(capability):
    cluster = AutoscaledCluster(a=Pool(cards=1))
    cluster.resources = (NODES, PODS, BUDGETS, *(r for r in watched_resources() if r.group == API))
    cluster.store.create(QUEUES, "", queue("team", capability))
    cluster.start()
    return cluster


def submit_without_pods(cluster, phase="Pending", **changes):
    job = cluster.store.create(JOBS, "default", volcano_job("train", 3, 1))
    owner = {"kind": "Job", "name": "train", "uid": job["metadata"]["uid"], "controller": True}
    group = {
        "metadata": {"name": "train-1", "ownerReferences": [owner | changes]},
        "spec": {"minMember": 3, "queue": "team", "minResources": {GPU: 3}},
        "status": {"phase": phase},
    }
    cluster.store.create(GROUPS, "default", group)


async def test_a_gang_beyond_its_queue_gets_nodes_only_once_the_capability_is_raised():
    cluster = start(2)
    group = {"metadata": {"name": "train"}, "spec": {"minMember": 3, "queue": "team"}}
    cluster.store.create(GROUPS, "default", group)
    cluster.deploy("train", 3, 20000, annotations={GROUP_NAME: "train"})

    await cluster.run(60)
    assert cluster.cloud.calls == []
    assert "queue team is limited to 2 nvidia.com/gpu" in cluster.events("NotTriggerScaleUp")[0]

    cluster.store.merge(QUEUES, "", "team", {"spec": {"capability": {GPU: 3}}})
    await cluster.run(60)
    assert cluster.cloud.calls == [("a", 3)]


@pytest.mark.exhaustive
async def test_a_job_without_pods_gets_nodes_once_and_loses_them_if_it_is_not_enqueued():
    cluster = start(3)
    submit_without_pods(cluster)

    await cluster.run(400)
    assert cluster.cloud.calls == [("a", 3)]
    assert not cluster.events("TriggeredScaleUp")

    await cluster.run(1100)
    assert cluster.cloud.calls == [("a", 3), ("a", -3)]


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("capability", "options"),
    [(2, {}), (3, {"phase": ""}), (3, {"phase": "Inqueue"}), (3, {"uid": "an earlier Job"})],
    ids=["over capability", "unseen by Volcano", "enqueued", "other owner"],
)
async def test_a_job_without_pods_is_no_demand_if_nodes_are_not_what_it_lacks(capability, options):
    cluster = start(capability)
    submit_without_pods(cluster, **options)

    await cluster.run(90)

    assert cluster.cloud.calls == []


async def test_without_permission_to_read_jobs_other_pods_still_get_nodes():
    cluster = start(3)
    read = cluster.cluster.read

    async def forbid_jobs(kind, name, **options):
        if kind.resource.group == JOBS[0]:
            raise ForbiddenError("jobs are forbidden")
        return await read(kind, name, **options)

    cluster.cluster.read = forbid_jobs
    submit_without_pods(cluster)
    cluster.deploy("web", 1)

    await cluster.run(90)

    assert cluster.cloud.calls == [("a", 1)]
    assert sum("jobs are forbidden" in entry.get("message", "") for entry in cluster.logs) == 1
