"""Publishes a member's labels and annotation on its own pod."""

import asyncio
from contextlib import suppress
from functools import partial
from typing import Final

from msgspec.structs import replace

from springtide.edge.cluster import PODS, Cluster, MetadataPatch, NotFoundError, TypedResource
from springtide.edge.cluster import errors as cluster_errors
from springtide.replicas.model.member import Member
from springtide.replicas.store.errors import StoreConflictError, StoreDeniedError
from springtide.replicas.store.fencing import FenceReason
from springtide.replicas.store.kubernetes.config import KubernetesStoreConfig
from springtide.replicas.wire.pods import ReplicaPod, decode_replica_pod, metadata_changes

TRIES_MAX: Final = 3
"""Attempts on write conflicts."""


def pod_kind(config: KubernetesStoreConfig) -> TypedResource[ReplicaPod]:
    return TypedResource(PODS, partial(decode_replica_pod, container=config.container))


class OwnPod:
    """Patches the pod only when it differs; `needs_patch` is set when it may differ."""

    def __init__(self, cluster: Cluster, config: KubernetesStoreConfig) -> None:
        self.needs_patch = asyncio.Event()
        self._cluster = cluster
        self._kind = pod_kind(config)
        self._target = config.own_pod
        self._lock = asyncio.Lock()
        self._member: Member | None = None
        self._is_registered = False

    async def join(self, member: Member) -> None:
        """Publish the member and keep it published."""
        assert member.name == self._target.name, "a member must be named after its pod"
        if self._member is None or self._member.boot != member.boot:
            self._is_registered = False
        self._member = member
        try:
            await self.publish()
        except BaseException:
            self.needs_patch.set()
            raise

    async def leave(self) -> None:
        """Mark the member as having left, unless another boot has taken over."""
        async with self._lock:
            member, self._member = self._member, None
            if member is None:
                return
            # A deleted pod needs no update.
            with suppress(NotFoundError):
                await self._write(member, has_left=True, is_first=False)

    async def publish(self) -> None:
        """Write pending changes, unless a later boot has taken over."""
        async with self._lock:
            if self._member is not None:
                await self._write(self._member, has_left=False, is_first=not self._is_registered)
                self._is_registered = True

    def on_pod(self, pod: ReplicaPod) -> None:
        """Set `needs_patch` if a watch event shows that this pod has drifted."""
        if self._member is not None and pod.name == self._target.name:
            is_own_pod = self._target.uid in ("", pod.uid)
            if is_own_pod and not _is_from_other_boot(pod, self._member):
                labels, annotations = metadata_changes(pod, self._member)
                if labels or annotations:
                    self.needs_patch.set()

    async def read(self) -> ReplicaPod:
        """Read the pod, or raise StoreDeniedError if it was recreated under the same name."""
        pod = await self._cluster.read(
            self._kind, self._target.name, namespace=self._target.namespace
        )
        if not self._target.uid:
            self._target = replace(self._target, uid=pod.uid)
        if pod.uid != self._target.uid:
            raise StoreDeniedError(
                f"{self._target} was recreated and no longer belongs to this process. It will not "
                "be updated; stop this process."
            )
        return pod

    async def _write(self, member: Member, *, has_left: bool, is_first: bool) -> None:
        """Patch the differences. Only the first write may overwrite another boot's data."""
        for _ in range(TRIES_MAX):
            pod = await self.read()
            if _is_from_other_boot(pod, member) and not is_first:
                return
            labels, annotations = metadata_changes(pod, member, has_left=has_left)
            if not (labels or annotations):
                return
            try:
                await self._cluster.patch(
                    self._target, MetadataPatch(labels=labels, annotations=annotations)
                )
            except cluster_errors.ConflictError:
                # The pod was recreated, or is under heavy contention.
                continue
            return
        message = f"Patching {self._target} conflicted {TRIES_MAX} times in a row."
        raise StoreConflictError(FenceReason.CHANGED, message)


def _is_from_other_boot(pod: ReplicaPod, member: Member) -> bool:
    annotation = pod.member_annotation
    return annotation is not None and annotation.boot != member.boot
