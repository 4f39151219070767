"""`springtide usage`: which devices are waste, whose they are, and what they cost."""

import json

import click
import msgspec
import pytest

from springtide.apps.usage.report import UsageReport
from springtide.cli.main import run
from springtide.cli.output.layout import TableStyle
from springtide.cli.usage.waste import waste_table
from tests.support.builders import dra_manifests as dra
from tests.support.builders.device_holders import (
    NO_PODS,
    RUNNING,
    cloud_node,
    exited,
    holder,
    waiting,
    with_containers,
)
from tests.support.builders.gpu_clusters import GPU, hami_node, node_groups, plain_node
from tests.support.builders.scale_down import invoke, pod_on_card

P5, P5_MONTHLY = "p5.48xlarge", 40_179.2
CRASHING = waiting("CrashLoopBackOff")


def output(*items, flags=()):
    return invoke("usage", {"kind": "List", "items": [*items, NO_PODS]}, *flags).stdout


def usage(*items, flags=()):
    return json.loads(output(*items, flags=("-o", "json", *flags)))


def waste(report):
    return [(item["kind"], item["owner"], item["cost"]["devices"]) for item in report["waste"]]


@pytest.mark.parametrize(
    ("states", "problem", "remedy"),
    [
        ({"main": CRASHING}, "in CrashLoopBackOff", "`kubectl logs -n default p -c main`"),
        ({"main": exited(137)}, "in Error", "`kubectl logs -n default p -c main`"),
        ({"main": waiting("ImagePullBackOff")}, "in ImagePullBackOff", "Correct the image"),
        ({"main": waiting("RunContainerError")}, "in RunContainerError", "kubectl describe pod"),
        ({"main": waiting("ContainerCreating")}, "still starting", "kubectl describe pod"),
        ({"proxy": RUNNING, "main": exited(0)}, "main has completed", "sidecars"),
        ({"logs": waiting("ErrImagePull"), "main": CRASHING}, "in CrashLoopBackOff", "-c main"),
    ],
)
def test_pod_whose_device_container_does_not_run_is_waste(states, problem, remedy):
    (item,) = usage(cloud_node("a", P5, 8), holder("p", "a", 8, **states))["waste"]

    assert (item["kind"], item["owner"]) == ("NotRunning", "Pod/default/p")
    assert item["cost"] == {"devices": 8, "unpricedDevices": 0, "monthlyPrice": P5_MONTHLY}
    assert problem in item["problem"]
    assert remedy in item["remedy"]


@pytest.mark.parametrize("states", [{"main": RUNNING}, {"logs": CRASHING, "main": RUNNING}])
def test_unready_pod_whose_device_container_runs_is_no_waste(states):
    report = usage(cloud_node("a", P5, 8), holder("p", "a", 8, **states))

    assert report["waste"] == []
    assert report["summary"].startswith("Running pods have all 8 devices.")


@pytest.mark.parametrize(
    ("reason", "started", "heartbeat", "is_waste"),
    [
        ("ContainerCreating", "11:45:01", "12:00", False),
        ("ContainerCreating", "12:03:00", "12:00", False),
        ("ContainerCreating", "11:44:59", "12:00", True),
        ("ContainerCreating", "11:50:00", None, True),
        ("ImagePullBackOff", "11:50:00", "12:00", True),
    ],
)
def test_a_pod_has_time_to_start_unless_it_fails(reason, started, heartbeat, is_waste):
    node, pod = cloud_node("a", P5, 8), holder("p", "a", 8, main=waiting(reason))
    pod["status"] |= {"phase": "Pending", "startTime": f"2026-05-01T{started}Z"}
    beat = {"lastHeartbeatTime": f"2026-05-01T{heartbeat}:00Z"} if heartbeat else {}
    node["status"]["conditions"] = [{"type": "Ready", "status": "True", **beat}]

    bill = usage(node, pod)["bill"]

    assert bill["notRunning" if is_waste else "running"] == bill["total"]


