"""How many cards a node has, and their state when its plugin or the node itself is not up."""

import json

import pytest

from springtide.apps.ui.attention import attention
from springtide.apps.usage.devices import DeviceLister
from springtide.state.cluster_state import build_cluster_state
from tests.property.test_device_counts import (
    DEVICES,
    claimed,
    hami,
    named_chips,
    time_sliced,
    unnamed_chips,
    whole,
)
from tests.support.builders.device_holders import (
    NO_PODS,
    RUNNING,
    at_noon,
    cloud_node,
    holder,
    on_the_day,
    waiting,
    with_containers,
)
from tests.support.builders.gpu_clusters import GPU, hami_node, node_groups
from tests.support.builders.node_groups import decoded
from tests.support.builders.scale_down import invoke, pod_on_card, report_of
from tests.support.harness.usage import usage_report

ONE_T4, FOUR_T4, EIGHT_H100 = "g4dn.xlarge", "g4dn.12xlarge", "p5.48xlarge"
COUNT, REPLICAS = f"{GPU}.count", f"{GPU}.replicas"


def ready(pod):
    return pod | {"status": pod["status"] | {"conditions": [{"type": "Ready", "status": "True"}]}}


def states(*items):
    """Return the allocated, idle and unavailable devices, on which `headroom` must agree."""
    objects = {"kind": "List", "items": items}
    total = report_of("usage", objects)["total"]
    rows = [row for pool in report_of("headroom", objects)["pools"] for row in pool["devices"]]
    counts = total["allocated"], total["idle"], total["unavailable"]
    assert counts == (
        sum(sum(row["freeMemory"][:-1]) for row in rows),
        sum(row["unused"] for row in rows),
        sum(row["unhealthy"] for row in rows),
    )
    return counts


def offering(node, capacity, allocatable):
    status = node["status"]
    status["capacity"] = status["capacity"] | {GPU: str(capacity)}
    status["allocatable"] = status["allocatable"] | {GPU: str(allocatable)}
    return node


@pytest.mark.parametrize(
    ("instance_type", "units", "labels", "expected"),
    [
        (ONE_T4, 10, {}, (1, 0, 0)),
        (ONE_T4, 300, {}, (1, 0, 0)),
        (ONE_T4, 10, {COUNT: "1", REPLICAS: "1"}, (1, 0, 0)),
        (ONE_T4, 10, {REPLICAS: "4"}, (1, 0, 0)),
        (FOUR_T4, 4, {}, (1, 3, 0)),
        (FOUR_T4, 5, {}, (1, 3, 0)),
        (FOUR_T4, 8, {REPLICAS: "10"}, (1, 3, 0)),
        (FOUR_T4, 4, {COUNT: "4", REPLICAS: "2"}, (1, 3, 0)),
        (FOUR_T4, 4, {COUNT: "2", REPLICAS: "2"}, (1, 1, 2)),
        (FOUR_T4, 30, {REPLICAS: "10"}, (1, 2, 1)),
        ("own", 10, {COUNT: "2"}, (1, 1, 0)),
        ("own", 10, {}, (1, 9, 0)),
        (EIGHT_H100, 56, {f"{GPU}.product": "NVIDIA-H100-MIG-1g.10gb"}, (1, 55, 0)),
        (EIGHT_H100, 56, {"nvidia.com/mig.config": "all-1g.10gb"}, (1, 55, 0)),
        (EIGHT_H100, 56, {"nvidia.com/mig.config": "all-disabled"}, (1, 7, 0)),
        ("a2-highgpu-1g", 7, {"cloud.google.com/gke-gpu-partition-size": "1g.5gb"}, (1, 6, 0)),
    ],
)
def test_time_slices_do_not_count_as_cards(instance_type, units, labels, expected):
    items = cloud_node("a", instance_type, units, labels), holder("p", "a", 1)
    snapshot = json.loads(invoke("snapshot", {"kind": "List", "items": items}).stdout)

    assert states(*items) == expected
    assert report_of("usage", snapshot)["total"]["devices"] == sum(expected)


@pytest.mark.parametrize("model", [whole, time_sliced, hami, claimed, unnamed_chips, named_chips])
@pytest.mark.parametrize("is_ready", [True, False])
def test_unhealthy_device_is_allocated_only_if_its_pod_runs(model, is_ready):
    items = model("a", 2, DEVICES)
    items = [ready(item) if item["kind"] == "Pod" and is_ready else item for item in items]

    assert states(*items) == ((2, 0, 2) if is_ready else (0, 0, 4))


