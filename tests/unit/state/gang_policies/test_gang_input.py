"""MindCluster's objects as the input of a cycle."""

import json

import pytest
from msgspec.structs import replace

from springtide.apps.snapshot.run import SnapshotOptions, run
from springtide.model.gang_job import WaitReason
from springtide.model.npu import ASCEND_910
from springtide.state.cluster_state import build_cluster_state
from springtide.state.gang_policies.gang_input import GangInputBuilder, build_gang_input
from springtide.wire.documents import decode
from springtide.wire.source import InputSource
from tests.support.harness.gang_cluster import GangCluster, config_map

POLICY = "huawei.com/schedule_policy"


def device_info(suffix, text):
    return json.dumps({"DeviceInfo": {"DeviceList": {ASCEND_910 + suffix: text}}})


@pytest.mark.sampled
@pytest.mark.parametrize(
    "text",
    [
        "",
        "{",
        "[]",
        '{"SuperPodID": "x"}',
        device_info("", "Ascend910-99"),
        device_info("-Fault", "{"),
    ],
)
def test_a_malformed_report_closes_only_its_node(text):
    cluster = GangCluster("a", "b")
    cluster.others["mindx-dl-deviceinfo-a"]["data"]["DeviceInfoCfg"] = text
    cluster.add_job("j")

    (problem,) = cluster.snapshot()[0].problems

    assert (problem.source, problem.object) == ("cluster.json", "Node/a")
    assert cluster.cycle().assignments[0].node == "b"


@pytest.mark.parametrize("annotations", [{}, {ASCEND_910: "first"}])
def test_a_pod_with_unknown_chips_closes_its_node(annotations):
    cluster = GangCluster("a", "b")
    cluster.add_pod("foreign", 1, spec={"nodeName": "a"}, annotations=annotations)
    cluster.add_job("j", chips=1)

    assert cluster.cycle().assignments[0].node == "b"


def test_a_device_report_is_required_if_any_node_has_one():
    cluster = GangCluster("a", "b")
    cluster.add_job("j", 2)

    del cluster.others["mindx-dl-deviceinfo-a"]
    assert "no device report (1 node)" in cluster.decide().waiting["default/j"].message
    cluster.others.clear()
    assert len(cluster.decide().assignments) == 2


def test_copied_pods_with_one_uid_keep_their_chips():
    cluster = GangCluster("a")
    for chip in range(2):
        allocation = {ASCEND_910: f"Ascend910-{chip}"}
        cluster.add_pod(f"p{chip}", 1, spec={"nodeName": "a"}, annotations=allocation, uid="same")
    cluster.add_job("j", chips=2)

    assert cluster.cycle().assignments[0].grant.chips == (2, 3)


@pytest.mark.parametrize(("namespace", "expected"), [("mindx-dl", True), ("tenant", False)])
def test_node_reports_count_only_in_the_system_namespace(namespace, expected):
    cluster = GangCluster("a-1")
    data = {"NodeInfo": json.dumps({"NodeInfo": {"NodeStatus": "UnHealthy"}})}
    cluster.others["x"] = config_map(namespace, "mindx-dl-nodeinfo-a-1", data)

    assert cluster.snapshot()[0].npu_nodes["a-1"].is_unhealthy is expected


def test_chips_do_not_count_as_healthy_when_the_only_report_is_malformed():
    cluster, name = GangCluster("a"), "cluster-info-device-0"
    cluster.others = {name: config_map("mindx-dl", name, {name: "{"})}
    cluster.add_job("job")

    assert "no device report" in cluster.cycle().waiting["default/job"].message


def test_chips_of_a_copied_pod_are_not_allocated_twice():
    cluster = GangCluster("a")
    cluster.add_pod("copy", 1, annotations={"huawei.com/AscendReal": "Ascend910-7"})
    cluster.cycle()
    cluster.add_job("job", 7, 1)

    cluster.cycle()

    assert list(cluster.chip_users().values()) == [1] * 8
    annotations = cluster.pods["copy"]["metadata"]["annotations"]
    assert annotations["huawei.com/AscendReal"] == annotations["huawei.com/Ascend910"]