def test_crashing_init_container_is_named():
    pod = holder("p", "a", 8, main=waiting("PodInitializing"))
    pod["status"] |= {
        "phase": "Pending",
        "initContainerStatuses": [{"name": "fetch", "state": CRASHING}],
    }

    assert "-c fetch`" in usage(cloud_node("a", P5, 8), pod)["waste"][0]["remedy"]


def test_name_in_a_suggested_command_is_quoted():
    report = usage(cloud_node("a", P5, 8), holder("p;reboot", "a", 8, main=CRASHING))

    assert "-n default 'p;reboot' -c main" in report["waste"][0]["remedy"]


@pytest.mark.parametrize(("other_card", "devices"), [(0, 0.25), (1, 1)])
def test_shared_device_is_wasted_as_a_whole_only_if_no_pod_runs_on_it(other_card, devices):
    broken = pod_on_card("broken", "a", 6144)
    broken = with_containers(broken, **{broken["spec"]["containers"][0]["name"]: CRASHING})

    report = usage(hami_node("a", 2), broken, pod_on_card("fine", "a", 6144, card=other_card))

    assert report["bill"]["notRunning"]["devices"] == devices


def test_claim_that_no_pod_uses_is_waste():
    claim = dra.allocated_claim(dra.claiming_pod("p", "gpu", nodeName="a"), ["gpu-0"])
    del claim["status"]["reservedFor"], claim["metadata"]["ownerReferences"]

    report = usage(plain_node("a"), dra.resource_slice("a", [dra.gpu("a", 0)]), claim)

    assert waste(report) == [("NotRunning", "ResourceClaim/default/p", 1)]


@pytest.mark.parametrize(
    ("node", "devices", "unavailable"),
    [
        (cloud_node("a", P5, 0), 8, 8),
        (cloud_node("a", P5, 7), 8, 1),
        (cloud_node("a", "inf2.24xlarge", 0), 6, 6),
        (plain_node("a", {}, {f"{GPU}.present": "true", f"{GPU}.count": "4"}), 4, 4),
        (plain_node("a", {}, {f"{GPU}.present": "true", f"{GPU}.count": "999999999"}), 1, 1),
        (plain_node("a", {}, {f"{GPU}.present": "true"}), 1, 1),
        (cloud_node("a", P5, 1) | {"spec": {"providerID": "openstack:///a"}}, 1, 0),
        (cloud_node("a", P5, 4, {f"{GPU}.product": "H100-MIG-7g.80gb"}), 4, 0),
        (cloud_node("a", P5, 800), 8, 0),
        (cloud_node("a", "m5.large", 0), 0, 0),
    ],
)
def test_devices_that_a_node_has_but_does_not_offer_are_unavailable(node, devices, unavailable):
    total = usage(node)["total"]

    assert (total["devices"], total["unavailable"]) == (devices, unavailable)


def test_devices_that_the_input_does_not_show_are_not_taken_for_dead():
    passed_through = plain_node("vm", {"nvidia.com/GA102GL_A10": 1}, {f"{GPU}.present": "true"})
    claiming = dra.claiming_pod("p", "gpu", nodeName="a")

    report = usage(passed_through, cloud_node("a", P5, 0), claiming)

    assert report["waste"] == []
    assert [problem["isBlocking"] for problem in report["problems"]] == [True, True]


def test_free_devices_of_a_node_under_disk_pressure_are_unavailable():
    taint = {"key": "node.kubernetes.io/disk-pressure", "effect": "NoSchedule"}

    report = usage(cloud_node("a", P5, 8) | {"spec": {"taints": [taint]}}, holder("p", "a", 2))

    assert waste(report) == [("Unavailable", "Node/a", 6)]
    assert "DiskPressure" in report["waste"][0]["problem"]


def test_models_come_from_the_instance_type_unless_a_label_names_them():
    labelled = cloud_node("c", P5, 8, {f"{GPU}.product": "NVIDIA-H100"})

    report = usage(cloud_node("a", P5, 8), cloud_node("b", "g4dn.xlarge", 1), labelled)

    assert [row["name"] for row in report["models"]] == ["H100", "NVIDIA-H100", "T4"]


