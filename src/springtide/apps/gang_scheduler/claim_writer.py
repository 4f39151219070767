"""The API writes that bind volumes and allocate ResourceClaims, and those that undo them.

Each update has the version of the last read or write as a precondition. Each can be repeated, so a
new leader continues where the last one stopped. Only implicit ResourceClaims are created anew.
"""

import uuid
from collections.abc import Awaitable, Callable, Collection, Container, Iterable
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from typing import Any, Final

import msgspec

from springtide.apps.gang_scheduler.context import GangContext, ref_of
from springtide.base.errors import SpringtideError
from springtide.edge.cluster import (
    PODS,
    AlreadyExistsError,
    ConflictError,
    NotFoundError,
    ObjectRef,
    TypedResource,
)
from springtide.edge.cluster.kinds import DEVICE_CLASSES, RESOURCE_CLAIMS, VOLUME_CLAIMS, VOLUMES
from springtide.engine.scheduler.dra.extended_resources import RequestUse
from springtide.model.pod import Pod
from springtide.model.resource_claims import ClaimAllocation, ExactRequest, ResourceClaim
from springtide.model.storage import VolumeClaim
from springtide.wire.k8s import claim_patches as patches
from springtide.wire.k8s.api_resources import ApiResource
from springtide.wire.k8s.claim_patches import CLAIM_FINALIZER, Json

CONFLICTS_MAX: Final = 5


class PreBindError(SpringtideError):
    """Pods cannot be bound as planned. If a `node` is named, it is to blame."""

    def __init__(self, message: str, node: str = "") -> None:
        super().__init__(message)
        self.node = node