def test_a_malformed_aggregate_falls_back_to_the_per_node_reports():
    cluster, name = GangCluster(), "cluster-info-device-0"
    cluster.add_node("a", super_pod=3)
    cluster.others[name] = config_map("mindx-dl", name, {name: "{"})

    gang_input = cluster.snapshot()[0]

    assert gang_input.npu_nodes["a"].super_pod == 3
    assert [problem.object for problem in gang_input.problems] == [f"ConfigMap/mindx-dl/{name}"]


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("job", "message"),
    [
        ({"chips": 3}, "allows 1, 2, 4, 8"),
        ({"annotations": {POLICY: "chip8-node9"}}, "'chip8-node9'; use one of"),
        ({"annotations": {POLICY: "chip1-softShareDev"}}, "aicoreQuota"),
        ({"annotations": {POLICY: "chip8-node8"}, "chips": {"nvidia.com/gpu": 1}}, "needs NPUs"),
        ({"annotations": {"huawei.com/schedule_minAvailable": "0"}}, "schedule_minAvailable"),
        ({"labels": {"fault-scheduling": "yes"}}, "one of off, grace, force"),
        ({"spec": {"nodeSelector": {"accelerator-type": "x"}}}, "accelerator-type is 'x'"),
        ({"networkTopology": {"highestTierAllowed": 1}}, "needs HyperNodes"),
    ],
)
def test_a_malformed_job_affects_only_itself(job, message):
    cluster = GangCluster("a")
    cluster.add_job("bad", **job)
    cluster.add_job("good")

    waiting = cluster.cycle().waiting["default/bad"]

    assert waiting.reason is WaitReason.INVALID
    assert message in waiting.message
    assert cluster.nodes_of("good") == ["a"]


def test_pods_wait_for_their_pod_group():
    cluster = GangCluster("a")
    cluster.add_job("j", 2)
    cluster.groups.clear()

    assert "was not found" in cluster.cycle().waiting["default/j"].message


def test_a_rank_that_is_no_integer_is_reported():
    cluster = GangCluster("a")
    cluster.add_job("j")
    cluster.pods["j-0"]["metadata"]["annotations"]["hccl/rankIndex"] = "abc"

    assert "hccl/rankIndex" in cluster.cycle().waiting["default/j"].message


@pytest.mark.parametrize(
    ("pods", "expected"),
    [
        ([("5", "3", "")], [5]),
        ([("", "7", "")], [7]),
        ([("", "", ""), ("0", "", ""), ("0", "", "")], [1, 0, 2]),
        ([("", "0", "eval"), ("", "1", "eval"), ("", "0", "master")], [1, 2, 0]),
    ],
)
def test_ranks_come_from_the_annotation_then_the_index_then_the_gaps(pods, expected):
    cluster = GangCluster()
    cluster.add_job("j", len(pods))
    keys = ("hccl/rankIndex", "volcano.sh/task-index", "volcano.sh/task-spec")
    for pod, values in zip(cluster.pods.values(), pods, strict=True):
        pod["metadata"]["annotations"].update(zip(keys, values, strict=True))

    (job,) = cluster.snapshot()[0].jobs

    assert [task.rank for task in sorted(job.tasks, key=lambda task: task.pod.name)] == expected


def test_pod_groups_of_one_owner_do_not_share_ranks():
    cluster = GangCluster("a", "b")
    cluster.add_job("prefill", owner="service")
    cluster.add_job("decode", owner="service")

    cluster.cycle()

    assert len(cluster.scheduler.history.cache) == 2


