"""The Kubernetes implementation of `ScaledWorkload`."""

from typing import Final

import msgspec

from springtide.base.clock import WallClock
from springtide.edge.cluster import PODS, TypedResource, WatchScope
from springtide.edge.kube import KubeCluster
from springtide.edge.kube.transport import ApiTransport
from springtide.model.event import REPLICAS_COMPONENT, RecordEvent
from springtide.replicas.executors.kube_scale import KubeScaleExecutor, ScaleTargetRef
from springtide.replicas.model.member import Member
from springtide.replicas.model.pod import WorkloadPod
from springtide.replicas.model.scaling_events import ScalingEvent
from springtide.replicas.store.kubernetes import KubernetesStore, KubernetesStoreConfig
from springtide.replicas.store.kubernetes.store import HPAS
from springtide.replicas.wire.pods import decode_replica_pod, member_of, workload_pod
from springtide.replicas.wire.services import unchanged_services
from springtide.replicas.wire.workload_schema import HorizontalPodAutoscaler, ServiceManifest
from springtide.runtime.events import EventRecorder
from springtide.wire.k8s.api_resources import ApiResource
from springtide.wire.k8s.decode_cache import decode_typed
from springtide.wire.k8s.schema import ApiStruct, Metadata


class _Labelled(ApiStruct, frozen=True):
    metadata: Metadata


_SERVICES: Final = ApiResource(kind="Service", plural="services")
_LABELLED: Final = msgspec.json.Decoder(_Labelled)
_POD_LABELS: Final = TypedResource(PODS, lambda data: decode_typed(data, _LABELLED).metadata.labels)


class WorkloadClient(KubeScaleExecutor):
    def __init__(
        self,
        api: ApiTransport,
        cluster: KubeCluster,
        store: KubernetesStore,
        config: KubernetesStoreConfig,
        wall_clock: WallClock,
    ) -> None:
        assert config.owner is not None, "the kind was checked"
        resource = config.owner.resource.plural
        target = ScaleTargetRef(namespace=config.namespace, name=config.workload, resource=resource)
        super().__init__(api, target)
        self._cluster = cluster
        self._store = store
        self._config = config
        self._wall_clock = wall_clock
        self._scope = WatchScope(namespace=config.namespace)
        self._recorder: EventRecorder | None = None

    async def autoscalers(self) -> list[str]:
        names = []
        for hpa in await self._cluster.list_objects(HPAS, HorizontalPodAutoscaler, self._scope):
            target = hpa.spec.scale_target_ref
            if (target.kind, target.name) == (self._config.kind, self._config.workload):
                names.append(hpa.metadata.name)
        return names

    async def unchanged_services(self) -> list[str]:
        labels = await self._cluster.read(
            _POD_LABELS, self._config.pod, namespace=self._scope.namespace
        )
        services = await self._cluster.list_objects(_SERVICES, ServiceManifest, self._scope)
        return unchanged_services(services, labels)

    async def pods(self) -> tuple[list[Member], list[WorkloadPod]]:
        config, indexing = self._config, await self._store.indexing()
        items = await self._cluster.list_objects(PODS, msgspec.Raw, config.pods)
        pods = [decode_replica_pod(item, container=config.container) for item in items]
        members = filter(None, (member_of(pod, indexing) for pod in pods))
        return (
            [member for member in members if member.target == config.workload],
            list(filter(None, (workload_pod(pod, indexing) for pod in pods))),
        )

    async def record(self, event: ScalingEvent) -> None:
        record = RecordEvent(
            uid=self._uid,
            namespace=self._config.namespace,
            name=self._config.workload,
            kind=self._config.kind,
            api_version="apps/v1",
            reason=event.reason,
            message=event.message,
            is_warning=event.is_warning,
        )
        recorder = self._recorder or EventRecorder(
            self._cluster, self._wall_clock, component=REPLICAS_COMPONENT
        )
        # After a failure, this recorder would update an event that was never stored, or has expired.
        self._recorder = None
        await recorder.record(record, lambda write: write)
        self._recorder = recorder