class ClaimWriter:
    """Makes those writes. Raises `ClusterError`, or `PreBindError` if the plan is out of date."""

    def __init__(self, context: GangContext) -> None:
        self._context = context
        self._cluster = context.cluster

    async def read(self, resource: ApiResource, key: str) -> Json:
        """Return an object by `namespace/name` or by name."""
        namespace, _, name = key.rpartition("/")
        kind = TypedResource[Any](resource, msgspec.json.decode)
        obj: Json = await self._cluster.read(kind, name, namespace=namespace)
        return obj

    async def is_unbound(self, pod: Pod) -> bool:
        """Return whether the API server, not just the cache, shows a pod without a node."""
        with suppress(NotFoundError):
            stored = await self.read(PODS, pod.key)
            return stored["metadata"]["uid"] != pod.uid or not stored["spec"].get("nodeName")
        return True

    async def reserve_volume(self, name: str, claim: VolumeClaim) -> None:
        """Set the `claimRef` of an existing PersistentVolume to a PersistentVolumeClaim."""

        def change(volume: Json) -> Json | None:
            reference = volume["spec"].get("claimRef") or {}
            if reference.get("uid") == claim.uid:
                return None
            owner = f"{reference.get('namespace')}/{reference.get('name')}"
            if reference and (reference.get("uid") or owner != claim.key):
                raise PreBindError(f"volume {name} was taken by the claim {owner}")
            return patches.reserve_volume(volume, claim)

        await self._update(VOLUMES, name, change, self._cluster.patch_object)

    async def release_volume(self, name: str, claim: VolumeClaim) -> None:
        """Undo `reserve_volume`. A volume that is bound stays so, because it may have data."""
        with suppress(NotFoundError):
            change = partial(patches.release_volume, claim=claim)
            await self._update(VOLUMES, name, change, self._cluster.patch_object)

    async def select_node(self, claim: VolumeClaim, node: str | None) -> None:
        """Set the selected node of an unbound PersistentVolumeClaim, or remove it with None."""

        def change(stored: Json) -> Json | None:
            is_done = (patches.selected_node(stored) is None) == (node is None)
            is_other = stored["metadata"]["uid"] != claim.uid
            if is_done or is_other or stored["spec"].get("volumeName"):
                return None
            return patches.select_node(node)

        with suppress(NotFoundError):
            await self._update(VOLUME_CLAIMS, claim.key, change, self._cluster.patch_object)

    async def reserve_claim(
        self,
        claim: ResourceClaim,
        allocation: ClaimAllocation,
        pods: Collection[Pod],
        *,
        may_allocate: bool,
        stored: Json | None = None,
    ) -> bool:
        """Allocate the planned devices unless the ResourceClaim has them, and reserve it for pods.

        Return whether the devices are ready, or else have binding conditions to wait for.
        `stored` saves the first read.
        """
        is_ready = False

        def protect(stored: Json) -> list[str] | None:
            metadata = stored["metadata"]
            if metadata["uid"] != claim.uid or metadata.get("deletionTimestamp"):
                raise PreBindError(f"resource claim {claim.name} was deleted")
            finalizers = metadata.get("finalizers", [])
            if CLAIM_FINALIZER in finalizers or stored.get("status", {}).get("allocation"):
                return None
            return [*finalizers, CLAIM_FINALIZER]

        def reserve(stored: Json) -> Json | None:
            nonlocal is_ready
            status = stored.get("status", {})
            consumers = status.get("reservedFor", [])
            uids = {entry["uid"] for entry in consumers}
            added = [patches.consumer(pod) for pod in pods if pod.uid not in uids]
            patch: dict[str, object] = {"reservedFor": [*consumers, *added]}
            if protect(stored) or not (may_allocate or status.get("allocation")):
                raise PreBindError(f"resource claim {claim.name} was deallocated")
            if not status.get("allocation"):
                patch["allocation"] = self._allocation(stored, allocation)
            elif not _has_devices(stored, allocation):
                raise PreBindError(f"resource claim {claim.name} was allocated other devices")
            is_ready, _ = patches.binding_state({"status": {**status, **patch}})
            return patch if added else None

        # The finalizer comes first: it makes Kubernetes free the devices once the pods have ended.
        stored = await self._update_finalizers(claim.key, protect, stored)
        await self._update(RESOURCE_CLAIMS, claim.key, reserve, self._cluster.patch_status, stored)
        return is_ready

    async def release_claim(self, key: str, uids: Container[str]) -> None:
        """Remove pods from a ResourceClaim's `reservedFor`, and free its devices if none remain."""

        def release(stored: Json) -> Json | None:
            consumers = stored.get("status", {}).get("reservedFor", [])
            others = [entry for entry in consumers if entry["uid"] not in uids]
            if len(others) == len(consumers):
                return None
            # Without the finalizer, it was not a scheduler that allocated the claim.
            if others or CLAIM_FINALIZER not in stored["metadata"].get("finalizers", ()):
                return {"reservedFor": others}
            return patches.DEALLOCATION

        await self._free(key, release)

    async def deallocate_claim(self, key: str) -> None:
        """Free the devices of a ResourceClaim, unless it has a consumer."""

        def deallocate(stored: Json) -> Json | None:
            status = stored.get("status", {})
            if status.get("reservedFor") or not status.get("allocation"):
                return None
            return patches.DEALLOCATION

        await self._free(key, deallocate)

    async def reserve_implicit_claim(
        self, pod: Pod, requests: Iterable[ExactRequest], allocation: ClaimAllocation
    ) -> bool:
        """Create the ResourceClaim for a pod's extended resources, and call `reserve_claim`."""
        self._check_leader()
        body = patches.implicit_claim(pod, requests)
        try:
            stored = await self._cluster.create_claim(pod.namespace, body)
        except AlreadyExistsError:
            # An earlier try may have created it, or else a plan for another node.
            stored = await self.read(RESOURCE_CLAIMS, implicit_claim_key(pod))
            if not patches.has_spec_of(stored, body):
                raise
        metadata = stored["metadata"]
        claim = ResourceClaim(namespace=pod.namespace, name=metadata["name"], uid=metadata["uid"])
        return await self.reserve_claim(claim, allocation, [pod], may_allocate=True, stored=stored)

    async def announce_implicit_claim(self, pod: Pod, uses: Iterable[RequestUse]) -> None:
        """Name the ResourceClaim in the pod's status. Kubernetes lets nobody remove that again."""
        self._check_leader()
        await self._cluster.patch_status(ref_of(pod), patches.implicit_claim_status(pod, uses))

    async def delete_implicit_claim(self, pod: Pod) -> None:
        """Free the devices of a pod's implicit ResourceClaim and delete it, if it exists."""
        await self.release_claim(implicit_claim_key(pod), {pod.uid})
        self._check_leader()
        name = patches.implicit_claim_name(pod)
        with suppress(NotFoundError):
            await self._cluster.delete(
                ObjectRef(resource=RESOURCE_CLAIMS, namespace=pod.namespace, name=name)
            )

    def _check_leader(self) -> None:
        if not self._context.is_leader():
            raise PreBindError("this replica is no longer the leader")

    async def _free(self, key: str, change: Callable[[Json], Json | None]) -> None:
        """Change a ResourceClaim's status, and remove the finalizer if no allocation is left."""

        def unprotect(stored: Json) -> list[str] | None:
            finalizers = stored["metadata"].get("finalizers", [])
            if CLAIM_FINALIZER not in finalizers or stored.get("status", {}).get("allocation"):
                return None
            return [name for name in finalizers if name != CLAIM_FINALIZER]

        with suppress(NotFoundError):
            await self._update(RESOURCE_CLAIMS, key, change, self._cluster.patch_status)
            await self._update_finalizers(key, unprotect)

    def _allocation(self, claim: Json, allocation: ClaimAllocation) -> Json:
        classes = {}
        for request in patches.chosen_requests(claim, allocation).values():
            name = request["deviceClassName"]
            document = self._context.informers.document(DEVICE_CLASSES, name)
            if document is None:
                raise PreBindError(f"device class {name} was deleted")
            classes[name] = msgspec.json.decode(document)
        now = datetime.fromtimestamp(self._context.wall_clock.unix_s(), UTC)
        return patches.allocation_result(
            claim,
            allocation,
            classes=classes,
            objects=self._context.informers.cache.objects.device_objects,
            now=now.strftime("%Y-%m-%dT%H:%M:%SZ"),
            new_id=lambda: str(uuid.uuid4()),
        )

    async def _update_finalizers(
        self, key: str, change: Callable[[Json], list[str] | None], stored: Json | None = None
    ) -> Json:
        """Give a ResourceClaim the finalizers that `change` returns, and return the new object."""
        written: dict[str, object] = {}

        async def write(target: ObjectRef, finalizers: list[str]) -> None:
            version = await self._cluster.set_finalizers(target, finalizers)
            written.update(finalizers=finalizers, resourceVersion=version)

        before = await self._update(RESOURCE_CLAIMS, key, change, write, stored)
        return {**before, "metadata": {**before["metadata"], **written}}

    async def _update[PatchT](
        self,
        resource: ApiResource,
        key: str,
        change: Callable[[Json], PatchT | None],
        write: Callable[[ObjectRef, PatchT], Awaitable[object]],
        stored: Json | None = None,
    ) -> Json:
        """Apply the patch that `change` makes of the current object; return that object.

        The object is read unless it is `stored`, and again after each conflict.
        """
        namespace, _, name = key.rpartition("/")
        for _ in range(CONFLICTS_MAX):
            if stored is None:
                stored = await self.read(resource, key)
            if (patch := change(stored)) is None:
                return stored
            self._check_leader()
            version = stored["metadata"]["resourceVersion"]
            target = ObjectRef(resource=resource, namespace=namespace, name=name, version=version)
            with suppress(ConflictError):
                await write(target, patch)
                return stored
            stored = None
        raise PreBindError(f"{resource.kind} {key} keeps changing")


def implicit_claim_key(pod: Pod) -> str:
    return f"{pod.namespace}/{patches.implicit_claim_name(pod)}"


def _has_devices(claim: Json, allocation: ClaimAllocation) -> bool:
    planned = [(device.driver, device.pool, device.device) for device in allocation.devices]
    results = patches.allocated_devices(claim)
    return planned == [(result["driver"], result["pool"], result["device"]) for result in results]
