"""The Kubernetes implementation of `Store`."""

from collections.abc import Set
from typing import Never

import msgspec
from msgspec.structs import replace

from springtide.edge.cluster import STATEFUL_SETS, Cluster, MetadataPatch, TypedResource, pod_ref
from springtide.edge.cluster import errors as cluster_errors
from springtide.model.lease import Lease
from springtide.replicas.model.member import Member, ProtectionRecord
from springtide.replicas.model.values import ValueFolder, ValueKey
from springtide.replicas.store.errors import StoreDeniedError, StoreFault
from springtide.replicas.store.events import StatusDamaged, StatusRead, StoreUnavailable
from springtide.replicas.store.fencing import StatusWrite
from springtide.replicas.store.kubernetes.config import KubernetesStoreConfig, validate_config
from springtide.replicas.store.kubernetes.errors import translate_errors
from springtide.replicas.store.kubernetes.lock import FencedLeaseLock
from springtide.replicas.store.kubernetes.notifier import KubernetesNotifier
from springtide.replicas.store.kubernetes.observed_lease import ObservedLease
from springtide.replicas.store.kubernetes.own_pod import OwnPod
from springtide.replicas.store.kubernetes.records import RecordsMap
from springtide.replicas.store.kubernetes.status import StatusMap, status_read
from springtide.replicas.store.kubernetes.timing import KubernetesStoreTiming
from springtide.replicas.store.kubernetes.values import ValuesMap, check_owned
from springtide.replicas.store.kubernetes.watch_cache import KubernetesWatchCache
from springtide.replicas.store.kubernetes.watcher import KubernetesWatcher, StoreObjects
from springtide.replicas.store.port import LockGrant, StoreEventHandler
from springtide.replicas.store.watched_folders import WatchedFolders
from springtide.replicas.wire.pods import COST, PodIndexing, unannotated_member
from springtide.replicas.wire.workload_schema import HorizontalPodAutoscaler
from springtide.wire.k8s.api_resources import ApiResource
from springtide.wire.k8s.decode_cache import decode_typed
from springtide.wire.k8s.scales import decode_ordinals_start

_ORDINALS_START = TypedResource(STATEFUL_SETS, decode_ordinals_start)
_HPA_DECODER = msgspec.json.Decoder(HorizontalPodAutoscaler)
HPAS = ApiResource(
    kind="HorizontalPodAutoscaler",
    plural="horizontalpodautoscalers",
    group="autoscaling",
    versions=("v2",),
)
_HPA = TypedResource(HPAS, lambda data: decode_typed(data, _HPA_DECODER))