def test_missing_price_gives_a_lower_bound():
    spot = cloud_node("t4", "g4dn.12xlarge", 4, {"eks.amazonaws.com/capacityType": "SPOT"})
    cluster = cloud_node("a", P5, 8), spot, holder("p", "a", 4), holder("q", "t4", 3)

    text = output(*cluster)

    assert "at least 20,090 USD per month; 1 of them has no price." in text
    assert "default    2     7        at least 27.52" in text
    assert "costs at least 27.52 USD per hour" in output(*cluster, flags=("-n", "default"))


def test_pool_owns_its_idle_devices_in_all_zones_and_the_nodes_with_one_problem():
    zones = [{"topology.kubernetes.io/zone": f"us-east-1{zone}"} for zone in "ab"]
    nodes = [cloud_node(f"big-{n}", P5, 8 * (n < 3), zones[n % 2]) for n in range(5)]

    assert waste(usage(*nodes)) == [
        ("Idle", "NodeGroup/big", 24),
        ("Unavailable", "NodeGroup/big", 16),
    ]


def test_waste_is_ranked_by_cost_and_not_by_devices():
    nodes = plain_node("cheap", {GPU: 8}), plain_node("dear", {GPU: 1})

    report = usage(*nodes, node_groups(cheap={"price": 1}, dear={"price": 2}))

    assert [owner for _, owner, _ in waste(report)] == ["NodeGroup/dear", "NodeGroup/cheap"]


@pytest.mark.parametrize(("namespace", "items"), [("default", 1), ("other", 0)])
def test_namespace_sees_only_its_own_waste(namespace, items):
    cluster = cloud_node("a", P5, 8), holder("p", "a", 1, main=CRASHING)
    other = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "other"}}

    assert len(usage(*cluster, other, flags=("-n", namespace))["waste"]) == items


def test_anonymized_snapshot_has_the_same_bill(tmp_path, capsys):
    pods = holder("p", "a", 1, main=CRASHING), holder("q", "a", 2, proxy=RUNNING, main=exited(0))
    cluster = cloud_node("a", P5, 8), cloud_node("b", P5, 0), *pods
    (tmp_path / "in.json").write_text(json.dumps({"kind": "List", "items": cluster}))

    assert run(["snapshot", "-f", str(tmp_path / "in.json"), "--anonymize"]) == 0

    assert usage(*json.loads(capsys.readouterr().out)["items"])["bill"] == usage(*cluster)["bill"]


def test_the_dearest_unused_workloads_are_listed_below_dearer_waste():
    report = usage(*(cloud_node(f"pool{n}-0", P5, 8) for n in range(12)))
    for item in report["waste"][8:]:
        item["kind"] = "Unused"

    lines = waste_table(msgspec.convert(report, UsageReport), TableStyle())

    kinds = [line.split()[0] for line in map(click.unstyle, lines[1::2])]
    assert kinds == [*["Idle"] * 6, *["Unused"] * 3, "..."]


def test_long_owner_stays_whole_on_a_narrow_terminal():
    name = "ip-10-140-131-113.eu-central-1.compute.internal"
    report = msgspec.convert(usage(cloud_node(name, P5, 0)), UsageReport)

    lines = [click.unstyle(line) for line in waste_table(report, TableStyle(width=80))]

    assert max(map(len, lines)) <= 80
    assert f"  Node/{name}" in lines


@pytest.mark.parametrize("idle", [0, 1])
def test_one_row_states_the_saving_of_a_pool(idle):
    cordoned = cloud_node("a-0", P5, 8) | {"spec": {"unschedulable": True}}

    report = usage(cordoned, *[cloud_node("a-1", P5, 8)][:idle])

    cost, saving = ("costs", "cost")[idle], f"{(1 + idle) * P5_MONTHLY:,.0f} USD per month"
    assert report["summary"].endswith(f"{cost} {saving} at list prices.")
    assert (
        sum(f"can go, and {cost} {saving} at list" in item["remedy"] for item in report["waste"])
        == 1
    )


def test_report_without_waste_says_that_use_was_not_measured():
    assert "--prometheus" in output(cloud_node("a", P5, 8), holder("p", "a", 8, main=RUNNING))
    assert "--prometheus" not in output(plain_node("cpu"))
