"""A pod that selects the label of its booking waits for the autoscaler, not for its owner."""

import pytest

from tests.support.builders.queued_jobs import gpu_node, gpu_pool, pod_spec
from tests.support.builders.statuses import NOON, at
from tests.support.harness.reports import Reports

LABEL = "springtide.io/booking"
ALLOW_ALL = ("--allow-waiting", "--allow-incomplete")


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


def node(name, booking="", ready_s=36_000):
    result = gpu_node(name, **({LABEL: booking} if booking else {}))
    times = {"lastHeartbeatTime": NOON, "lastTransitionTime": at(-ready_s / 60)}
    result["status"]["conditions"][0] |= times
    return result


def pod(name, booking="", *, gpus=8, on="", waited_s=10, **spec):
    since = at(-waited_s / 60)
    spec = pod_spec(gpus, **spec) | {"nodeSelector": {LABEL: booking} if booking else {}}
    rejection = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    rejection |= {"lastTransitionTime": since, "message": "0/9 nodes are available: no match."}
    status = {"phase": "Pending", "conditions": [rejection]}
    if on:
        spec["nodeName"], status = on, {"phase": "Running", "startTime": since}
    owner = {"kind": "Job", "name": name, "uid": f"job-{name}", "controller": True}
    metadata = {"name": f"{name}-0", "namespace": "ml", "uid": name, "creationTimestamp": since}
    metadata["ownerReferences"] = [owner]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec, "status": status}


def answer(reports, objects, *arguments, command="why"):
    code, text = reports.text(command, objects, "-n", "ml", *arguments)
    return code, " ".join(text.split())


@pytest.mark.parametrize("name", [("pod/w-0",), ("job/w",), ()], ids=["pod", "job", "all"])
def test_the_autoscaler_owes_a_replacement_its_label(reports, name):
    code, text = answer(reports, [node("a"), pod("w", "v1-7")], *name)

    assert (code, f"the autoscaler has yet to put {LABEL}=v1-7 on a node" in text) == (1, True)
    assert ("selector" not in text, "scheduler reports" not in text) == (True, True), text


@pytest.mark.parametrize("name", ["pod/w-0", "job/w"])
@pytest.mark.parametrize(
    ("waited_s", "ready_s", "is_late"), [(119, 9000, False), (121, 9000, True), (9000, 119, False)]
)
def test_the_label_is_overdue_two_minutes_after_a_node_has_room(
    reports, name, waited_s, ready_s, is_late
):
    objects = [node("a", ready_s=ready_s), pod("w", "v1-7", waited_s=waited_s)]

    code, text = answer(reports, objects, name, *ALLOW_ALL)

    assert ("stuck: the autoscaler has not labelled a node for it" in text) == is_late, text
    assert ("stuck" in text, code) == (is_late, int(is_late))


def test_nothing_is_owed_while_a_node_with_the_label_has_room(reports):
    waiting = pod("w", "v1-7")
    del waiting["status"]["conditions"]

    _, text = answer(reports, [node("a", "v1-7"), node("b"), waiting], "job/w")

    assert ("starts now" in text, "autoscaler" in text) == (True, False), text


@pytest.mark.parametrize(
    ("booking", "gpus"), [("", 8), ("v1-8", 1)], ids=["full", "label of another job"]
)
@pytest.mark.parametrize(("size", "verdict"), [(1, "WaitsForNodes"), (2, "StartsAfterScaleUp")])
def test_a_replacement_without_room_waits_like_any_pod(reports, booking, gpus, size, verdict):
    holder = pod("other", booking, gpus=gpus, on="a")
    objects = [node("a", booking), gpu_pool(size), holder, pod("w", "v1-7", gpus=4, priority=9)]

    job = reports.job(objects, "-n", "ml", "job/w")

    assert (job["verdict"], job["overdue"]) == (verdict, None)
    assert not [item for item in job["advice"] if item["kind"].startswith("Drop")]


def test_plan_adds_the_node_that_the_autoscaler_would(reports):
    objects = [node("a", "v1-7"), gpu_pool(2), pod("old", "v1-7", on="a"), pod("w", "v1-7")]

    code, text = answer(reports, objects, command="plan")

    assert (code, "Adding 1 node to gpu lets it run" in text) == (0, True), text
