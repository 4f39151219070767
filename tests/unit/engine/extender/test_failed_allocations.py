"""What a pod leaves behind when it fails its admission: a paused node, a lock, and taken devices."""

import pytest
from msgspec.structs import replace

from springtide.base.annotations import BIND_PHASE, NODE_LOCK
from springtide.engine.extender import DeviceSchedulerSettings, PatchPod
from springtide.engine.extender.bind_delays import FIRST_PAUSE_S
from springtide.engine.extender.kubelet_admissions import DELETION_GRACE_S
from springtide.model.pod import Pod, StatusReason
from springtide.vendors.nvidia.codec import TO_ALLOCATE
from tests.support.builders.records import card, pod
from tests.support.harness.device_scheduler import SchedulerCluster, gpu_node, stored, used

TAKEN = {"GPU-a": (1, 1000, 0)}


def gpu_pod(name: str, node: str = "") -> Pod:
    return replace(stored(pod(name, gpu=1, gpumem=1000)), node_name=node)


def one_node(*, wait_s: float = 28.0, writes_at_bind: bool = False) -> SchedulerCluster:
    settings = DeviceSchedulerSettings(single_wait_s=wait_s, writes_at_bind=writes_at_bind)
    cluster = SchedulerCluster(settings)
    cluster.add(gpu_node("n1", card("GPU-a")))
    cluster.create(replace(pod("daemon"), node_name="n1", phase="Running"))
    return cluster


def schedule(cluster: SchedulerCluster, name: str) -> str | None:
    assert cluster.filter(gpu_pod(name)).node == "n1"
    return cluster.bind(f"default/{name}", "n1")


def reject(cluster: SchedulerCluster, name: str) -> None:
    reason = StatusReason(reason="UnexpectedAdmissionError")
    cluster.update_pod(f"default/{name}", phase="Failed", status_reason=reason)


def consume(cluster: SchedulerCluster, name: str, phase: str = "failed") -> None:
    uid = f"default/{name}"
    served = {TO_ALLOCATE: ";", BIND_PHASE: phase}
    cluster.update_pod(uid, annotations={**cluster.pods[uid].annotations, **served})


def start_stray(cluster: SchedulerCluster, name: str = "stray") -> None:
    cluster.create(replace(gpu_pod(name, "n1"), phase="Running"))


def test_failed_allocation_returns_the_queued_binds_and_pauses_the_node() -> None:
    cluster = one_node()
    for name in "abc":
        schedule(cluster, name)

    reject(cluster, "a")
    returned = {cluster.bind_results[f"default/{name}"] for name in "bc"}
    schedule(cluster, "b")
    cluster.wait(FIRST_PAUSE_S - 1)
    before = cluster.bind_results.get("default/b")
    cluster.wait(1)

    assert returned == {"an allocation has just failed on node n1; the pod will be rescheduled"}
    assert (before, cluster.bind_results["default/b"]) == (None, "")


def test_bind_that_times_out_names_the_pause() -> None:
    cluster = one_node(wait_s=3)
    schedule(cluster, "a")
    reject(cluster, "a")
    schedule(cluster, "b")

    cluster.wait(3)

    error = "timed out after 3s: node n1 is paused after a failed allocation"
    assert cluster.bind_results["default/b"] == error


def test_rejected_stray_pod_does_not_pause_the_node() -> None:
    cluster = one_node()
    cluster.create(gpu_pod("stray", "n1"))
    reject(cluster, "stray")

    assert schedule(cluster, "a") == ""


@pytest.mark.parametrize("writes_at_bind", [False, True])
def test_waiting_bind_fails_if_its_node_has_lost_its_devices(*, writes_at_bind: bool) -> None:
    cluster = one_node(writes_at_bind=writes_at_bind)
    schedule(cluster, "a")
    reject(cluster, "a")
    schedule(cluster, "b")

    cluster.add(gpu_node("n1", card("GPU-a"), count=0))
    cluster.wait(FIRST_PAUSE_S)

    assert cluster.bind_results["default/b"].startswith("node n1 has lost its devices")
    assert NODE_LOCK not in cluster.nodes["n1"].annotations


@pytest.mark.parametrize("has_failed", [False, True])
def test_pending_pod_does_not_inherit_the_lock_of_an_earlier_pod_of_its_name(
    *, has_failed: bool
) -> None:
    cluster = one_node()
    schedule(cluster, "a")
    if has_failed:
        reject(cluster, "a")
    cluster.delete("default/a")
    cluster.create(replace(gpu_pod("a"), uid="second"))

    schedule(cluster, "b")
    cluster.wait(max(FIRST_PAUSE_S, DELETION_GRACE_S))

    assert cluster.bind_results["default/b"] == ""


@pytest.mark.parametrize("end", ["rejected", "deleted", "rejected and deleted"])
def test_consumed_devices_stay_charged_until_the_last_stray_pod_ends(end: str) -> None:
    cluster = one_node()
    schedule(cluster, "a")
    start_stray(cluster, "one")
    start_stray(cluster, "two")
    consume(cluster, "a")

    if "rejected" in end:
        reject(cluster, "a")
    if "deleted" in end:
        cluster.delete("default/a")
    cluster.delete("default/one")
    before = cluster.used("n1"), cluster.quota("default")
    cluster.update_pod("default/two", phase="Succeeded")

    assert before == (TAKEN, {})
    assert cluster.used("n1") == {}
    assert not list(cluster.scheduler.allocations.all())


@pytest.mark.parametrize("is_stray_first", [False, True])
def test_restarted_scheduler_charges_the_devices_of_a_rejected_pod(*, is_stray_first: bool) -> None:
    cluster = one_node()
    if is_stray_first:
        start_stray(cluster)
    schedule(cluster, "a")
    start_stray(cluster)
    consume(cluster, "a")
    reject(cluster, "a")

    assert used(cluster.rebuilt(), "n1") == TAKEN


@pytest.mark.parametrize("case", ["no stray pod", "not consumed", "has run"])
def test_devices_that_no_stray_pod_can_have_are_released(case: str) -> None:
    cluster = one_node()
    schedule(cluster, "a")
    if case != "no stray pod":
        start_stray(cluster)
    if case != "not consumed":
        consume(cluster, "a", "success")

    if case == "has run":
        cluster.update_pod("default/a", phase="Running")
    else:
        reject(cluster, "a")
    cluster.delete("default/a")

    assert cluster.used("n1") == {}


def test_pod_whose_devices_are_consumed_before_its_bind_is_scheduled_again() -> None:
    cluster = one_node()
    cluster.filter(gpu_pod("a"))
    start_stray(cluster)
    consume(cluster, "a", "success")

    error = cluster.bind("default/a", "n1")
    before = cluster.used("n1")

    assert error is not None
    assert error.startswith("the pod's devices were given to another pod")
    assert (before, schedule(cluster, "a")) == (TAKEN, "")


def test_bind_does_not_write_the_devices_again_that_its_filter_has_written() -> None:
    cluster = one_node(writes_at_bind=True)
    cluster.filter(gpu_pod("a"))
    cluster.fail_bind_without_cleanup("default/a", "n1")
    cluster.executed.clear()

    assert schedule(cluster, "a") == ""

    patches = [command for command in cluster.executed if isinstance(command, PatchPod)]
    assert sum(bool(patch.annotations.get(TO_ALLOCATE)) for patch in patches) == 1
