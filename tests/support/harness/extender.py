"""Runs an extender on loopback over an in-memory cluster."""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Coroutine, Mapping, Sequence
from contextlib import asynccontextmanager
from typing import Any, Final

import msgspec

from springtide.apps.extender import (
    ExtenderClocks,
    ExtenderDeadlines,
    ExtenderServer,
    ExtenderSettings,
)
from springtide.apps.extender.update_guard import Authorize
from springtide.edge.cluster import Cluster, ClusterError, MetadataPatch, ObjectRef
from springtide.edge.machine import MachineClock, MachineWallClock
from springtide.edge.serving import Listener, RequestGuard, ServerCertificates, open_listener
from springtide.engine.extender import DeviceScheduler, DeviceSchedulerSettings
from springtide.model.device import Device
from springtide.runtime.leader_election import LeaderElectionConfig, Watchdog
from springtide.runtime.service import Listeners
from springtide.state.registry import PlacementPolicies, build_families
from springtide.wire.hami import register
from tests.support.builders.records import REGISTRATION, card
from tests.support.fakes.memory_cluster import MemoryCluster
from tests.support.fakes.object_store import Object, ObjectStore
from tests.support.harness.loopback import CapturedLog, RawResponse, call

TIMEOUT_S: Final = 20.0
"""Long enough for a machine that is busy with other tests."""
NODES, PODS, EVENTS, QUOTAS = ("", "nodes"), ("", "pods"), ("", "events"), ("", "resourcequotas")
LOCK = "hami.io/mutex.lock"
NODE = "hami.io/vgpu-node"
PHASE = "hami.io/bind-phase"
SCHEDULER = "hami-scheduler"


def run[T](work: Coroutine[Any, Any, T]) -> T:
    """Run a test on the real loop: sockets do not wait in virtual time."""
    return asyncio.run(asyncio.wait_for(work, 30))


async def until(condition: Callable[[], object]) -> None:
    """Yield to the event loop until a condition holds."""
    end_s = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < end_s, "the condition did not hold in time"
        await asyncio.sleep(0)


def node_object(name: str, cards: Sequence[Device]) -> Object:
    """Return a node whose plugin has registered these cards."""
    amounts = {"cpu": "8", "memory": "64Gi", "pods": "110", "nvidia.com/gpu": str(10 * len(cards))}
    return {
        "metadata": {"name": name, "annotations": {REGISTRATION: register.encode(cards)}},
        "spec": {},
        "status": {
            "capacity": amounts,
            "allocatable": amounts,
            "conditions": [{"type": "Ready", "status": "True"}],
        },
    }


def pod_object(name: str, **limits: str | int) -> Object:
    """Return a pod with these NVIDIA limits."""
    amounts = {f"nvidia.com/{key}": str(value) for key, value in limits.items()}
    return {
        "metadata": {"name": name, "namespace": "team"},
        "spec": {
            "schedulerName": SCHEDULER,
            "containers": [{"name": "main", "resources": {"limits": amounts, "requests": amounts}}],
        },
        "status": {"phase": "Pending"},
    }


class FailingCluster(MemoryCluster):
    """A cluster whose patches can be held or made to fail."""

    server = "extender"

    def __init__(self, store: ObjectStore) -> None:
        super().__init__(store)
        self.errors: list[ClusterError] = []
        self.unblocked = asyncio.Event()
        self.unblocked.set()

    async def patch(self, target: ObjectRef, change: MetadataPatch) -> str:
        await self.unblocked.wait()
        if target.resource.plural == "pods" and self.errors:
            raise self.errors.pop(0)
        return await super().patch(target, change)


