"""Fake nodes on an in-memory cluster, in virtual time."""

import asyncio
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime, timedelta

import pytest

from springtide.model.device import Device
from springtide.runtime.virtual_time import LoopClock, run
from tests.support.fakes.kubernetes.api_objects import FakeNode
from tests.support.fakes.kubernetes.behavior import (
    ALLOCATES,
    HEALTHY,
    RUN_S,
    START_S,
    NodeBehavior,
    PluginBehavior,
)
from tests.support.fakes.kubernetes.device_plugin import LOCK, NVIDIA, REAL_QPS, Devices, Family
from tests.support.fakes.kubernetes.fleet import NodeFleet
from tests.support.fakes.kubernetes.heartbeat import NAMESPACE
from tests.support.fakes.kubernetes.kubelet_client import MemoryKubeletClient
from tests.support.fakes.kubernetes.node_worker import NodeTiming
from tests.support.fakes.memory_cluster import LEASE_RESOURCE, MemoryCluster
from tests.support.fakes.object_store import Object, ObjectStore

BEGIN = datetime(2026, 11, 30, 20, tzinfo=UTC)
NODES, PODS = ("", "nodes"), ("", "pods")
PHASE = "hami.io/bind-phase"
ASCEND = Family(
    resource="huawei.com/Ascend910B",
    register="hami.io/node-register-Ascend910B",
    to_allocate="hami.io/Ascend910B-devices-to-allocate",
    handshake="hami.io/node-handshake-Ascend910B",
)
CARDS = (Device(id="GPU-a", slots=10, memory_mib=1000, cores=100, is_healthy=True),)


class FleetCluster:
    """An object store with a node fleet and test accessors."""

    def __init__(self, *nodes: FakeNode) -> None:
        self.store = ObjectStore()
        self.client = MemoryKubeletClient(self.store)
        timing = NodeTiming(clock=LoopClock(), now=self.now, beat_s=10, report_s=30)
        self.fleet = NodeFleet(MemoryCluster(self.store), self.client, nodes, timing=timing)

    def now(self) -> datetime:
        return BEGIN + timedelta(seconds=asyncio.get_running_loop().time())

    def pod(self, name: str) -> Object:
        return self.store.read(PODS, "t", name)

    def phase(self, name: str) -> str:
        return str(self.pod(name)["status"]["phase"])

    def node(self, name: str) -> Object:
        return self.store.read(NODES, "", name)

    def node_annotations(self, name: str) -> dict[str, str]:
        annotations = self.node(name)["metadata"].get("annotations", {})
        assert isinstance(annotations, dict)
        return annotations

    def annotate(self, name: str, **annotations: str | None) -> None:
        self.store.merge(NODES, "", name, {"metadata": {"annotations": annotations}})

    def create(self, name: str, *counts: int, node: str = "n", **annotations: str) -> None:
        """Create a pod that is bound, with a container for each count of cards."""
        containers = [
            {"name": f"c{index}", "resources": {"limits": {NVIDIA.resource: str(count)}}}
            for index, count in enumerate(counts or (0,))
        ]
        metadata = {"name": name, "namespace": "t", "annotations": annotations}
        spec = {"nodeName": node, "containers": containers}
        status = {"phase": "Pending"}
        body = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
        self.store.create(PODS, "t", {**body, "status": status})


def run_scenario(scenario: Callable[[FleetCluster], Awaitable[None]], *nodes: FakeNode) -> None:
    """Run a scenario against a fleet."""

    async def main() -> None:
        cluster = FleetCluster(*nodes)
        fleet = asyncio.create_task(cluster.fleet.run())
        await asyncio.sleep(1)
        await scenario(cluster)
        assert not fleet.done(), fleet.exception()
        fleet.cancel()
        await asyncio.gather(fleet, return_exceptions=True)

    run(main())


def gpu_node(*families: Family) -> FakeNode:
    devices = tuple(Devices(family=family, devices=CARDS) for family in families or (NVIDIA,))
    return FakeNode(name="n", devices=devices)


