"""What a leader that sets the count reads and writes in its namespace, besides the store."""

from typing import Final

import msgspec

from springtide.edge.cluster import PODS, TypedResource, WatchScope
from springtide.edge.kube import KubeCluster
from springtide.edge.kube.transport import ApiTransport
from springtide.replicas.executors.kube_scale import KubeScaleExecutor, ScaleTargetRef
from springtide.replicas.model.member import Member
from springtide.replicas.model.pod import WorkloadPod
from springtide.replicas.store.kubernetes import KubernetesStore, KubernetesStoreConfig
from springtide.replicas.store.kubernetes.store import HPAS
from springtide.replicas.wire.pods import decode_replica_pod, member_of, workload_pod
from springtide.replicas.wire.services import unchanged_services
from springtide.replicas.wire.workload_schema import HorizontalPodAutoscaler, ServiceManifest
from springtide.wire.k8s.api_resources import ApiResource
from springtide.wire.k8s.decode_cache import decode_typed
from springtide.wire.k8s.schema import ApiStruct, Metadata


class _Labelled(ApiStruct, frozen=True):
    metadata: Metadata


_SERVICES: Final = ApiResource(kind="Service", plural="services")
_LABELLED: Final = msgspec.json.Decoder(_Labelled)
_POD_LABELS: Final = TypedResource(PODS, lambda data: decode_typed(data, _LABELLED).metadata.labels)


class WorkloadClient:
    """No read comes from a cache. The methods raise `ClusterError`."""

    def __init__(
        self,
        api: ApiTransport,
        cluster: KubeCluster,
        store: KubernetesStore,
        config: KubernetesStoreConfig,
    ) -> None:
        assert config.owner is not None, "the kind was checked"
        self._store = store
        self._config = config
        self._scope = WatchScope(namespace=config.namespace)
        self.namespace = config.namespace
        self.cluster = cluster
        target = ScaleTargetRef(
            namespace=config.namespace, name=config.workload, resource=config.owner.resource.plural
        )
        self.executor = KubeScaleExecutor(api, target)

    async def autoscalers(self) -> list[str]:
        """Return the HPAs that scale the workload. KEDA scales through one too."""
        names = []
        for hpa in await self.cluster.list_objects(HPAS, HorizontalPodAutoscaler, self._scope):
            target = hpa.spec.scale_target_ref
            if (target.kind, target.name) == (self._config.kind, self._config.workload):
                names.append(hpa.metadata.name)
        return names

    async def unchanged_services(self) -> list[str]:
        labels = await self.cluster.read(_POD_LABELS, self._config.pod, namespace=self.namespace)
        services = await self.cluster.list_objects(_SERVICES, ServiceManifest, self._scope)
        return unchanged_services(services, labels)

    async def pods(self) -> tuple[list[Member], list[WorkloadPod]]:
        """Return the workload's members, and the pods that its controller counts."""
        config, indexing = self._config, await self._store.indexing()
        items = await self.cluster.list_objects(PODS, msgspec.Raw, config.pods)
        pods = [decode_replica_pod(item, container=config.container) for item in items]
        members = filter(None, (member_of(pod, indexing) for pod in pods))
        return (
            [member for member in members if member.target == config.workload],
            list(filter(None, (workload_pod(pod, indexing) for pod in pods))),
        )
