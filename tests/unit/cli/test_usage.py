"""`springtide usage`: the states of devices, and who is charged for them."""

import json
from pathlib import Path

import pytest

from bench import clusters
from springtide.cli.main import run
from tests.support.builders import manifests
from tests.support.builders.device_holders import NO_PODS

EXAMPLES = Path(__file__).parents[3] / "examples"
GPU = "nvidia.com/gpu"
STATES = ("allocated", "idle", "unavailable")


@pytest.fixture
def usage(tmp_path, capsys):
    def report(*items, flags=("-o", "json"), code=0):
        (tmp_path / "cluster.json").write_text(
            json.dumps({"kind": "List", "items": [*items, NO_PODS]})
        )
        assert run(["usage", str(tmp_path), *flags]) == code
        output = capsys.readouterr().out
        return json.loads(output) if "json" in flags else output

    return report


def running(name="p", count=1, resource=GPU, **metadata):
    pod = manifests.pod(name, requests={resource: str(count)}, nodeName="n1")
    return pod | {"metadata": pod["metadata"] | metadata, "status": {"phase": "Running"}}


def shared(index, memory_mib, cores):
    pod = clusters.pod(index, clusters.shapes(3)[index], placed=("gpu-a100-80g-00000", "x"))
    allocation = f"GPU-00000-0,NVIDIA,{memory_mib},{cores}:;"
    pod["metadata"]["annotations"]["hami.io/vgpu-devices-allocated"] = allocation
    return pod


def owned_by(kind, name):
    return [{"apiVersion": "v1", "kind": kind, "name": name, "uid": name, "controller": True}]


def states(report):
    return tuple(report["total"][name] for name in STATES)


