"""`headroom`, `usage` and the page count the devices that a generated cluster was given."""

import json
from collections import Counter

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from springtide.apps import headroom
from springtide.apps.ui.reports import ReportBuilder
from springtide.model.prices import HOURS_PER_MONTH
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput
from tests.support.builders import dra_manifests as dra
from tests.support.builders.device_holders import NO_PODS, waiting, with_containers
from tests.support.builders.gpu_clusters import GPU, hami_node, node_groups, plain_node, stored
from tests.support.builders.node_groups import decoded
from tests.support.builders.scale_down import pod_on_card
from tests.support.fakes.clock import FixedClock
from tests.support.harness.usage import usage_report
from tests.support.sampling import examples

NPU = "huawei.com/Ascend910"
DEVICES = 4


def kubelet_node(name, resource, units, healthy_units, labels=None):
    node = plain_node(name, {resource: units}, labels)
    node["status"]["allocatable"] = node["status"]["capacity"] | {resource: str(healthy_units)}
    return node


def whole(name, used, broken, resource=GPU):
    node = kubelet_node(name, resource, DEVICES, DEVICES - broken)
    return [node, *(stored(f"{name}-{n}", {resource: 1}, nodeName=name) for n in range(used))]


def time_sliced(name, used, broken):
    node = kubelet_node(name, GPU, 3 * DEVICES, 3 * (DEVICES - broken), {f"{GPU}.replicas": "3"})
    return [node, *whole(name, used, broken)[1:]]


def hami(name, used, broken):
    node = hami_node(name, DEVICES)
    key = "hami.io/node-nvidia-register"
    cards = json.loads(node["metadata"]["annotations"][key])
    for card in cards[DEVICES - broken :]:
        card["health"] = False
    node["metadata"]["annotations"][key] = json.dumps(cards)
    return [node, *(pod_on_card(f"{name}-{n}", name, 1000, card=n) for n in range(used))]


def claimed(name, used, broken):
    cards = [dra.gpu(name, index) for index in range(DEVICES)]
    for card in cards[DEVICES - broken :]:
        card["taints"] = [{"key": "example.com/xid", "effect": "NoSchedule"}]
    pods = [dra.claiming_pod(f"{name}-{n}", "gpu", nodeName=name) for n in range(used)]
    claims = [dra.allocated_claim(pod, [f"gpu-{n}"]) for n, pod in enumerate(pods)]
    return [plain_node(name), dra.resource_slice(name, cards), *pods, *claims]


def unnamed_chips(name, used, broken):
    return whole(name, used, broken, NPU)


def named_chips(name, used, broken):
    node, *pods = whole(name, used, broken, NPU)
    for chip, pod in enumerate(pods):
        pod["metadata"]["annotations"] = {NPU: f"Ascend910-{chip}"}
    return [node, *pods]


def static_vnpus(name, used, broken):
    node, *pods = whole(name, used, broken, f"{NPU}-2c")
    node["metadata"]["annotations"] = {"baseDeviceInfos": '{"Ascend910-0": {}}'}
    return [node, *pods]


MODELS = (whole, time_sliced, hami, claimed, unnamed_chips, named_chips, static_vnpus)
CLOSED = {
    "cordoned": {"unschedulable": True},
    "draining": {"taints": [{"key": "ToBeDeletedByClusterAutoscaler", "effect": "NoSchedule"}]},
}
NODES = st.tuples(
    st.sampled_from(MODELS),
    st.sampled_from(["ready", "ready", "not ready", *CLOSED]),
    st.integers(0, 3),
    st.integers(0, 1),
)


def node_objects(name, model, status, used, broken):
    node, *others = model(name, used, broken)
    node["spec"] |= CLOSED.get(status, {})
    if status == "not ready":
        node["status"]["conditions"] = [{"type": "Ready", "status": "Unknown"}]
    return [node, *others]


