"""Runs Kubernetes stores on an in-process API server in virtual time."""

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from typing import Any

from msgspec.structs import replace

from springtide.edge.kube import InformerTiming, KubeCluster
from springtide.edge.machine import MachineWallClock, SeededRng
from springtide.replicas.store import StoreEvent
from springtide.replicas.store.kubernetes import (
    KubernetesStore,
    KubernetesStoreConfig,
    KubernetesStoreTiming,
)
from springtide.runtime.virtual_time import LoopClock, run
from tests.support.fakes.kube_api import ApiReply, DirectTransport, KubeApi, ReceivedRequest, status
from tests.support.fakes.object_store import ApiStatusError, Object, ObjectStore

NAMESPACE = "t"
PODS = ("", "pods")
CONFIG_MAPS = ("", "configmaps")
LEASES = ("coordination.k8s.io", "leases")
STATUS = "chat-hpa-status"
LEADER = "chat-hpa-leader"
CONFIG = KubernetesStoreConfig(
    namespace=NAMESPACE, pod="chat-0", workload="chat", selector="app=chat", ordinals_start=0
)


class FakeNamespace:
    """A namespace with the pods of a workload."""

    def __init__(self) -> None:
        self.objects = ObjectStore()
        self.api = KubeApi(self.objects)

    def store(self, pod: str = "chat-0", **overrides: Any) -> KubernetesStore:
        """Return a pod's store, creating the pod if needed."""
        if (NAMESPACE, pod) not in self.objects.objects[PODS]:
            self.pod(pod)
        clock = LoopClock()
        return KubernetesStore(
            KubeCluster(
                DirectTransport(self.api), timing=InformerTiming(clock=clock, rng=SeededRng(1))
            ),
            replace(CONFIG, pod=pod, **overrides),
            pace=KubernetesStoreTiming(clock=clock, calendar=MachineWallClock(), rng=SeededRng(1)),
        )

    def pod(self, name: str, **metadata: Any) -> None:
        """Create a running pod."""
        manifest = {
            "metadata": {"name": name, "labels": {"app": "chat"}, **metadata},
            "status": {"phase": "Running"},
        }
        self.objects.create(PODS, NAMESPACE, manifest)

    def read_pod(self, name: str = "chat-0") -> Object:
        return self.objects.read(PODS, NAMESPACE, name)

    def change_pod(self, patch: Object, name: str = "chat-0") -> None:
        """Patch a pod as another client."""
        self.objects.merge(PODS, NAMESPACE, name, patch)

    def lease(self) -> Object:
        """Return the Lease's spec."""
        spec: Object = self.objects.read(LEASES, NAMESPACE, LEADER)["spec"]
        return spec

    def drop_lease(self) -> None:
        """Delete the Lease, as an operator might."""
        self.objects.delete(LEASES, NAMESPACE, LEADER, {})

    def status_data(self) -> dict[str, str]:
        """Return the data of the status ConfigMap."""
        data: dict[str, str] = self.objects.read(CONFIG_MAPS, NAMESPACE, STATUS)["data"]
        return data

    def fail(self, path: str, code: int, *, times: int) -> None:
        """Fail the next requests under `path`."""
        reasons = {403: "Forbidden", 409: "Conflict", 500: "InternalError"}
        reply: ApiReply = status(ApiStatusError(code, reasons[code], "refused as ordered"))
        self.api.scripted += [(path, reply)] * times

    def hang(self, path: str, *, times: int) -> None:
        """Stall the next requests under `path`."""
        self.api.scripted += [(path, ApiReply(hangs=True))] * times

    def writes(self) -> list[ReceivedRequest]:
        """Return the mutating requests."""
        return [request for request in self.api.requests if request.method != "GET"]


class ReceivedEvents:
    def __init__(self) -> None:
        self.all: list[StoreEvent] = []

    def of[T: StoreEvent](self, kind: type[T], *, since: int = 0) -> list[T]:
        return [event for event in self.all[since:] if isinstance(event, kind)]

    @property
    def mark(self) -> int:
        """The current position, for use as `since`."""
        return len(self.all)


@asynccontextmanager
async def watching(
    store: KubernetesStore, *, settle_s: float = 1.0
) -> AsyncIterator[ReceivedEvents]:
    """Watch a store and yield its events after the initial sync."""
    events = ReceivedEvents()
    task = asyncio.create_task(store.follow(events.all.append))
    try:
        await asyncio.sleep(settle_s)
        yield events
    finally:
        assert not task.done(), f"it ended by itself: {task}"
        task.cancel()
        await asyncio.wait([task])


def run_scenario(scenario: Callable[[FakeNamespace], Coroutine[Any, Any, None]]) -> None:
    """Run a scenario in virtual time."""

    async def main() -> None:
        await scenario(FakeNamespace())

    run(main())