@pytest.mark.parametrize(
    ("spec", "ready", "status", "expected"),
    [
        ({}, "True", "Ready", (1, 3, 0)),
        ({}, "Unknown", "NotReady", (0, 0, 4)),
        (
            {"taints": [{"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}]},
            "True",
            "NotReady",
            (0, 0, 4),
        ),
        ({"unschedulable": True}, "True", "Cordoned", (1, 0, 3)),
        (
            {"taints": [{"key": "karpenter.sh/disrupted", "effect": "NoSchedule"}]},
            "True",
            "Cordoned",
            (1, 0, 3),
        ),
    ],
)
def test_only_devices_that_can_take_a_pod_are_idle(usage, spec, ready, status, expected):
    node = manifests.node(**{GPU: "4"}) | {"spec": spec}
    node["status"]["conditions"] = [{"type": "Ready", "status": ready}]

    report = usage(node, running(), manifests.groups(price=8))

    assert (report["nodes"][0]["status"], states(report)) == (status, expected)
    assert report["total"]["idlePrice"] == 2 * expected[1]
    assert report["namespaces"][0]["price"] == 2


def test_devices_of_a_stopped_plugin_are_unavailable(usage):
    node = clusters.node(0, 1)
    node["status"]["allocatable"][GPU] = "0"

    report = usage(node)

    assert (report["nodes"][0]["status"], states(report)) == ("Degraded", (0, 0, 8))


def test_node_that_advertises_none_of_its_devices_is_listed(usage):
    node = manifests.node()
    node["metadata"]["labels"]["nvidia.com/gpu.present"] = "true"

    (row,) = usage(node)["nodes"]

    assert row["status"] == "Degraded"
    assert "offers none" in row["problem"]


@pytest.mark.parametrize(
    ("shares", "expected"),
    [
        ([(20480, 10), (8192, 50)], {"team-0": 0.25, "team-1": 0.5}),
        ([(73728, 10), (8192, 90)], {"team-0": 0.5, "team-1": 0.5}),
    ],
)
def test_shared_device_is_charged_by_the_larger_share_and_at_most_once(usage, shares, expected):
    pods = [shared(index, *share) for index, share in enumerate(shares)]

    report = usage(clusters.node(0, 1, cards=2), *pods, json.loads(clusters.node_groups(1)))

    assert states(report) == (1, 1, 0)
    assert {row["name"]: row["devices"] for row in report["namespaces"]} == expected
    assert {row["name"]: row["price"] * 2 for row in report["namespaces"]} == expected


def test_total_price_is_unknown_if_that_of_one_node_is(usage):
    other = manifests.node(**{GPU: "1"}) | {"metadata": {"name": "n2"}}

    report = usage(manifests.node(**{GPU: "1"}), other, running(), manifests.groups(price=8))

    assert [node["price"] for node in report["nodes"]] == [8, None]
    assert (report["total"]["price"], report["total"]["idlePrice"]) == (None, None)
    assert report["namespaces"][0]["price"] == 8


def test_neuron_chip_is_allocated_once_a_pod_has_one_of_its_cores(usage):
    cores = "aws.amazon.com/neuroncore"
    node = manifests.node(**{"aws.amazon.com/neuron": "4", cores: "8"})

    assert states(usage(node, running(count=3, resource=cores))) == (2, 2, 0)


@pytest.mark.parametrize(
    ("owner", "labels", "expected"),
    [
        (("ReplicaSet", "web-5d4f"), {"pod-template-hash": "5d4f"}, "Deployment/shop/web"),
        (("Job", "llm-workers-0"), {"jobset.sigs.k8s.io/jobset-name": "llm"}, "JobSet/shop/llm"),
        (("ReplicaSet", "web-5d4f"), {"rollouts-pod-template-hash": "5d4f"}, "Rollout/shop/web"),
        (("Job", "train"), {}, "Job/shop/train"),
        (("Job", "etl-29453760"), {}, "CronJob/shop/etl"),
        (("Job", "etl-20260101"), {}, "Job/shop/etl-20260101"),
        (None, {}, "Pod/shop/p"),
    ],
)
def test_pods_are_charged_to_their_workload(usage, owner, labels, expected):
    owners = owned_by(*owner) if owner else []
    pod = running(labels=labels, ownerReferences=owners, creationTimestamp="2026-01-01T00:00:02Z")

    assert [row["name"] for row in usage(manifests.node(**{GPU: "1"}), pod)["workloads"]] == [
        expected
    ]


@pytest.mark.parametrize(
    ("created", "kind"), [("2026-01-30T23:59:59Z", "CronJob"), ("2026-01-31T00:00:01Z", "Job")]
)
def test_a_job_is_a_cron_jobs_run_for_30_days_after_the_minute_in_its_name(usage, created, kind):
    pod = running(ownerReferences=owned_by("Job", "etl-29453760"), creationTimestamp=created)

    (row,) = usage(manifests.node(**{GPU: "1"}), pod)["workloads"]

    assert row["name"].startswith(f"{kind}/")


def test_pods_are_charged_to_the_queue_of_their_pod_group(usage):
    version = "scheduling.volcano.sh/v1beta1"
    group = manifests.api_object("PodGroup", "job", version=version, namespace="shop")
    owner, annotations = owned_by("Job", "train"), {"scheduling.k8s.io/group-name": "job"}
    member = running("member", 2, ownerReferences=owner, annotations=annotations)

    report = usage(
        manifests.node(**{GPU: "4"}),
        group | {"spec": {"queue": "lab"}},
        member,
        running(ownerReferences=owner),
    )

    assert [(row["name"], row["devices"]) for row in report["queues"]] == [("lab", 2)]


def test_claims_that_the_input_lacks_make_the_result_incomplete(usage):
    pod = running(count=0)
    pod["spec"]["resourceClaims"] = [{"name": "gpu", "resourceClaimName": "gpu"}]

    assert "resourceclaims,resourceslices" in usage(manifests.node(), pod, flags=(), code=1)


def test_share_that_no_resource_shows_makes_the_result_incomplete(usage):
    pod = running(count=0, annotations={"gpu-fraction": "0.5"})

    assert "Incomplete" in usage(manifests.node(**{GPU: "1"}), pod, flags=(), code=1)


@pytest.mark.parametrize(
    "resource",
    [
        "volcano.sh/vgpu-number",
        "k8s.amazonaws.com/vgpu",
        "aliyun.com/gpu-mem",
        "amd.com/cpx_nps4",
    ],
)
def test_devices_of_an_unknown_plugin_are_reported_and_are_no_fault(usage, resource):
    node = manifests.node(**{resource: "10"})
    node["metadata"]["labels"]["nvidia.com/gpu.present"] = "true"

    report = usage(node, code=1)

    assert (report["nodes"], report["summary"]) == ([], "No device was counted.")
    assert resource in report["problems"][0]["message"]


def test_second_resource_for_the_same_devices_is_reported_once_a_pod_holds_only_that(usage):
    cores = "koordinator.sh/gpu-core"
    node = manifests.node(**{GPU: "1", cores: "100", "rdma/gpu_nic": "8"})

    assert usage(node, running(), running("nic", resource="rdma/gpu_nic"))["problems"] == []
    assert cores in usage(node, running(count=50, resource=cores), code=1)["problems"][0]["message"]


@pytest.mark.parametrize(("count", "warnings"), [("1", 1), ("4", 0)])
def test_more_devices_than_the_labels_count_get_a_warning(usage, count, warnings):
    node = manifests.node(**{GPU: "4"})
    node["metadata"]["labels"] |= {f"{GPU}.count": count, f"{GPU}.replicas": "1"}

    assert [f"{GPU}.replicas" in item["message"] for item in usage(node)["problems"]] == (
        [True] * warnings
    )


@pytest.mark.parametrize(
    ("resource", "labels", "expected"),
    [
        ("nvidia.com/mig-3g.40gb", {"count": "2"}, (0, 4, 0)),
        ("nvidia.com/mig-3g.40gb", {"count": "4"}, (0, 4, 2)),
        (f"{GPU}.shared", {"count": "2", "replicas": "2"}, (0, 2, 0)),
    ],
)
def test_cards_that_are_now_offered_in_parts_are_not_counted_twice(
    usage, resource, labels, expected
):
    node = manifests.node(**{GPU: "0", resource: "4"})
    node["status"]["capacity"] = node["status"]["allocatable"] | {GPU: "2"}
    node["metadata"]["labels"] |= {f"{GPU}.{key}": value for key, value in labels.items()}

    assert states(usage(node)) == expected


def test_csv_does_not_start_a_formula(usage):
    pod = running(labels={"kueue.x-k8s.io/cluster-queue-name": "=1+1"})

    output = usage(manifests.node(**{GPU: "1"}), pod, flags=("--by", "queue", "-o", "csv"))

    assert output.splitlines()[1].startswith("'=1+1,1,1.0,")


@pytest.mark.parametrize(
    "example", ["eks-gpu", "warm-group", "device-claims", "super-pod", "tidal"]
)
def test_device_counts_equal_those_of_headroom(example, capsys):
    reports = []
    for command in "usage", "headroom":
        run([command, str(EXAMPLES / example), "-o", "json"])
        reports.append(json.loads(capsys.readouterr().out))
    total, types = (
        reports[0]["total"],
        [row for pool in reports[1]["pools"] for row in pool["devices"]],
    )

    assert [total[name] for name in ("devices", "idle", "unavailable")] == [
        sum(row[name] for row in types) for name in ("devices", "unused", "unhealthy")
    ]


@pytest.mark.parametrize(
    ("flags", "devices"),
    [(["-n", "a"], 3), (["-l", "team=x"], 5), (["-n", "a", "-l", "team=x"], 1), (["-n", "c"], 0)],
)
def test_namespace_and_selector_choose_the_pods_but_not_the_totals(usage, flags, devices):
    items = (
        manifests.node(**{GPU: "8"}),
        running("p", 1, namespace="a", labels={"team": "x"}),
        running("q", 2, namespace="a"),
        running("r", 4, namespace="b", labels={"team": "x"}),
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "c"}},
    )

    report = usage(*items, flags=("-o", "json", *flags))

    assert sum(row["devices"] for row in report["workloads"]) == devices
    assert (f"have {devices} of the cluster's 8" if devices else "No selected") in report["summary"]
    assert states(report) == (7, 1, 0)


def test_a_malformed_selector_is_a_usage_error(usage):
    assert usage(flags=("-l", "a in"), code=2) == ""