def test_a_volcano_job_without_pods_has_its_policy_and_queue():
    cluster = GangCluster("a")
    template = {"spec": GangCluster().add_pod("template", 3)["spec"]}
    cluster.others["job"] = {
        "apiVersion": "batch.volcano.sh/v1alpha1",
        "kind": "Job",
        "metadata": {"name": "j", "annotations": {POLICY: "chip8-node8"}},
        "spec": {
            "queue": "training",
            "tasks": [{"name": "w", "replicas": 2, "template": template}],
        },
    }

    assert cluster.snapshot()[0].jobs[0].queue == "training"
    assert [assignment.grant.chips for assignment in cluster.decide().assignments] == [
        (0, 1, 2),
        (3, 4, 5),
    ]


def test_snapshots_keep_health_reports():
    sources = [InputSource("dump", GangCluster("secret").dump().encode())]

    plain, anonymous = (run(sources, SnapshotOptions(key=key)) for key in (None, b"k" * 32))

    assert decode([InputSource("x", plain.data)]).config_maps == decode(sources).config_maps != ()
    assert b"secret" not in anonymous.data
    assert len(decode([InputSource("x", anonymous.data)]).config_maps) == 1


def test_anonymised_jobs_keep_their_queues_and_policies():
    cluster = GangCluster("a")
    limit = {"nvidia.com/gpu": "4"}
    cluster.others["queue"] = {
        "apiVersion": "scheduling.volcano.sh/v1beta1",
        "kind": "Queue",
        "metadata": {"name": "secret"},
        "spec": {
            "parent": "root",
            "capability": limit,
            "deserved": limit,
            "guarantee": {"resource": limit},
        },
        "status": {"state": "Open"},
    }
    cluster.add_job("j", queue="secret", annotations={POLICY: "chip8-node8"})
    cluster.add_job("k", queue="default")

    data = run([InputSource("dump", cluster.dump().encode())], SnapshotOptions(key=b"k" * 32)).data

    decoded = decode([InputSource("x", data)])
    (queue,) = decoded.queues
    assert b"secret" not in data
    assert decoded.pod_groups[0].annotations[POLICY] == "chip8-node8"
    assert {group.queue for group in decoded.pod_groups} == {queue.name, "default"}
    assert queue.capability == queue.deserved == queue.guarantee == {"nvidia.com/gpu": 4}
    assert (queue.parent, queue.is_open) == ("root", True)


def test_the_builder_follows_changes_and_reuses_the_rest():
    cluster, builder, inputs = GangCluster("a", "b", "z"), GangInputBuilder(), []
    cluster.add_job("big", 9)

    for change in (
        lambda: cluster.add_job("j", 2),
        cluster.cycle,
        lambda: cluster.set_health("a", unhealthy=[1]),
        lambda: cluster.groups["j"]["spec"].update(queue="other"),
        lambda: cluster.pods["j-1"]["status"].update(phase="Failed"),
        lambda: cluster.nodes.pop("b"),
        lambda: cluster.delete_pods("j"),
    ):
        change()
        decoded = decode([InputSource("dump", cluster.dump().encode())])
        state = build_cluster_state(decoded)
        inputs.append(builder.build(decoded, state, config=cluster.config))

        anew = build_gang_input(decoded, state)
        assert inputs[-1] == replace(anew, ends_job=inputs[-1].ends_job)
    assert inputs[0].jobs[0] is inputs[-1].jobs[0]
    assert inputs[0].npu_nodes["z"] is inputs[-1].npu_nodes["z"]


def test_gang_with_an_unknown_minimum_has_no_surplus_and_is_not_released():
    cluster = GangCluster("a", "b")
    cluster.add_job("j", 2)
    cluster.cycle()
    cluster.pods["j-0"]["metadata"]["annotations"]["springtide.io/partial-gang-timeout"] = "1m"
    del cluster.pods["j-1"]
    cluster.add_job("j", 2)
    cluster.groups.clear()

    (job,) = cluster.snapshot()[0].jobs
    cluster.decide()
    cluster.now_s += 3600

    assert (job.minimum, "was not found" in job.error) == (2, True)
    assert cluster.decide().evictions == []
