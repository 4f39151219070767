"""A fake HAMi device plugin: registration, handshake and allocation.

Allocate does not identify the pod, so the plugin uses the node lock's owner, or else a pod being
bound to the node. Each call consumes one container's entry. After the last, or on an error, it sets
the bind phase and releases the lock.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Final

import msgspec

from springtide.edge.cluster import (
    Cluster,
    ConflictError,
    MetadataPatch,
    NotFoundError,
    ObjectRef,
    node_ref,
    pod_ref,
)
from springtide.model.device import Device, DeviceGrant
from springtide.wire.hami import MalformedAnnotationError, containers, keys
from springtide.wire.hami.register import encode as encode_json
from tests.support.fakes.kubernetes.schema import NODE, POD, Node, Pod

LOCK: Final = "hami.io/mutex.lock"
BIND_TIME: Final = "hami.io/bind-time"
ALLOCATING: Final = "allocating"
SUCCESS: Final = "success"
PENDING: Final = frozenset({ALLOCATING, SUCCESS})
REQUESTING: Final = "Requesting"
REPORTED: Final = "Reported_"
RELEASES_MAX: Final = 5
_LOCK_PARTS: Final = 3


class Family(msgspec.Struct, frozen=True, kw_only=True):
    """A family's resource name and annotations; `handshake` is optional."""

    resource: str
    register: str
    to_allocate: str
    handshake: str = ""
    reported: str = REPORTED
    encode: Callable[[Sequence[Device]], str] = encode_json


NVIDIA: Final = Family(
    resource="nvidia.com/gpu",
    register="hami.io/node-nvidia-register",
    to_allocate="hami.io/vgpu-devices-to-allocate",
)


class Devices(msgspec.Struct, frozen=True, kw_only=True):
    """The devices of one family on a node, as their plugin registers them."""

    family: Family
    devices: tuple[Device, ...]


class AllocationError(Exception):
    """Allocation failed; the kubelet reports the message on the pod."""


class PluginCache:
    """The plugin's possibly stale view of its node and pods."""

    def __init__(self) -> None:
        self.node: Node | None = None
        self.pods: dict[str, Pod] = {}


def pending_annotations(
    devices: Sequence[Devices], annotations: Mapping[str, str], *, when: str
) -> dict[str, str]:
    """Return the node annotations that need updating."""
    updates: dict[str, str] = {}
    for inventory in devices:
        family, encoded = inventory.family, inventory.family.encode(inventory.devices)
        if annotations.get(family.register) != encoded:
            updates[family.register] = encoded
        handshake = annotations.get(family.handshake, "")
        if family.handshake and (family.register in updates or REQUESTING in handshake):
            updates[family.handshake] = f"{family.reported}{when}"
    return updates


async def allocate(
    cluster: Cluster, name: str, cache: PluginCache, pod: Pod, *, family: Family
) -> None:
    """Allocate devices for all containers, or raise `AllocationError`."""
    for container in pod.all_containers:
        count = container.count(family.resource)
        if count:
            pod = await _allocate_next(cluster, name, cache, pod, family=family, count=count)


async def fail(cluster: Cluster, name: str, cache: PluginCache, pod: Pod) -> None:
    """Mark the pod that is about to be bound as failed, and free the lock."""
    owner = await _owner(cluster, name, cache, pod)
    if owner is not None:
        await _finish_allocation(cluster, name, cache, owner, {keys.BIND_PHASE: keys.BIND_FAILED})