class FakeCluster:
    """An object store, with the actions of kubelets and device plugins."""

    def __init__(self) -> None:
        self.store = ObjectStore()

    def add_node(self, name: str, *cards: Device) -> None:
        """Add a node, by default with two cards."""
        devices = cards or (card(f"{name}-0"), card(f"{name}-1"))
        self.store.create(NODES, "", node_object(name, devices))

    def add_pod(self, name: str, **limits: str | int) -> Object:
        return self.store.create(PODS, "team", pod_object(name, **limits))

    def pod(self, name: str) -> Object:
        return self.store.read(PODS, "team", name)

    def annotations(self, name: str) -> Mapping[str, str]:
        annotations: Mapping[str, str] = self.pod(name)["metadata"].get("annotations", {})
        return annotations

    def lock(self, name: str) -> str | None:
        annotations: Mapping[str, str] = self.store.read(NODES, "", name)["metadata"]["annotations"]
        return annotations.get(LOCK)

    def allocate(self, node: str) -> None:
        """Act as the device plugin for the pod that holds the node lock."""
        lock = self.lock(node)
        assert lock is not None, "the node is not locked"
        namespace, name = lock.split(",")[1:]
        patch = {"metadata": {"annotations": {PHASE: "success"}}, "status": {"phase": "Running"}}
        self.store.merge(PODS, namespace, name, patch)
        self.store.merge(NODES, "", node, {"metadata": {"annotations": {LOCK: None}}})

    def events(self, reason: str) -> list[Object]:
        """Return the events of a reason."""
        return [event for event in self.store.list_objects(EVENTS) if event["reason"] == reason]


class RunningExtender:
    def __init__(
        self, server: ExtenderServer, calls: Listener, probes: Listener, log: CapturedLog
    ) -> None:
        self.server = server
        self.calls = calls
        self.probes = probes
        self.log = log

    @property
    def scheduler(self) -> DeviceScheduler:
        return self.server.driver.scheduler

    async def post(self, path: str, body: object) -> Any:
        data = body if isinstance(body, bytes) else msgspec.json.encode(body)
        extra = "Content-Type: application/json\r\n"
        response = await call(self.calls, "POST", path, data, extra=extra)
        assert response.status == 200, response
        return msgspec.json.decode(response.body)

    async def get(self, path: str) -> RawResponse:
        """GET a probe or metrics endpoint."""
        return await call(self.probes, "GET", path)

    async def filter(self, pod: Object, *names: str) -> Any:
        """Call /filter with node names."""
        return await self.post("/filter", {"Pod": pod, "Nodes": None, "NodeNames": list(names)})

    async def bind(self, pod: Object, node: str) -> str:
        """Call /bind and return its error text."""
        metadata = pod["metadata"]
        body = {
            "PodName": metadata["name"],
            "PodNamespace": metadata["namespace"],
            "PodUID": metadata["uid"],
            "Node": node,
        }
        error: str = (await self.post("/bind", body))["Error"]
        return error

    async def wait_idle(self) -> None:
        """Wait for pending API writes."""
        await self.server.writer.wait_idle()


def new_scheduler(settings: DeviceSchedulerSettings | None = None) -> DeviceScheduler:
    resolved = settings or DeviceSchedulerSettings(scheduler_name=SCHEDULER, single_wait_s=5.0)
    return DeviceScheduler(build_families(None, PlacementPolicies()), resolved)


@asynccontextmanager
async def running_extender(
    cluster: Cluster,
    *,
    settings: ExtenderSettings | None = None,
    scheduler: DeviceScheduler | None = None,
    election: LeaderElectionConfig | None = None,
    certificates: ServerCertificates | None = None,
    wait_ready: bool = True,
    watchdog: Watchdog | None = None,
    guard: RequestGuard | None = None,
    authorize: Authorize | None = None,
) -> AsyncIterator[RunningExtender]:
    """Run an extender; by default, wait until it is ready."""
    log = CapturedLog()
    server = ExtenderServer(
        cluster,
        scheduler or new_scheduler(),
        settings=settings or ExtenderSettings(deadlines=ExtenderDeadlines(drain_s=1.0)),
        clocks=ExtenderClocks(MachineClock(), MachineWallClock()),
        log=log,
        candidacy=election,
        watchdog=watchdog,
        guard=guard,
        authorize=authorize,
    )
    calls, probes = open_listener("127.0.0.1:0"), open_listener("127.0.0.1:0")
    stop = asyncio.Event()
    endpoints = Listeners(calls=calls, certificates=certificates, pages=probes)
    task = asyncio.create_task(server.run(endpoints, stop))
    try:
        if wait_ready:
            await server.driver.ready.wait()
        yield RunningExtender(server, calls, probes, log)
    finally:
        stop.set()
        await task
    assert not log.of("bug"), log.of("bug")