def test_nodes_keep_their_leases() -> None:
    async def scenario(cluster: FleetCluster) -> None:
        first = cluster.store.read(LEASE_RESOURCE, NAMESPACE, "n")["spec"]["renewTime"]
        await asyncio.sleep(25)
        later = cluster.store.read(LEASE_RESOURCE, NAMESPACE, "n")["spec"]["renewTime"]

        assert first == "2026-11-30T20:00:00.000000Z"
        assert later == "2026-11-30T20:00:20.000000Z"

    run_scenario(scenario, FakeNode(name="n"))


def test_a_silent_node_renews_nothing_and_reports_ready_afterwards() -> None:
    async def scenario(cluster: FleetCluster) -> None:
        await cluster.fleet.set_behavior("n", NodeBehavior(is_silent=True))
        await asyncio.sleep(60)
        silent = cluster.store.read(LEASE_RESOURCE, NAMESPACE, "n")["spec"]["renewTime"]
        unknown = {"conditions": [{"type": "Ready", "status": "Unknown"}]}
        cluster.store.merge(NODES, "", "n", {"status": unknown})
        await cluster.fleet.set_behavior("n", HEALTHY)
        await asyncio.sleep(1)

        assert silent == "2026-11-30T20:00:00.000000Z"
        assert cluster.node("n")["status"]["conditions"][0]["status"] == "True"

    run_scenario(scenario, FakeNode(name="n"))


def test_a_deleted_node_comes_back_when_it_joins() -> None:
    async def scenario(cluster: FleetCluster) -> None:
        cluster.store.delete(NODES, "", "n", {})
        await asyncio.sleep(60)
        after_delete = cluster.store.list_objects(NODES)
        await cluster.fleet.join("n")

        assert after_delete == []
        assert cluster.node("n")["status"]["conditions"][0]["status"] == "True"

    run_scenario(scenario, FakeNode(name="n"))


def test_pods_start_run_and_end() -> None:
    async def scenario(cluster: FleetCluster) -> None:
        cluster.create("p", **{START_S: "5", RUN_S: "10"})
        phases = []
        for _ in range(4):
            await asyncio.sleep(4)
            phases.append(cluster.phase("p"))

        assert phases == ["Pending", "Running", "Running", "Succeeded"]

    run_scenario(scenario, FakeNode(name="n"))


def test_pods_of_other_nodes_are_ignored() -> None:
    async def scenario(cluster: FleetCluster) -> None:
        cluster.create("p", node="elsewhere")
        await asyncio.sleep(10)

        assert cluster.phase("p") == "Pending"

    run_scenario(scenario, FakeNode(name="n"))


def test_status_write_is_retried_until_it_succeeds() -> None:
    async def scenario(cluster: FleetCluster) -> None:
        cluster.client.failures = 5
        cluster.create("p")
        await asyncio.sleep(10)

        assert cluster.phase("p") == "Running"

    run_scenario(scenario, FakeNode(name="n"))


def test_devices_are_registered_and_a_handshake_is_answered() -> None:
    async def scenario(cluster: FleetCluster) -> None:
        register = cluster.node_annotations("n")[ASCEND.register]
        cluster.annotate("n", **{ASCEND.handshake: "Requesting_2026-11-30 20:00:02"})
        await asyncio.sleep(31)

        assert "GPU-a" in register
        assert cluster.node_annotations("n")[ASCEND.handshake].startswith(
            "Reported_2026-11-30T20:00:3"
        )

    run_scenario(scenario, gpu_node(ASCEND))


def test_the_plugin_of_nvidia_answers_no_handshake() -> None:
    async def scenario(cluster: FleetCluster) -> None:
        cluster.annotate("n", **{"hami.io/node-handshake": "Requesting_2026-11-30 20:00:02"})
        await asyncio.sleep(100)

        assert cluster.node_annotations("n")["hami.io/node-handshake"].startswith("Requesting")

    run_scenario(scenario, gpu_node())


def test_a_plugin_that_reports_nothing_leaves_the_handshake_open() -> None:
    async def scenario(cluster: FleetCluster) -> None:
        await cluster.fleet.set_behavior("n", NodeBehavior(is_reporting=False))
        cluster.annotate("n", **{ASCEND.handshake: "Requesting_2026-11-30 20:00:02"})
        await asyncio.sleep(100)

        assert cluster.node_annotations("n")[ASCEND.handshake].startswith("Requesting")

    run_scenario(scenario, gpu_node(ASCEND))