@pytest.mark.parametrize(
    ("instance_type", "capacity", "allocatable", "held", "expected"),
    [
        (EIGHT_H100, 8, 0, 8, (8, 0, 0)),
        (EIGHT_H100, 8, 7, 8, (8, 0, 0)),
        (EIGHT_H100, 0, 0, 6, (6, 0, 2)),
        (EIGHT_H100, 7, 7, 8, (8, 0, 0)),
        (EIGHT_H100, 7, 7, 6, (6, 1, 1)),
        (ONE_T4, 0, 0, 3, (1, 0, 0)),
        ("own", 0, 0, 6, (6, 0, 0)),
    ],
)
def test_running_pod_keeps_cards_that_are_no_longer_offered(
    instance_type, capacity, allocatable, held, expected
):
    node = offering(cloud_node("a", instance_type, 0), capacity, allocatable)
    pod = ready(holder("p", "a", held))

    assert states(node, pod) == expected
    (row,) = report_of("usage", {"kind": "List", "items": [node, pod]})["nodes"]
    assert (row["status"], row["remedy"]) == ("Degraded", "Check the driver and the device plugin.")


def test_running_pod_keeps_its_card_when_hamis_plugin_has_stopped():
    node, pod = hami_node("a", 2, is_down=True), ready(pod_on_card("p", "a", 1000, card=1))

    assert states(node, pod) == (1, 0, 1)
    (pool,) = report_of("headroom", {"kind": "List", "items": [node, pod]})["pools"]
    assert pool["devices"][0]["freeMemory"] == [1, 0, 0, 0, 0, 0]


def test_unhealthy_card_is_that_of_the_pod_that_crashes():
    node = offering(cloud_node("a", FOUR_T4, 4), 4, 3)
    crashing = holder("a-crashing", "a", 1, main=waiting("CrashLoopBackOff"))
    unready = with_containers(holder("b-working", "a", 3), main=RUNNING)

    assert states(node, crashing, unready) == (3, 0, 1)


def test_ready_pod_on_a_lost_node_does_not_run():
    node = cloud_node("a", ONE_T4, 1)
    node["status"]["conditions"] = [{"type": "Ready", "status": "Unknown"}]

    assert states(node, ready(holder("p", "a", 1))) == (0, 0, 1)


@pytest.mark.parametrize(
    ("created", "condition", "gpus", "is_dated", "is_starting"),
    [
        ("11:46", "True", 0, True, True),
        ("11:46", "False", 8, True, True),
        ("11:45", "True", 0, True, False),
        ("11:58", "True", 0, False, False),
        ("11:58", "True", 7, True, False),
        ("11:58", "Unknown", 0, True, False),
    ],
)
def test_young_node_without_devices_is_starting(created, condition, gpus, is_dated, is_starting):
    node = cloud_node("a", EIGHT_H100, gpus)
    node = at_noon(node) if is_dated else node
    node["metadata"]["creationTimestamp"] = on_the_day(created)
    node["status"]["conditions"][0]["status"] = condition
    cluster = decoded(node)

    (cells,) = DeviceLister().devices(cluster, build_cluster_state(cluster)).nodes
    alarms = attention(usage_report(cluster), [], None, None, None)

    assert cells.is_starting is is_starting
    assert ((cells.problem, cells.remedy) == ("It is starting.", "")) is is_starting
    assert bool(alarms) is not is_starting
    report = report_of("consolidate", [node, NO_PODS, node_groups(a={})])
    assert [item["reason"] for item in report["kept"]] == (
        ["NodeNotInitialized"] if is_starting else []
    )


@pytest.mark.parametrize(("created", "removable"), [("11:58", ["a-1"]), ("11:45", ["a-1", "a-2"])])
def test_starting_node_is_no_saving(created, removable):
    nodes = [at_noon(cloud_node("a-1", ONE_T4, 1)), at_noon(cloud_node("a-2", ONE_T4, 0))]
    for node in nodes:
        node["metadata"]["creationTimestamp"] = on_the_day(created)
    objects = [*nodes, NO_PODS, node_groups(a={"price": 1})]

    report = report_of("consolidate", objects)

    assert sorted(item["name"] for item in report["removable"]) == removable
    assert f"Removing {len(removable)} node" in " ".join(invoke("usage", objects).stdout.split())