class KubernetesStore:
    """Pods are the members, ConfigMaps hold the data, and a Lease is the lock."""

    def __init__(
        self, cluster: Cluster, access: KubernetesStoreConfig, *, pace: KubernetesStoreTiming
    ) -> None:
        """Raises an error for invalid settings."""
        self._cluster = cluster
        self._config = validate_config(access)
        self._timing = pace
        self._observed = ObservedLease()
        status = StatusMap(cluster, access.status)
        lock = FencedLeaseLock(
            cluster,
            Lease(namespace=access.namespace, name=access.names.lock),
            fence=status,
            observed=self._observed,
            timing=pace,
        )
        records = RecordsMap(cluster, access.records)
        self._watched = WatchedFolders()
        self._objects = StoreObjects(
            own_pod=OwnPod(cluster, access),
            status=status,
            records=records,
            lock=lock,
            values=ValuesMap(cluster, access.values),
            watched=self._watched,
        )

    async def follow(self, deliver: StoreEventHandler) -> Never:
        cache = KubernetesWatchCache(self._observed, await self._wait_for_indexing(deliver))
        watcher = KubernetesWatcher(
            self._cluster,
            self._config,
            objects=self._objects,
            cache=cache,
            notifier=KubernetesNotifier(deliver, cache, watched=self._watched),
            timing=self._timing,
        )
        await watcher.run()

    async def join(self, member: Member) -> None:
        with translate_errors():
            await self._objects.own_pod.join(member)

    async def leave(self) -> None:
        with translate_errors():
            await self._objects.own_pod.leave()

    async def acquire(self, holder: str, *, ttl_ms: int) -> LockGrant | None:
        with translate_errors():
            return await self._objects.lock.acquire(holder, ttl_ms=ttl_ms)

    async def renew(self, token: int) -> None:
        with translate_errors():
            await self._objects.lock.renew(token)

    async def release(self, token: int) -> None:
        with translate_errors():
            await self._objects.lock.release(token)

    async def put_status(self, offer: StatusWrite) -> int:
        with translate_errors():
            return await self._objects.status.put(offer, self._objects.lock.check)

    async def read_status(self) -> StatusRead | StatusDamaged:
        with translate_errors():
            return status_read(await self._objects.status.read())

    async def put_record(self, index: int, record: ProtectionRecord) -> None:
        with translate_errors():
            await self._objects.records.put(index, record)

    async def delete_record(self, index: int, boot: str) -> None:
        with translate_errors():
            await self._objects.records.delete(index, boot)

    def look_at(self, folders: Set[ValueFolder]) -> None:
        """Watch these folders, which must all belong to this workload."""
        for folder in folders:
            check_owned(folder)
        self._watched.replace(folders)

    async def put_value(self, key: ValueKey, text: str) -> int:
        with translate_errors():
            return await self._objects.values.put(key, text)

    async def claim_index(self, index: int) -> bool:
        raise StoreDeniedError(
            f"{self._config.pod} cannot claim index {index}: the Kubernetes store has no "
            "per-member leases. Use the etcd store, or indexAllocation: sorted."
        )

    async def set_cost(self, member: str, cost: int) -> None:
        change = MetadataPatch(annotations={COST: str(cost)})
        with translate_errors():
            await self._cluster.patch(pod_ref(self._config.namespace, member), change)

    async def replicas(self) -> int | None:
        """Return the workload's `spec.replicas`, or None if it is missing or access is denied."""
        owner = self._config.owner
        if owner is None:
            return None
        with translate_errors():
            try:
                return (await self._cluster.read_scale(owner)).desired
            except cluster_errors.ForbiddenError, cluster_errors.NotFoundError:
                return None

    async def autoscaler_minimum(self) -> int:
        config = self._config
        with translate_errors():
            try:
                hpa = await self._cluster.read(_HPA, config.workload, namespace=config.namespace)
            except cluster_errors.ForbiddenError, cluster_errors.NotFoundError:
                return 0
        target = hpa.spec.scale_target_ref
        if (target.kind, target.name) != (config.kind, config.workload):
            return 0
        return hpa.spec.min_replicas

    async def ordinals_start(self) -> int:
        """Return the first ordinal; raise StoreDeniedError if it is unset and unreadable."""
        config = self._config
        if config.ordinals_start is not None or not config.has_ordinals:
            return config.ordinals_start or 0
        with translate_errors():
            try:
                return await self._cluster.read(
                    _ORDINALS_START, config.workload, namespace=config.namespace
                )
            except (cluster_errors.ForbiddenError, cluster_errors.NotFoundError) as error:
                raise StoreDeniedError(
                    f"Cannot read the start ordinal of {config.workload}: {error} Grant get on "
                    "this StatefulSet, or set ordinals_start."
                ) from error

    async def own_member(self, *, boot: str) -> Member:
        """Build this process's member record from its pod.

        `boot` must be unique, because the kubelet reports restarts with a delay.
        """
        with translate_errors():
            pod = await self._objects.own_pod.read()
        return replace(unannotated_member(pod, await self.indexing()), boot=boot)

    async def indexing(self) -> PodIndexing:
        config = self._config
        return PodIndexing(
            target=config.workload,
            ordinals_start=await self.ordinals_start(),
            has_ordinal_names=config.has_ordinals,
            port=config.port,
        )

    async def _wait_for_indexing(self, deliver: StoreEventHandler) -> PodIndexing:
        """Retry until the pod indexing is known, reporting the outage once."""
        is_reported = False
        while True:
            try:
                return await self.indexing()
            except StoreFault as error:
                if not is_reported:
                    is_reported = True
                    deliver(StoreUnavailable(str(error)))
            await self._timing.sleep_before_retry()
