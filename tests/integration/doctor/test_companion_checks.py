"""`doctor` reports what lets a companion and the other autoscaler buy a node for the same pod."""

import json

import pytest
from msgspec.structs import replace

from springtide.apps.doctor.companion_checks import check_double_purchases
from springtide.base.timestamps import parse_timestamp
from springtide.model.node_labels import INSTANCE_TYPE, KARPENTER_CAPACITY_TYPE, ZONE
from springtide.wire.documents import decode
from springtide.wire.source import InputSource
from tests.support.builders.pools import GPU, custom, node_pool
from tests.support.builders.shared_cards import (
    CORES,
    KARPENTER,
    MEMORY,
    companion_status,
    stock_status,
    used_node,
)
from tests.support.builders.statuses import NOON

POOL = node_pool((INSTANCE_TYPE, "In", "g4dn.xlarge"), (KARPENTER_CAPACITY_TYPE, "In", "spot"))
BESIDE_KARPENTER = companion_status("gpu", label=KARPENTER)
FAMILY = "karpenter.k8s.aws/instance-family"
TOO_LARGE = {"version": 1, "error": "they are too large for a ConfigMap"}


def findings(*objects):
    decoded = decode([InputSource("input", json.dumps(objects).encode())])
    now_s = parse_timestamp(NOON) + 60
    return list(check_double_purchases(replace(decoded, read_at_s=now_s)))


def node(totals, *, annotations=None, **options):
    item = used_node(0, **options)[0]
    item["status"]["allocatable"].update(totals)
    if annotations is not None:
        item["metadata"]["annotations"] = annotations
    return item


def status_with(**published):
    status = companion_status()
    status["data"]["groups"] = json.dumps(published)
    return status


def standalone(name):
    status = status_with(version=1, objects=json.loads(RUNNING["data"]["groups"])["objects"])
    status["metadata"]["name"] = name
    return status


def overlay(*terms, capacity=None, **metadata):
    requirements = [{"key": key, "operator": op, "values": values} for key, op, *values in terms]
    spec = {"capacity": capacity or {MEMORY: "15360"}, "requirements": requirements}
    return custom("karpenter.sh/v1alpha1", "NodeOverlay", "cards", spec, **metadata)


TOTALS = node({MEMORY: "15360", CORES: "100"})
RUNNING = companion_status()
HEALTHY = {
    "totals without a companion": [TOTALS, stock_status()],
    "companion without totals": [node({}), RUNNING],
    "totals of a removed plugin": [node({MEMORY: "0", CORES: "0"}), RUNNING],
    "standalone": [TOTALS, standalone("cluster-autoscaler-status")],
    "standalone with a companion's ConfigMap": [TOTALS, standalone("springtide-autoscaler-status")],
    "standalone with unknown groups": [TOTALS, status_with(**TOO_LARGE)],
    "stopped companion": [TOTALS, companion_status(minutes=-6)],
    "paused companion": [TOTALS, companion_status(message="Paused.")],
    "totals outside its groups": [node({}), node({MEMORY: "1"}, pool="a100"), RUNNING],
    "totals without HAMi": [node({MEMORY: "1"}, annotations={}), RUNNING],
    "totals that HAMi needs": [
        node({"cambricon.com/mlu.smlu.vcore": "100", "cambricon.com/mlu.smlu.vmemory": "96"}),
        RUNNING,
    ],
    "totals on Karpenter's node": [
        node({MEMORY: "1"}, pool="gpu", label=KARPENTER),
        POOL,
        BESIDE_KARPENTER,
    ],
    "overlay without a companion": [POOL, overlay()],
    "overlay outside its groups": [POOL, overlay(), companion_status("a10", label=KARPENTER)],
}
HARMLESS_OVERLAYS = {
    "slices": overlay(capacity={GPU: "10"}),
    "Neuron cores": overlay(capacity={"aws.amazon.com/neuroncore": "2"}),
    "zero": overlay(capacity={MEMORY: "0"}),
    "feature gate off": overlay(generation=1),
    "another pool": overlay((KARPENTER, "In", "other")),
    "another type": overlay((INSTANCE_TYPE, "In", "p4d.24xlarge")),
    "another family": overlay((FAMILY, "NotIn", "g4dn")),
    "another capacity type": overlay((KARPENTER_CAPACITY_TYPE, "In", "on-demand")),
}


def test_totals_in_a_companions_group_are_a_finding():
    (finding,) = findings(TOTALS, RUNNING)

    assert (finding.check, finding.object) == ("autoscaler", "Node/t4-0")
    assert f"{CORES} and {MEMORY}, so Cluster Autoscaler and" in finding.message
    assert "mockDevicePlugin.enabled=false" in finding.remedy
    assert "devicePlugin.reportNodeCapacity=false" in finding.remedy


@pytest.mark.parametrize("objects", HEALTHY.values(), ids=HEALTHY)
def test_nothing_is_found_if_only_one_autoscaler_buys(objects):
    assert findings(*objects) == []


def test_all_nodes_count_if_the_companions_groups_are_unknown():
    status = status_with(**TOO_LARGE, isCompanion=True)

    (finding,) = findings(TOTALS, node({MEMORY: "1"}, pool="z"), status)

    assert finding.message.endswith("The same applies to z-0.")


def test_totals_are_found_under_their_configured_names():
    config = {"nvidia": {"resourceCountName": GPU, "resourceMemoryName": "example.com/vram"}}
    config_map = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "hami-scheduler-device", "namespace": "kube-system"},
        "data": {"device-config.yaml": json.dumps(config)},
    }

    (finding,) = findings(node({"example.com/vram": "1", MEMORY: "1"}), RUNNING, config_map)

    assert finding.message.startswith("It advertises example.com/vram, so")


@pytest.mark.parametrize(
    ("registration", "total"),
    [
        ("hami.io/node-dcu-register", "hygon.com/dcumem"),
        ("hami.io/node-register-Ascend910B3", "huawei.com/Ascend910B3-memory"),
    ],
)
def test_other_vendors_are_told_only_of_the_mock_plugin(registration, total):
    (finding,) = findings(node({total: "1"}, annotations={registration: ""}), RUNNING)

    assert total in finding.message
    assert "set mockDevicePlugin.enabled=false. Then" in finding.remedy


@pytest.mark.parametrize(
    "terms",
    [
        [],
        [(KARPENTER, "In", "gpu")],
        [(FAMILY, "In", "g4dn")],
        [(KARPENTER_CAPACITY_TYPE, "In", "spot"), (ZONE, "In", "a")],
    ],
)
def test_overlay_of_a_companions_empty_pool_is_a_finding(terms):
    (finding,) = findings(POOL, overlay(*terms), BESIDE_KARPENTER)

    assert (finding.check, finding.object) == ("autoscaler", "NodeOverlay/cards")
    assert f"{MEMORY} to new nodes of 1 NodePool (gpu), so Karpenter and" in finding.message
    assert finding.remedy.startswith(f"Remove {MEMORY} from its spec.capacity.")


@pytest.mark.parametrize("item", HARMLESS_OVERLAYS.values(), ids=HARMLESS_OVERLAYS)
def test_overlay_that_gives_the_pool_no_totals_is_no_finding(item):
    assert findings(POOL, item, BESIDE_KARPENTER) == []
