"""Kubernetes store test backends: the common base and the in-process fake.

Each store gets a pod object that is never started, and a transport that can be partitioned.
"""

import asyncio
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any, Final

import msgspec

from springtide.base.clock import Clock
from springtide.edge.cluster import (
    CONFIG_MAPS,
    LEASES,
    PODS,
    Cluster,
    ClusterUnreachableError,
    ConnectionLostError,
    MetadataPatch,
    NotFoundError,
    ObjectRef,
    pod_ref,
)
from springtide.edge.kube import InformerTiming, KubeCluster
from springtide.edge.kube.transport import ApiRequest, ApiResponse, ApiStream, ApiTransport, Query
from springtide.edge.machine import MachineWallClock, SeededRng
from springtide.model.config_map import ConfigMap
from springtide.replicas.store import CONFIRM_S, Store
from springtide.replicas.store.kubernetes import (
    KubernetesStore,
    KubernetesStoreConfig,
    KubernetesStoreTiming,
)
from springtide.replicas.wire.pods import ANNOTATION
from springtide.runtime.virtual_time import LoopClock, run
from springtide.wire.k8s.api_resources import ApiResource
from tests.support.fakes.kube_api import DirectTransport, KubeApi
from tests.support.fakes.object_store import ObjectStore
from tests.support.harness.stores import BackendFactory, BackendTraits

WORKLOAD: Final = "chat"
SELECTOR: Final = f"app={WORKLOAD}"
CREATED: Final = 201
ROLE_LABELS: Final = ("hpa_scaling_target", "hpa_scaling_ready")


class GatedTransport:
    """A transport that fails new and in-flight requests while shut."""

    def __init__(self, inner: ApiTransport) -> None:
        self._inner = inner
        self._shut = asyncio.Event()

    def shut(self) -> None:
        self._shut.set()

    def open(self) -> None:
        self._shut.clear()

    async def send(self, request: ApiRequest) -> ApiResponse:
        self.check()
        response = await self._inner.send(request)
        self.check()
        return response

    def check(self) -> None:
        if self._shut.is_set():
            raise ClusterUnreachableError("Nothing comes through the gate.")

    @asynccontextmanager
    async def stream(self, path: str, query: Query) -> AsyncIterator[ApiStream]:
        self.check()
        async with self._inner.stream(path, query) as stream:
            yield _GatedStream(stream, self._shut)


class _GatedStream:
    def __init__(self, stream: ApiStream, shut: asyncio.Event) -> None:
        self.status = stream.status
        self.retry_after = stream.retry_after
        self._stream = stream
        self._shut = shut

    async def chunk(self) -> bytes:
        chunk = asyncio.ensure_future(self._stream.chunk())
        shut = asyncio.ensure_future(self._shut.wait())
        try:
            await asyncio.wait((chunk, shut), return_when=asyncio.FIRST_COMPLETED)
            if shut.done() or self._shut.is_set():
                raise ConnectionLostError("The gate was shut.")
            return chunk.result()
        finally:
            for task in (chunk, shut):
                task.cancel()
            await asyncio.gather(chunk, shut, return_exceptions=True)


