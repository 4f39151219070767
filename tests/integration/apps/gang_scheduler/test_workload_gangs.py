"""`gang run` groups the pods of operators' workloads that have no PodGroup."""

import copy
from asyncio import sleep

import pytest

from springtide.model.gang_config import GangConfig
from tests.support.builders.gang_objects import LWS, add_objects, api_object, operator_workload
from tests.support.harness.gang_commands import GANG, SIZE, VOLCANO_GROUP, gpu_cluster, reports
from tests.support.harness.gang_service import LiveGangs

pytestmark = pytest.mark.virtual_time
KINDS = ["Job", "JobSet", "LeaderWorkerSet", "PyTorchJob"]


async def bound(cluster, name="springtide-gang"):
    live = LiveGangs(cluster)
    async with live.running(name=name, config=GangConfig(pod_group_s=0)):
        return {pod for pod, node in live.placement().items() if node}


def cluster_with(nodes, workload, pods):
    cluster = gpu_cluster(nodes, 8)
    cluster.pods |= pods
    add_objects(cluster, workload)
    return cluster


@pytest.mark.exhaustive
@pytest.mark.parametrize("name", ["springtide-gang", "custom"])
@pytest.mark.parametrize("kind", KINDS)
async def test_all_pods_start_or_none(kind, name):
    objects = operator_workload(kind, 2, 8, name)

    assert not await bound(cluster_with("ab", *objects), name)
    assert len(await bound(cluster_with("abc", *objects), name)) == 3


@pytest.mark.exhaustive
@pytest.mark.parametrize("kind", KINDS)
async def test_pods_wait_for_their_workload_and_for_each_other(kind):
    workload, pods = operator_workload(kind, 2, 8)
    cluster = gpu_cluster("abc", 8)
    last = pods.pop("w-2")
    cluster.pods |= pods
    assert f"its {kind} default/w is not in the input" in str(reports(cluster)[0].problems)
    live = LiveGangs(cluster)

    async with live.running(name="springtide-gang"):
        assert f"the {kind} default/w" in live.get("w-0")["status"]["conditions"][0]["message"]
        add_objects(cluster, workload)
        live.create(cluster)
        await sleep(2)
        assert not any(live.placement().values())
        cluster.pods["w-2"] = last
        live.create(cluster)
        await sleep(2)

    assert all(live.placement().values())


async def test_each_replica_of_a_leader_worker_set_is_a_gang():
    workload, pods = operator_workload("LeaderWorkerSet", 1, 8, replicas=2)
    for name, pod in copy.deepcopy(pods).items():
        pod["metadata"] |= {"name": f"x{name}", "uid": f"x{name}"}
        pod["metadata"]["labels"][f"{LWS}/group-index"] = "1"
        pods[f"x{name}"] = pod

    assert await bound(cluster_with("abc", workload, pods)) == {"w-0", "w-1"}


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("kind", "spec"),
    [
        ("LeaderWorkerSet", {"startupPolicy": "LeaderReady"}),
        ("JobSet", {"startupPolicy": {"startupPolicyOrder": "InOrder"}}),
    ],
)
async def test_a_leader_starts_only_with_room_for_its_later_workers_and_keeps_it(kind, spec):
    workload, pods = operator_workload(kind, 2, 8, **spec)
    leader = {"w-0": pods.pop("w-0")}
    assert not await bound(cluster_with("ab", workload, leader))
    assert not any(report.fits for report in reports(cluster_with("ab", workload, leader))[1:])
    cluster = cluster_with("abc", workload, leader)
    live = LiveGangs(cluster)

    async with live.running(name="springtide-gang"):
        cluster.add_pod("rival", 8, spec={"schedulerName": "springtide-gang"})
        for name in ("rival", *pods):
            assert {pod for pod, node in live.placement().items() if node} == {"w-0"}
            cluster.pods.setdefault(name, pods.get(name))
            live.create(cluster)
            await sleep(2)

    assert {pod for pod, node in live.placement().items() if not node} == {"rival"}


async def test_leaders_leave_room_for_each_others_workers():
    workload, pods = operator_workload(
        "LeaderWorkerSet", 1, 8, replicas=2, startupPolicy="LeaderReady"
    )
    pods["w-1"]["metadata"]["labels"] |= {f"{LWS}/group-index": "1", f"{LWS}/worker-index": "0"}

    assert await bound(cluster_with("abc", workload, pods)) == {"w-0"}


async def test_no_room_is_kept_for_a_role_that_starts_after_another_has_ended():
    workload, pods = operator_workload("JobSet", 2, 8)
    workload["spec"]["replicatedJobs"][1]["dependsOn"] = [{"name": "master", "status": "Complete"}]

    assert await bound(cluster_with("a", workload, {"w-0": pods["w-0"]})) == {"w-0"}


@pytest.mark.parametrize(("role", "deleted"), [("master", "w-0"), ("worker", "w-1")])
async def test_a_succeeded_pod_of_a_job_set_still_counts_after_its_deletion(role, deleted):
    workload, pods = operator_workload("JobSet", 2, 8)
    (spec,) = (
        j["template"]["spec"] for j in workload["spec"]["replicatedJobs"] if j["name"] == role
    )
    child = api_object("batch/v1", "Job", f"w-{role}", spec=spec, status={"succeeded": 1})
    child["metadata"] |= {
        "uid": f"w-{role}",
        "labels": pods.pop(deleted)["metadata"]["labels"],
        "ownerReferences": [{"kind": "JobSet", "name": "w", "uid": "w", "controller": True}],
    }
    small, cluster = (cluster_with(nodes, workload, pods) for nodes in ("a", "ab"))
    add_objects(small, child)
    add_objects(cluster, child)

    plan, gang_plan, _ = reports(cluster)

    assert {entry.pod.removeprefix("default/") for entry in plan.fitting} == set(pods)
    assert {rank.pod for job in gang_plan.jobs for rank in job.ranks} == set(pods)
    assert await bound(cluster) == set(pods)
    assert not await bound(small)


async def test_a_succeeded_pod_of_a_job_still_counts_in_its_pod_group_after_its_deletion():
    workload, pods = operator_workload("Job", 2, 8)
    del pods["w-2"]
    cluster = cluster_with("ab", workload | {"status": {"succeeded": 1}}, pods)
    cluster.add_job("g", 0, minMember=3)
    for pod in pods.values():
        pod["metadata"]["annotations"][VOLCANO_GROUP] = "g"

    assert reports(cluster)[1].fits
    assert await bound(cluster) == set(pods)


@pytest.mark.parametrize("status", [{"succeeded": 1}, {"failedIndexes": "2"}])
async def test_indexed_job_with_an_index_that_has_ended_is_no_gang(status):
    workload, pods = operator_workload("Job", 2, 8)
    del pods["w-2"]

    assert len(await bound(cluster_with("a", workload | {"status": status}, pods))) == 1


@pytest.mark.parametrize(
    ("annotations", "count"), [({GANG: "w", SIZE: "1"}, 2), ({VOLCANO_GROUP: "podgroup-w"}, 0)]
)
async def test_own_minimum_overrides_the_workload_but_a_generated_group_does_not(
    annotations, count
):
    cluster = cluster_with("ab", *operator_workload("Job", 2, 8))
    cluster.add_job("podgroup-w", 0, minMember=1)
    for pod in cluster.pods.values():
        pod["metadata"]["annotations"] |= annotations

    assert len(await bound(cluster)) == count