async def _allocate_next(
    cluster: Cluster, name: str, cache: PluginCache, pod: Pod, *, family: Family, count: int
) -> Pod:
    """Handle one Allocate call and return the updated pod, since the cache may lag."""
    owner = await _owner(cluster, name, cache, pod)
    if owner is None:
        raise AllocationError(f"no binding pod found on node {name}")
    pending = owner.metadata.annotations.get(family.to_allocate, "")
    try:
        remaining = pop_container(pending, count)
    except (MalformedAnnotationError, AllocationError) as error:
        await _finish_allocation(cluster, name, cache, owner, {keys.BIND_PHASE: keys.BIND_FAILED})
        raise AllocationError(str(error)) from error
    updates = {family.to_allocate: remaining}
    if "," in remaining:
        await _write(cluster, owner, updates)
    else:
        updates |= {keys.BIND_PHASE: SUCCESS}
        await _finish_allocation(cluster, name, cache, owner, updates)
    return _with_annotations(owner, updates) if owner.metadata.uid == pod.metadata.uid else pod


def pop_container(pending: str, count: int) -> str:
    """Remove the first container's entry; raise `AllocationError` if its count differs."""
    segments: list[tuple[DeviceGrant, ...]] = list(containers.entries(pending)) if pending else []
    position = next((index for index, grants in enumerate(segments) if grants), None)
    if position is None:
        raise AllocationError("device request not found")
    if len(segments[position]) != count:
        raise AllocationError("device number not matched")
    segments[position] = ()
    return containers.encode(segments)


async def _owner(cluster: Cluster, name: str, cache: PluginCache, pod: Pod) -> Pod | None:
    """Return the pod being allocated."""
    holder = lock_owner(cache.node)
    if holder == pod.key:
        # The lock was seen, so what the scheduler wrote before it was, too.
        return pod
    cache.node = await cluster.read(NODE, name)
    holder = lock_owner(cache.node)
    if holder:
        namespace, _, pod_name = holder.partition("/")
        try:
            return await cluster.read(POD, pod_name, namespace=namespace)
        except NotFoundError as error:
            raise AllocationError(str(error)) from error
    pods = {**cache.pods, pod.metadata.uid: pod}
    return next(
        (candidate for candidate in pods.values() if _is_being_bound(candidate, name)), None
    )


def lock_owner(node: Node | None) -> str:
    """Return the namespace and name of the pod that holds the lock of a node, empty if none does."""
    value = node.metadata.annotations.get(LOCK, "") if node else ""
    parts = value.split(",")
    return f"{parts[1]}/{parts[2]}" if len(parts) == _LOCK_PARTS else ""


def _is_being_bound(pod: Pod, name: str) -> bool:
    annotations = pod.metadata.annotations
    return (
        pod.status.phase == "Pending"
        and BIND_TIME in annotations
        and annotations.get(keys.BIND_PHASE) in PENDING
        and annotations.get(keys.NODE) == name
    )


async def _finish_allocation(
    cluster: Cluster, name: str, cache: PluginCache, owner: Pod, updates: dict[str, str]
) -> None:
    """Write the final bind phase, and release the lock if this pod holds it."""
    await _write(cluster, owner, updates)
    for _ in range(RELEASES_MAX):
        if lock_owner(cache.node) != owner.key:
            return
        try:
            await _unlock(cluster, name, cache)
        except ConflictError:
            cache.node = await cluster.read(NODE, name)
        else:
            return


async def _unlock(cluster: Cluster, name: str, cache: PluginCache) -> None:
    assert cache.node is not None
    version = cache.node.metadata.resource_version
    target = node_ref(name, version=version)
    await cluster.patch(target, MetadataPatch(annotations={LOCK: None}))


async def _write(cluster: Cluster, owner: Pod, updates: dict[str, str]) -> None:
    metadata = owner.metadata
    target: ObjectRef = pod_ref(metadata.namespace, metadata.name, uid=metadata.uid)
    await cluster.patch(target, MetadataPatch(annotations=updates))


def _with_annotations(owner: Pod, updates: dict[str, str]) -> Pod:
    annotations = {**owner.metadata.annotations, **updates}
    metadata = msgspec.structs.replace(owner.metadata, annotations=annotations)
    return msgspec.structs.replace(owner, metadata=metadata)