class KubernetesBackend:
    """A backend in one namespace. Subclasses implement `compact`."""

    def __init__(
        self, transport: ApiTransport, *, namespace: str, traits: BackendTraits, clock: Clock
    ) -> None:
        self.traits = traits
        self._transport = transport
        self._namespace = namespace
        self._clock = clock
        self._gates: dict[str, list[GatedTransport]] = {}
        self._cut: set[str] = set()
        self._admin = self._cluster(transport)

    async def store(self, name: str) -> Store:
        """Create the member's pod if needed, and return a store."""
        if name not in self._gates:
            await self._create(a_pod(name))
        gate = GatedTransport(self._transport)
        self._gates.setdefault(name, []).append(gate)
        if name in self._cut:
            gate.shut()
        timing = KubernetesStoreTiming(
            clock=self._clock,
            calendar=MachineWallClock(),
            rng=SeededRng(len(name)),
            confirm_s=self.traits.confirm_s,
        )
        return KubernetesStore(self._cluster(gate), self._config(name), pace=timing)

    async def kill(self, name: str) -> None:
        await self._admin.delete(pod_ref(self._namespace, name), grace_s=0)

    async def cut(self, name: str) -> None:
        self._cut.add(name)
        for gate in self._gates.get(name, []):
            gate.shut()

    async def heal(self, name: str) -> None:
        self._cut.discard(name)
        for gate in self._gates.get(name, []):
            gate.open()

    async def stop(self) -> None:
        for name in self._gates:
            await self.cut(name)

    async def start(self) -> None:
        for name in self._gates:
            await self.heal(name)

    async def wipe(self) -> None:
        """Remove everything that members wrote, as when restoring an old backup."""
        config = self._config("any")
        lease = ObjectRef(resource=LEASES, namespace=self._namespace, name=config.names.lock)
        for target in (config.status, config.records, config.values, lease):
            with suppress(NotFoundError):
                await self._admin.delete(target)
        bare = MetadataPatch(labels=dict.fromkeys(ROLE_LABELS), annotations={ANNOTATION: None})
        for name in self._gates:
            with suppress(NotFoundError):
                await self._admin.patch(pod_ref(self._namespace, name), bare)

    async def corrupt_status(self, text: bytes) -> None:
        target, data = self._config("any").status, {"status": text.decode()}
        try:
            await self._admin.patch_data(target, data)
        except NotFoundError:
            config_map = ConfigMap(namespace=target.namespace, name=target.name, data=data)
            await self._admin.create_config_map(config_map)

    async def delete_status(self) -> None:
        with suppress(NotFoundError):
            await self._admin.patch_data(self._config("any").status, {"status": None})

    async def writes(self) -> int:
        """Return the highest resource version of the store's objects."""
        kinds = (PODS, CONFIG_MAPS, LEASES)
        return max([await self._version(kind) for kind in kinds])

    async def _version(self, resource: ApiResource) -> int:
        path = resource.path("v1", self._namespace)
        response = await self._transport.send(ApiRequest(method="GET", path=path))
        items = msgspec.json.decode(response.body)["items"] or []
        return max((int(item["metadata"]["resourceVersion"]) for item in items), default=0)

    async def _create(self, pod: Mapping[str, Any]) -> None:
        path = PODS.path("v1", self._namespace)
        response = await self._transport.send(ApiRequest(method="POST", path=path, body=pod))
        assert response.status == CREATED, response.body

    def _config(self, name: str) -> KubernetesStoreConfig:
        return KubernetesStoreConfig(
            namespace=self._namespace,
            pod=name,
            workload=WORKLOAD,
            selector=SELECTOR,
            ordinals_start=0,
        )

    def _cluster(self, transport: ApiTransport) -> Cluster:
        return KubeCluster(transport, timing=InformerTiming(clock=self._clock, rng=SeededRng(1)))


def a_pod(name: str) -> Mapping[str, Any]:
    """Return the pod of a member."""
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "labels": {"app": WORKLOAD}},
        "spec": {"containers": [{"name": "main", "image": "image"}]},
        "status": {"phase": "Pending"},
    }


class FakeApiBackend(KubernetesBackend):
    def __init__(self) -> None:
        self._objects = ObjectStore()
        super().__init__(
            DirectTransport(KubeApi(self._objects)),
            namespace="t",
            clock=LoopClock(),
            traits=BackendTraits(
                timeout_s=120.0,
                member_ttl_s=15.0,
                lock_ttl_ms=15_000,
                confirm_s=CONFIRM_S,
                has_leases=False,
            ),
        )

    async def compact(self) -> bool:
        self._objects.compact()
        return True


@asynccontextmanager
async def _open_backend(_: Path) -> AsyncIterator[FakeApiBackend]:
    yield FakeApiBackend()


KUBERNETES = BackendFactory(name="kubernetes", open_backend=_open_backend, run=run)