@pytest.mark.virtual_time
async def test_a_fleet_has_started_only_once_its_devices_are_registered() -> None:
    cluster = FleetCluster(gpu_node())
    running = asyncio.create_task(cluster.fleet.run())
    async with asyncio.timeout(60):
        while not cluster.fleet.has_started():  # noqa: ASYNC110 - looks between any two steps
            await asyncio.sleep(0)
    annotations = cluster.node_annotations("n")
    running.cancel()

    assert NVIDIA.register in annotations


def bind_annotations(to_allocate: str) -> dict[str, str]:
    """Return the annotations that a scheduler writes before it binds."""
    return {
        NVIDIA.to_allocate: to_allocate,
        PHASE: "allocating",
        "hami.io/bind-time": "1",
        "hami.io/vgpu-node": "n",
    }


@pytest.mark.parametrize("is_locked", [True, False])
def test_devices_are_allocated_with_or_without_the_node_lock(*, is_locked: bool) -> None:
    async def scenario(cluster: FleetCluster) -> None:
        if is_locked:
            cluster.annotate("n", **{LOCK: "2026-11-30T20:00:01Z,t,p"})
        cluster.create("p", 1, 0, 1, **bind_annotations("GPU-a,NVIDIA,10,1:;;GPU-b,NVIDIA,10,1:;"))
        await asyncio.sleep(1)

        annotations = cluster.pod("p")["metadata"]["annotations"]
        assert cluster.phase("p") == "Running"
        assert (annotations[PHASE], annotations[NVIDIA.to_allocate]) == ("success", ";;;")
        assert LOCK not in cluster.node_annotations("n")

    run_scenario(scenario, gpu_node())


def test_lock_owner_gets_the_devices_whichever_pod_is_admitted() -> None:
    async def scenario(cluster: FleetCluster) -> None:
        cluster.create("owner", 1, node="", **bind_annotations("GPU-b,NVIDIA,10,1:;"))
        cluster.annotate("n", **{LOCK: "2026-11-30T20:00:01Z,t,owner"})
        cluster.create("p", 1, **bind_annotations("GPU-a,NVIDIA,10,1:;"))
        await asyncio.sleep(1)

        assert cluster.pod("owner")["metadata"]["annotations"][PHASE] == "success"
        assert cluster.pod("p")["metadata"]["annotations"][PHASE] == "allocating"
        assert cluster.fleet.received("n")["t/p"]["c0"][0].device_id == "GPU-b"

    run_scenario(scenario, gpu_node())


def test_a_lock_that_has_changed_meanwhile_is_looked_up_again() -> None:
    async def scenario(cluster: FleetCluster) -> None:
        cluster.annotate("n", **{LOCK: "2026-11-30T20:00:01Z,t,p"})
        cluster.create("p", 1, **bind_annotations("GPU-a,NVIDIA,10,1:;"))
        await asyncio.sleep(0)
        cluster.annotate("n", other="told")
        await asyncio.sleep(1)

        assert LOCK not in cluster.node_annotations("n")

    run_scenario(scenario, gpu_node())


@pytest.mark.parametrize(
    ("to_allocate", "message"),
    [
        (";", "device request not found"),
        ("GPU-a,NVIDIA,10,1:GPU-b,NVIDIA,10,1:;", "device number not matched"),
        ("GPU-a,NVIDIA,10:;", "missing fields"),
    ],
)
def test_invalid_allocation_fails_the_pod_and_releases_the_lock(
    to_allocate: str, message: str
) -> None:
    async def scenario(cluster: FleetCluster) -> None:
        cluster.annotate("n", **{LOCK: "2026-11-30T20:00:01Z,t,p"})
        cluster.create("p", 1, **bind_annotations(to_allocate))
        await asyncio.sleep(1)

        assert message in cluster.pod("p")["status"]["message"]
        assert cluster.phase("p") == "Failed"
        assert cluster.pod("p")["metadata"]["annotations"][PHASE] == "failed"
        assert LOCK not in cluster.node_annotations("n")

    run_scenario(scenario, gpu_node())


