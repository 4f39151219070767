"""Bursts of pods through an unmodified kube-scheduler: placement, queueing and leaks."""

import json
from datetime import datetime
from itertools import pairwise
from pathlib import Path
from typing import Any, Final

import msgspec
import pytest

from springtide.engine.extender import DeviceScheduler, DeviceSchedulerSettings
from springtide.model.pod import Pod
from springtide.state.registry import PlacementPolicies, build_families
from springtide.wire.k8s import DecodeCache, decode_node, decode_pod
from tests.e2e.conftest import PlaneFactory
from tests.e2e.support import extender_process, objects
from tests.e2e.support.bulk import NODE_GRACE_S, create_all, metrics, running_nodes
from tests.e2e.support.commands import Object, PlaneOptions
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.node_fleet import running_fleet
from tests.support.fakes.kubernetes.behavior import NodeBehavior
from tests.support.fakes.kubernetes.live_fleet import CARDS, gpu_node
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port
from tools.soak import soak

NODES: Final = 50
PODS: Final = 500
BURST_PODS: Final = 8
SOAK_PODS: Final = 300
ALLOCATED: Final = "hami.io/vgpu-devices-allocated"
FAILED: Final = 'springtide_extender_binds_total{outcome="failed"}'
BOUND: Final = 'springtide_extender_binds_total{outcome="bound"}'
NEVER_CONGESTED: Final = """
apiVersion: springtide.io/v1alpha1
kind: ExtenderConfiguration
bindWaitTimeout: 10m
"""
"""With this timeout, the choice of nodes does not depend on this machine's speed."""
RESOLUTION_S: Final = 0.01
"""Resolution of the log's timestamps."""

pytestmark = pytest.mark.timeout(300)


def log_entries(log: Path, event: str) -> list[dict[str, Any]]:
    entries = (json.loads(line) for line in log.read_text(encoding="utf-8").splitlines())
    return [entry for entry in entries if entry["event"] == event]


def varied_pod(number: int) -> Object:
    """Return a pod with one of many different requests."""
    memory_mib = (1000, 2000, 5000, 8000, 20000)[number % 5]
    return extender_process.shared_gpu_pod(
        f"pod-{number}", memory_mib=memory_mib, cores=(0, 5, 10)[number % 3]
    )


def list_items(plane: ControlPlane, path: str) -> list[Object]:
    items: list[Object] = plane.request("GET", path)["items"]
    return items


def planned_placements(nodes: list[Object], pods: list[Pod]) -> dict[str, tuple[str, str]]:
    """Return the engine's node and devices by pod name, for pods that arrive in this order."""
    scheduler, cache, now_s = (
        DeviceScheduler(
            build_families(None, PlacementPolicies(node="spread")), DeviceSchedulerSettings()
        ),
        DecodeCache(),
        1.0,
    )
    for node in nodes:
        scheduler.update_node(decode_node(raw(node), cache), now_s=now_s)
    names = [node["metadata"]["name"] for node in nodes]
    placements = {}
    for pod in pods:
        result = scheduler.filter(pod, names, now_s=now_s)
        assert result.patch is not None, result
        placements[pod.name] = (result.node or "", result.patch.annotations[ALLOCATED] or "")
    return placements


def raw(value: Object) -> msgspec.Raw:
    return msgspec.Raw(json.dumps(value).encode())


def test_500_pods_over_50_nodes_go_where_the_engine_plans_them(
    planes: PlaneFactory, tmp_path: Path
) -> None:
    port, log = free_port(), tmp_path / "extender.log"
    plane_options = PlaneOptions(
        has_controllers=True,
        extenders=(extender_process.extender_config(port),),
        grace_s=NODE_GRACE_S,
    )
    plane = planes(plane_options)
    config = tmp_path / "extender.yaml"
    config.write_text(NEVER_CONGESTED)
    options = ["--node-scheduler-policy=spread", f"--config={config}"]

    with (
        extender_process.extender(plane, port, log, options=options),
        running_nodes(plane, NODES) as fleet,
    ):
        extender_process.wait_for_devices(port, NODES * CARDS)
        before = {node["metadata"]["name"]: node for node in list_items(plane, objects.NODES)}
        create_all(plane, objects.PODS, [varied_pod(number) for number in range(PODS)])
        eventually(lambda: len(fleet.admitted_s()), lambda count: count == PODS)
        samples = metrics(port)

    pods_by_uid = {pod["metadata"]["uid"]: pod for pod in list_items(plane, objects.PODS)}
    calls = log_entries(log, "filter")
    cache = DecodeCache()
    in_order = [decode_pod(raw(unscheduled(pods_by_uid[call["uid"]])), cache) for call in calls]
    assert {call["candidates"] for call in calls} == {NODES}
    assert len(in_order) == PODS
    assert samples.get(FAILED, 0.0) == 0
    assert planned_placements(list(before.values()), in_order) == {
        pod["metadata"]["name"]: (
            pod["spec"]["nodeName"],
            pod["metadata"]["annotations"][ALLOCATED],
        )
        for pod in pods_by_uid.values()
    }


def unscheduled(stored: Object) -> Object:
    """Return a pod as it was before it was scheduled."""
    metadata = {**stored["metadata"], "annotations": {}}
    return {**stored, "metadata": metadata, "spec": {**stored["spec"], "nodeName": ""}}


def test_8_concurrent_binds_to_one_node_are_serialized(
    planes: PlaneFactory, tmp_path: Path
) -> None:
    port, log = free_port(), tmp_path / "extender.log"
    plane = planes(
        PlaneOptions(has_controllers=True, extenders=(extender_process.extender_config(port),))
    )
    bodies = [
        extender_process.shared_gpu_pod(f"pod-{n}", memory_mib=1000, cores=5)
        for n in range(BURST_PODS)
    ]

    with running_fleet(plane, [gpu_node("only", cards=2)]) as fleet:
        # The lock is held long enough for all other binds to queue up.
        fleet.set_behavior("only", NodeBehavior(allocate_s=0.3))
        with extender_process.extender(plane, port, log):
            create_all(plane, objects.PODS, bodies)
            by_pod = eventually(
                lambda: objects.phases(plane),
                lambda by_pod: len(by_pod) == BURST_PODS and set(by_pod.values()) == {"Running"},
            )
            samples = metrics(port)

    binds = log_entries(log, "bind")
    starts_s = [
        datetime.fromisoformat(entry["time"]).timestamp() - entry["took_ms"] / 1e3
        for entry in binds
    ]
    waited = [entry for entry in binds if entry["took_ms"] > 300]
    assert len(by_pod) == BURST_PODS
    assert (samples[BOUND], samples.get(FAILED, 0.0)) == (BURST_PODS, 0.0)
    assert len(waited) >= BURST_PODS - 2
    assert all(earlier <= later + RESOLUTION_S for earlier, later in pairwise(starts_s))


@pytest.mark.linux
def test_pod_churn_leaks_nothing(programs: Path, tmp_path: Path) -> None:
    result = soak(programs, tmp_path, pods=SOAK_PODS, log=print)

    assert result.leaked == {}
    assert result.outcomes[BOUND] >= SOAK_PODS * 0.8
