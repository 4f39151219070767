"""Builds a controller, its store and its Prometheus client from a configuration file."""

import asyncio
import socket
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.clock import Clock, Rng, WallClock
from springtide.edge.json_log import Log
from springtide.replicas.member.context import Identity
from springtide.replicas.member.controller import ReplicaController
from springtide.replicas.member.scaled_workload import ScaledWorkload
from springtide.replicas.model.behavior import ControllerMode
from springtide.replicas.model.ordinals import pod_index
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.prometheus import PrometheusClient
from springtide.replicas.prometheus.client import prometheus_config
from springtide.replicas.store import Store, StoreUnreachableError
from springtide.replicas.store.etcd.store import etcd_store
from springtide.replicas.wire.config.entries import ReplicasDocument
from springtide.replicas.wire.config.leader import peer_port
from springtide.replicas.wire.config.member import KubernetesEntry
from springtide.wire.origin import Origin

STATEFUL_SET: Final = "StatefulSet"
PERMILLES: Final = 1001
RETRY_S: Final = 5.0
RECONNECT_S_MAX: Final = 3.0
"""No member leads until its watches are back. A server that asks for a longer wait gets it."""
NO_ORDINAL: Final = (
    'The name "{name}" does not end in an ordinal, so the member\'s rank is used as its index. '
    "Set the ordinal with --pod-index or POD_INDEX."
)


class PodEnvironment(msgspec.Struct, frozen=True, kw_only=True):
    """Identity from the downward API or the command line."""

    name: str = ""
    namespace: str = ""
    pod_index: str = ""
    ordinals_start: int | None = None
    pod_ip: str = ""
    id: int = 0


class SystemServices(msgspec.Struct, frozen=True, kw_only=True):
    clock: Clock
    calendar: WallClock
    rng: Rng
    log: Log


def resolve_identity(document: ReplicasDocument, here: PodEnvironment, *, log: Log) -> Identity:
    """Build the identity. A StatefulSet member without an ordinal logs a warning."""
    name = here.name or socket.gethostname()
    index = None
    if document.workload.kind == STATEFUL_SET:
        index = pod_index(
            name, ordinals_start=here.ordinals_start or 0, pod_index_label=here.pod_index
        )
        if index is None:
            log("no_ordinal", is_fault=True, message=NO_ORDINAL.format(name=name))
    return Identity(
        name=name,
        id=here.id,
        index=index,
        service=document.workload.service or document.workload.name,
        address=document.application.address or here.pod_ip,
        namespace=here.namespace,
    )


@asynccontextmanager
async def open_controller(
    document: ReplicasDocument,
    settings: ReplicaSettings,
    here: PodEnvironment,
    *,
    machine: SystemServices,
    origin: Origin,
) -> AsyncIterator[ReplicaController]:
    """Yield a controller that is not yet started; raises `InvalidDocumentError` or StoreFault."""
    async with AsyncExitStack() as stack:
        store, here, workload = await _open_store(
            stack, document, settings, here, system=machine, origin=origin
        )
        identity = resolve_identity(document, here, log=machine.log)
        metrics = None
        if document.prometheus is not None:
            config = prometheus_config(document.prometheus, origin=origin)
            metrics = await stack.enter_async_context(PrometheusClient(config))
        controller = ReplicaController(
            settings,
            identity,
            store=store,
            clock=machine.clock,
            calendar=machine.calendar,
            log=machine.log,
            metrics=metrics,
            drawn_permille=lambda: machine.rng.choice_index(PERMILLES),
        )
        if workload is not None:
            from springtide.replicas.member.peer_client import read_peer  # noqa: PLC0415

            controller.connect_scaler(workload, partial(read_peer, peer_port(document)))
        yield controller


async def _open_store(
    stack: AsyncExitStack,
    document: ReplicasDocument,
    settings: ReplicaSettings,
    pod: PodEnvironment,
    *,
    system: SystemServices,
    origin: Origin,
) -> tuple[Store, PodEnvironment, ScaledWorkload | None]:
    """Open the store, and complete the pod environment from it. A leader that scales needs a client."""
    entry = document.store
    assert entry is not None, "the document was checked"
    if entry.etcd is not None:
        is_observing = settings.knobs.mode is ControllerMode.OBSERVE
        store = etcd_store(
            entry.etcd, settings.workload, origin=origin, rng=system.rng, is_observing=is_observing
        )
        return await stack.enter_async_context(store), pod, None
    assert entry.kubernetes is not None, "the document was checked"
    return await _open_kubernetes_store(stack, entry.kubernetes, settings, pod, system=system)


async def _open_kubernetes_store(
    stack: AsyncExitStack,
    entry: KubernetesEntry,
    settings: ReplicaSettings,
    pod: PodEnvironment,
    *,
    system: SystemServices,
) -> tuple[Store, PodEnvironment, ScaledWorkload | None]:
    # Imported late: members on etcd do not need it.
    from springtide.edge import kube  # noqa: PLC0415
    from springtide.replicas.member.workload_client import WorkloadClient  # noqa: PLC0415
    from springtide.replicas.store.kubernetes import (  # noqa: PLC0415
        KubernetesStore,
        KubernetesStoreConfig,
        KubernetesStoreTiming,
    )

    connection = await kube.connect(
        kube.ConnectionOptions(kubeconfig=entry.kubeconfig, context=entry.context)
    )
    await stack.enter_async_context(connection)
    config = KubernetesStoreConfig(
        namespace=pod.namespace or "default",
        pod=pod.name or socket.gethostname(),
        workload=settings.workload.name,
        kind=settings.workload.kind,
        selector=entry.selector,
        ordinals_start=pod.ordinals_start,
        port=entry.port,
        container=entry.container,
        is_observing=settings.knobs.mode is ControllerMode.OBSERVE,
    )
    timing = KubernetesStoreTiming(clock=system.clock, calendar=system.calendar, rng=system.rng)
    informer_timing = kube.InformerTiming(
        clock=system.clock, rng=system.rng, backoff_s_max=RECONNECT_S_MAX
    )
    cluster = kube.KubeCluster(connection, timing=informer_timing)
    store = KubernetesStore(cluster, config, pace=timing)
    start = await _wait_for_ordinals_start(store.ordinals_start, system)
    client = None
    if settings.leader_scales:
        client = WorkloadClient(connection, cluster, store, config, system.calendar)
    return store, replace(pod, ordinals_start=start, namespace=config.namespace), client


async def _wait_for_ordinals_start(
    read: Callable[[], Awaitable[int]], system: SystemServices
) -> int:
    """Retry until the start ordinal is known; a guess could take another member's index."""
    while True:
        try:
            return await read()
        except StoreUnreachableError as error:
            system.log("ordinals_unknown", is_fault=True, why=str(error))
        await asyncio.sleep(RETRY_S)
