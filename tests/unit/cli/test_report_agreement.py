"""Cases in which reports could disagree on held pods, or on the devices that a node has."""

import json

import pytest

from springtide.cli.main import run
from tests.support.builders import dra_manifests, gpu_clusters, kueue, queued_jobs
from tests.support.builders.gpu_clusters import GPU, HAMI, node_groups, plain_node, stored

SHARED = f"{GPU}.shared"


@pytest.fixture
def report(tmp_path, capsys):
    def call(command, *objects):
        path = tmp_path / "cluster.json"
        path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
        run([command, "-f", str(path), "-o", "json"])
        return json.loads(capsys.readouterr().out)

    return call


def kueue_jobs(quota):
    jobs = (kueue.job(name, "team", 1) for name in ("first", "second"))
    return [kueue.flavor("gpu"), *kueue.queue("team", {"gpu": quota}), *jobs]


def volcano_jobs(quota):
    jobs = (queued_jobs.volcano_job(name, 1, 1) for name in ("first", "second"))
    return [queued_jobs.queue("team", quota), *jobs]


@pytest.mark.parametrize("jobs", [kueue_jobs, volcano_jobs])
@pytest.mark.parametrize("quota", [0, 1, 2])
def test_only_pods_that_their_queue_admits_keep_a_node(report, jobs, quota):
    nodes = [plain_node(f"gpu-{index}", {GPU: 1}) for index in range(2)]
    objects = [*nodes, stored("done", {}) | {"status": {"phase": "Succeeded"}}, node_groups(gpu={})]

    plan, result = (report(name, *objects, *jobs(quota)) for name in ("plan", "consolidate"))

    assert len(plan["fitting"]) == len(result["kept"]) == quota
    assert any("in a queue" in note for note in result["input"]["notes"]) == (quota < 2)


def test_cards_that_are_now_shared_are_neither_unhealthy_nor_bought(report):
    node = plain_node("gpu-0", {GPU: 0, SHARED: 4}, {f"{GPU}.count": "1", f"{GPU}.replicas": "4"})
    node["status"]["capacity"] = node["status"]["capacity"] | {GPU: "1"}
    objects = [node, node_groups(gpu={}), stored("whole", {GPU: 1})]

    assert report("usage", *objects)["total"]["unavailable"] == 0
    assert "unhealthy" not in json.dumps(report("why", *objects)["pods"])
    assert not report("plan", *objects)["isSatisfied"]


@pytest.mark.parametrize(
    ("healthy", "by_plugin", "by_claim", "status"),
    [
        (4, 0, 0, "Degraded"),
        (4, 2, 0, "Degraded"),
        (4, 2, 1, "Degraded"),
        (4, 4, 1, "Degraded"),
        (0, 0, 1, "Ready"),
    ],
)
def test_cards_of_both_a_plugin_and_a_dra_driver_count_once(
    report, healthy, by_plugin, by_claim, status
):
    node = plain_node("gpu-0", {GPU: 4})
    node["status"]["allocatable"] = node["status"]["allocatable"] | {GPU: str(healthy)}
    objects = [node, *gpu_clusters.dra_node("gpu-0", 4)[1:]]
    objects.append(stored("plain", {GPU: by_plugin}, nodeName="gpu-0"))
    if by_claim:
        pod = stored("claims", {}, nodeName="gpu-0")
        objects += [pod, dra_manifests.allocated_claim(pod, ["gpu-0"])]

    usage, (pool,) = report("usage", *objects), report("headroom", *objects)["pools"]

    idle = max(4 - by_plugin - by_claim, 0)
    assert usage["total"]["idle"] == sum(item["unused"] for item in pool["devices"]) == idle
    assert usage["total"]["allocated"] == by_plugin + by_claim
    assert (usage["total"]["unavailable"], usage["nodes"][0]["status"]) == (0, status)


def test_pool_of_dra_cards_is_named_after_them(report):
    (pool,) = report("headroom", *gpu_clusters.dra_node("gpu-0", 2))["pools"]

    assert pool["name"] == pool["devices"][0]["type"]


@pytest.mark.parametrize("command", ["usage", "headroom", "plan", "why", "consolidate"])
def test_pod_whose_allocation_names_cards_of_another_node_is_reported(report, command):
    pod = stored("moved", {GPU: 1}, nodeName="gpu-1", schedulerName=HAMI)
    pod["metadata"]["annotations"] = {
        "hami.io/vgpu-node": "gpu-0",
        "hami.io/vgpu-devices-allocated": "GPU-gpu-0-0,NVIDIA,8000,0:;",
    }
    nodes = (gpu_clusters.hami_node(f"gpu-{index}", 1) for index in range(2))

    notes = report(command, *nodes, pod)["input"]["notes"]

    assert any("default/moved" in note and "does not register" in note for note in notes)


@pytest.mark.parametrize(("phase", "left"), [("Inqueue", 2), ("Pending", 8)])
def test_job_that_volcano_has_enqueued_holds_quota_before_it_runs(report, phase, left):
    nodes = [plain_node(f"gpu-{index}", {GPU: 4}) for index in range(2)]
    too_large = queued_jobs.stored_gang("large", [""], 6, phase=phase)

    (room,) = report("headroom", *nodes, queued_jobs.queue("team", 8), *too_large)["queues"]

    assert (room["used"], room["quotaLeft"], room["canStart"]) == (8 - left, left, left)