def test_pod_without_bind_annotations_fails() -> None:
    async def scenario(cluster: FleetCluster) -> None:
        cluster.create("p", 1)
        await asyncio.sleep(1)

        assert cluster.pod("p")["status"]["message"] == (
            "Pod was rejected: Allocate failed due to rpc error: code = Unknown desc = no binding pod "
            "found on node n, which is unexpected"
        )

    run_scenario(scenario, gpu_node())


def test_silent_plugin_holds_the_lock_until_it_recovers() -> None:
    async def scenario(cluster: FleetCluster) -> None:
        await cluster.fleet.set_behavior("n", NodeBehavior(allocates=PluginBehavior.SILENT))
        cluster.annotate("n", **{LOCK: "2026-11-30T20:00:01Z,t,p"})
        cluster.create("p", 1, **bind_annotations("GPU-a,NVIDIA,10,1:;"))
        await asyncio.sleep(500)
        while_silent = (cluster.phase("p"), LOCK in cluster.node_annotations("n"))
        await cluster.fleet.set_behavior("n", HEALTHY)
        await asyncio.sleep(1)

        assert while_silent == ("Pending", True)
        assert (cluster.phase("p"), LOCK in cluster.node_annotations("n")) == ("Running", False)

    run_scenario(scenario, gpu_node())


def test_a_slow_plugin_answers_late() -> None:
    async def scenario(cluster: FleetCluster) -> None:
        await cluster.fleet.set_behavior("n", NodeBehavior(allocate_s=20))
        cluster.create("p", 1, **bind_annotations("GPU-a,NVIDIA,10,1:;"))
        await asyncio.sleep(19)
        early = cluster.phase("p")
        await asyncio.sleep(2)

        assert (early, cluster.phase("p")) == ("Pending", "Running")

    run_scenario(scenario, gpu_node())


def test_throttled_plugin_spends_its_burst_and_then_takes_eight_requests_per_pod() -> None:
    async def scenario(cluster: FleetCluster) -> None:
        await cluster.fleet.set_behavior("n", NodeBehavior(plugin_qps=REAL_QPS))
        for name in "abc":
            cluster.create(name, 1, **bind_annotations("GPU-a,NVIDIA,10,1:;"))
        await asyncio.sleep(10)

        assert list(cluster.fleet.admitted_s().values()) == pytest.approx([1.0, 2.2, 3.8])

    run_scenario(scenario, gpu_node())


def test_pod_beyond_the_slots_is_rejected_without_an_allocate_call() -> None:
    async def scenario(cluster: FleetCluster) -> None:
        cluster.create("a", 9, **bind_annotations("GPU-a,NVIDIA,10,1:" * 9 + ";"))
        cluster.create("b", 1, 1, **bind_annotations("GPU-a,NVIDIA,10,1:;" * 2))
        await asyncio.sleep(1)

        rejected = cluster.pod("b")
        assert (cluster.phase("a"), cluster.phase("b")) == ("Running", "Failed")
        assert "Requested: 2, Available: 1" in rejected["status"]["message"]
        assert rejected["status"]["startTime"]
        assert rejected["metadata"]["annotations"][PHASE] == "allocating"

    run_scenario(scenario, gpu_node())


def test_a_failing_plugin_marks_the_pod_and_frees_the_lock() -> None:
    async def scenario(cluster: FleetCluster) -> None:
        cluster.annotate("n", **{LOCK: "2026-11-30T20:00:01Z,t,p"})
        cluster.create("p", 1, **bind_annotations("GPU-a,NVIDIA,10,1:;"), **{ALLOCATES: "fails"})
        await asyncio.sleep(1)

        assert cluster.phase("p") == "Failed"
        assert cluster.pod("p")["metadata"]["annotations"][PHASE] == "failed"
        assert LOCK not in cluster.node_annotations("n")

    run_scenario(scenario, gpu_node())


def test_terminating_pod_is_removed() -> None:
    async def scenario(cluster: FleetCluster) -> None:
        cluster.create("p")
        await asyncio.sleep(1)
        deletion = {"metadata": {"deletionTimestamp": "2026-11-30T20:00:02Z"}}
        cluster.store.merge(PODS, "t", "p", deletion)
        await asyncio.sleep(1)

        assert cluster.store.list_objects(PODS) == []

    run_scenario(scenario, FakeNode(name="n"))