@pytest.mark.exhaustive
@settings(max_examples=examples(80))
@given(st.lists(NODES, min_size=1, max_size=4))
def test_all_reports_count_the_same_idle_and_unavailable_devices(nodes):
    objects, allocated, idle = [], 0, 0
    for number, (model, status, used, broken) in enumerate(nodes):
        objects += node_objects(f"node{number}", model, status, used, broken)
        allocated += used if status != "not ready" else 0
        idle += DEVICES - used - broken if status == "ready" else 0
    expected = allocated, idle, DEVICES * len(nodes) - allocated - idle
    cluster, policies = decoded(*objects), PlacementPolicies()

    total = usage_report(cluster).total
    request = headroom.HeadroomRequest(about=("given",))
    pools = headroom.run(cluster, request, clock=FixedClock()).pools
    page = ReportBuilder(policies, group_by_label="", previous=DecodedInput()).count(cluster)

    assert (total.allocated, total.idle, total.unavailable) == expected
    rows = [row for pool in pools for row in pool.devices]
    counts = [(sum(row.free_memory[:-1]), row.unused, row.unhealthy) for row in rows]
    assert tuple(map(sum, zip(*counts, strict=True))) == expected
    states = Counter(device.state for node in page["nodes"] for device in node.devices)
    assert (states["Allocated"], states["Idle"], states["Unavailable"]) == expected


def dead_driver(name, _used, _broken):
    return [plain_node(name, {}, {f"{GPU}.present": "true", f"{GPU}.count": str(DEVICES)})]


def one_shared_card(name, used, broken):
    node, *_ = hami(name, 0, broken)
    return [node, *(pod_on_card(f"{name}-{n}", name, 1000 * (n + 1)) for n in range(used))]


PRICED_NODES = st.tuples(
    st.sampled_from((*MODELS, dead_driver, one_shared_card)),
    st.sampled_from(["ready", "ready", "not ready", *CLOSED]),
    st.integers(0, 3),
    st.integers(0, 1),
    st.none() | st.sampled_from([0.526, 7, 55.04]),
    st.integers(0, 3),
)


def figures(*costs):
    fields = "devices", "unpriced_devices", "monthly_price"
    return pytest.approx([sum(getattr(c, field) for c in costs) for field in fields], abs=0.05)


@settings(max_examples=examples(80))
@given(st.lists(PRICED_NODES, min_size=1, max_size=4))
def test_states_add_up_to_the_bill_and_items_to_the_waste(nodes):
    objects, groups, stuck = [], {}, set()
    for number, (*shape, price, crashing) in enumerate(nodes):
        name = f"node{number}"
        groups[name] = {} if price is None else {"price": price}
        names = {f"{name}-{n}" for n in range(crashing)}
        for item in node_objects(name, *shape):
            if item["kind"] == "Pod" and item["metadata"]["name"] in names:
                states = {
                    c["name"]: waiting("CrashLoopBackOff") for c in item["spec"]["containers"]
                }
                item["status"] = with_containers(item, **states)["status"]
                stuck |= {name} if shape[1] != "not ready" else set()
            objects.append(item)
    prices = [group["price"] for group in groups.values() if group]
    paid = [
        DEVICES * len(nodes),
        DEVICES * (len(nodes) - len(prices)),
        sum(prices) * HOURS_PER_MONTH,
    ]

    report = usage_report(decoded(*objects, NO_PODS, node_groups(**groups)))

    bill, total = report.bill, report.total
    wasted = {"NotRunning": bill.not_running, "Idle": bill.idle, "Unavailable": bill.unavailable}
    assert paid == figures(bill.total)
    assert paid == figures(bill.running, *wasted.values())
    assert paid == figures(bill.running, bill.wasted)
    assert paid == figures(bill.running, *(item.cost for item in report.waste))
    for kind, cost in wasted.items():
        items = (item.cost for item in report.waste if item.kind == kind)
        assert [cost.devices, cost.unpriced_devices, cost.monthly_price] == figures(*items)
    assert (bill.idle.devices, bill.unavailable.devices) == (total.idle, total.unavailable)
    assert sum(row.known_price for row in report.models) == pytest.approx(sum(prices), abs=1e-4)
    assert {n for item in report.waste if item.kind == "NotRunning" for n in item.nodes} == stuck
    costs = [item.cost.monthly_price for item in report.waste]
    assert costs == sorted(costs, reverse=True)
