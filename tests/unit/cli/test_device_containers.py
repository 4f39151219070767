"""The reports tell accelerators from the other things that a container can request."""

import json
import re

import pytest

from tests.support.builders import kueue
from tests.support.builders.device_holders import (
    RUNNING,
    at_noon,
    finished_ray_job,
    on_the_day,
    waiting,
    with_containers,
)
from tests.support.builders.dra_manifests import (
    allocated_claim,
    claiming_pod,
    device_class,
    gpu,
    resource_slice,
)
from tests.support.builders.gpu_clusters import GPU, plain_node, stored
from tests.support.builders.scale_down import invoke, report_of

CRASHING = waiting("CrashLoopBackOff")
FUSE, RDMA, UNKNOWN = "smarter-devices/fuse", "example.com/rdma", "example.com/widget"
MLU = "cambricon.com/mlu"
CLAIM = {"claims": [{"name": "gpu"}]}


def limit(resource, amount=1):
    return {"limits": {resource: str(amount)}}


def cluster(trainer, uploader, *, driver="gpu.nvidia.com", **states):
    """Return a pod with two containers that have these resources. An empty `driver` means no claim."""
    pod = (
        claiming_pod("train", "gpu", nodeName="a") if driver else stored("train", {}, nodeName="a")
    )
    pod["spec"]["containers"] = [
        {"name": "trainer", "resources": trainer},
        {"name": "uploader", "resources": uploader},
    ]
    pod = with_containers(
        pod, trainer=states.get("training", RUNNING), uploader=states.get("uploading", RUNNING)
    )
    items = [at_noon(plain_node("a", trainer.get("limits", {}) | {FUSE: 1, UNKNOWN: 1})), pod]
    if driver:
        devices = resource_slice("a", [gpu("a", 0)], driver=driver)
        items += [device_class(), devices, allocated_claim(pod, ["gpu-0"], driver=driver)]
    return {"kind": "List", "items": items}


def is_waste(objects):
    return bool(report_of("usage", objects)["waste"])


def why(items, *names):
    return " ".join(invoke("why", {"kind": "List", "items": items}, *names).stdout.split())


@pytest.mark.parametrize(
    ("trainer", "uploader", "driver"),
    [
        (CLAIM, limit(FUSE), "gpu.nvidia.com"),
        (CLAIM, {}, "gpu.nvidia.com"),
        (limit(GPU), limit(GPU, 0), ""),
        (limit(GPU), CLAIM, "dra.net"),
    ],
)
def test_only_the_container_with_the_accelerator_decides_on_waste(trainer, uploader, driver):
    assert is_waste(cluster(trainer, uploader, driver=driver, training=CRASHING))
    assert not is_waste(cluster(trainer, uploader, driver=driver, uploading=CRASHING))
    assert not is_waste(cluster(trainer, uploader, driver=driver))


@pytest.mark.parametrize("trainer", [CLAIM, {}], ids=["named claim", "claim of no container"])
def test_pod_in_doubt_is_waste_only_once_all_containers_have_stopped(trainer):
    assert not is_waste(cluster(trainer, limit(UNKNOWN), training=CRASHING))
    assert not is_waste(cluster(trainer, limit(UNKNOWN), uploading=CRASHING))
    assert is_waste(cluster(trainer, limit(UNKNOWN), training=CRASHING, uploading=CRASHING))


@pytest.mark.parametrize("flags", [(), ("--anonymize",)])
def test_snapshot_keeps_which_container_uses_a_claim(flags):
    def saved(objects):
        return json.loads(invoke("snapshot", objects, *flags).stdout)

    assert is_waste(saved(cluster(CLAIM, {}, training=CRASHING)))
    assert not is_waste(saved(cluster(CLAIM, limit(FUSE), uploading=CRASHING)))


@pytest.mark.parametrize(
    ("trainer", "driver", "has_devices"),
    [
        (CLAIM, "gpu.nvidia.com", True),
        (limit(MLU), "", True),
        (CLAIM, "dra.net", False),
        (limit(FUSE), "", False),
        (limit(UNKNOWN), "", False),
    ],
)
def test_why_reports_a_stopped_container_only_with_an_accelerator(trainer, driver, has_devices):
    done = {"terminated": {"exitCode": 0, "finishedAt": on_the_day("10:00")}}
    completed = cluster(trainer, {}, driver=driver, training=done)["items"]
    crashed = crashing("training", trainer=trainer, driver=driver)["items"]

    assert ("uploader keeps running" in why(completed, "train")) is has_devices
    assert ("train" in why(crashed)) is has_devices


def test_finished_job_is_left_over_with_the_devices_of_an_unknown_vendor():
    items = [at_noon(plain_node("a", {GPU: 1})), *finished_ray_job("a", 1)]
    text = why(json.loads(json.dumps(items).replace(GPU, MLU)), "rayjob/tune")

    assert "Delete the RayJob" in text


def test_queue_names_missing_accelerators_before_network_devices():
    groups = kueue.resource_groups({"a": 1})
    groups[0]["coveredResources"].append(RDMA)
    groups[0]["flavors"][0]["resources"].append({"name": RDMA, "nominalQuota": 1})
    holder = kueue.running("first", "team", "a")
    holder["spec"]["podSets"][0]["template"] = kueue.template(1, requests={RDMA: 1})
    (assignment,) = holder["status"]["admission"]["podSetAssignments"]
    assignment["flavors"][RDMA], assignment["resourceUsage"][RDMA] = "a", 1
    queue = kueue.queue("team", {}, resourceGroups=groups)
    job = kueue.job("second", "team", pod={"requests": {RDMA: 1}})

    text = why([plain_node("a", {GPU: 8, RDMA: 8}), kueue.flavor("a"), *queue, holder, job])

    assert re.findall(r"1 more (\S+)", text)[0].lower().endswith("gpu"), text


def test_nearest_node_is_the_one_that_has_the_accelerators():
    nodes = [plain_node("a", {GPU: 1, RDMA: 2}), plain_node("b", {GPU: 2, RDMA: 1})]

    assert f"needs 2 {RDMA}" in why([*nodes, stored("train", {GPU: 2, RDMA: 2})], "train")


def crashing(*names, trainer=CLAIM, driver="gpu.nvidia.com"):
    objects = cluster(trainer, {}, driver=driver, **dict.fromkeys(names, CRASHING))
    crash = {"terminated": {"exitCode": 1, "finishedAt": on_the_day("11:59")}}
    for status in objects["items"][1]["status"]["containerStatuses"]:
        if status["state"] == CRASHING:
            status |= {"restartCount": 9, "lastState": crash}
    return objects


@pytest.mark.parametrize(
    ("names", "text", "code"),
    [
        (["uploading"], "runs on node a, but a sidecar crashes: container uploader", 0),
        (["training"], "is not running on node a: container trainer", 1),
        (["training", "uploading"], "is not running on node a: container trainer", 1),
    ],
)
def test_bare_why_fails_only_if_the_container_with_the_device_crashes(names, text, code):
    objects = crashing(*names)
    listed = invoke("why", objects, "-o", "name")

    assert text in why(objects["items"])
    assert (listed.exit_code, "train" in listed.stdout) == (code, bool(code))


def test_named_pod_fails_why_with_a_crashing_sidecar():
    result = invoke("why", crashing("uploading"), "train")

    assert (result.exit_code, "a sidecar crashes" in result.stdout) == (1, True)


def test_container_is_not_called_a_sidecar_if_nothing_tells_which_one_works():
    objects = crashing("uploading", trainer={}, driver="")

    assert "runs only in part on node a: container uploader" in why(objects["items"], "train")
