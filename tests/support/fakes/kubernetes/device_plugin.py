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
    work: str
    handshake: str = ""
    reported: str = REPORTED
    encode: Callable[[Sequence[Device]], str] = encode_json


NVIDIA: Final = Family(
    resource="nvidia.com/gpu",
    register="hami.io/node-nvidia-register",
    work="hami.io/vgpu-devices-to-allocate",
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
    written: dict[str, str] = {}
    for each in devices:
        family, told = each.family, each.family.encode(each.devices)
        if annotations.get(family.register) != told:
            written[family.register] = told
        asked = annotations.get(family.handshake, "")
        if family.handshake and (family.register in written or REQUESTING in asked):
            written[family.handshake] = f"{family.reported}{when}"
    return written


async def allocate(
    cluster: Cluster, name: str, seeing: PluginCache, asked: Pod, *, family: Family
) -> None:
    """Allocate devices for all containers, or raise `AllocationError`."""
    for container in asked.all_containers:
        count = container.count(family.resource)
        if count:
            asked = await _allocate_next(cluster, name, seeing, asked, family=family, count=count)


async def fail(cluster: Cluster, name: str, seeing: PluginCache, asked: Pod) -> None:
    """Mark the pod that is about to be bound as failed, and free the lock."""
    owner = await _owner(cluster, name, seeing, asked)
    if owner is not None:
        await _close(cluster, name, seeing, owner, {keys.BIND_PHASE: keys.BIND_FAILED})


async def _allocate_next(
    cluster: Cluster, name: str, seeing: PluginCache, asked: Pod, *, family: Family, count: int
) -> Pod:
    """Handle one Allocate call and return the updated pod, since the cache may lag."""
    owner = await _owner(cluster, name, seeing, asked)
    if owner is None:
        raise AllocationError(f"no binding pod found on node {name}")
    left = owner.metadata.annotations.get(family.work, "")
    try:
        remaining = pop_container(left, count)
    except (MalformedAnnotationError, AllocationError) as fault:
        await _close(cluster, name, seeing, owner, {keys.BIND_PHASE: keys.BIND_FAILED})
        raise AllocationError(str(fault)) from fault
    written = {family.work: remaining}
    if "," in remaining:
        await _write(cluster, owner, written)
    else:
        written |= {keys.BIND_PHASE: SUCCESS}
        await _close(cluster, name, seeing, owner, written)
    return _with(owner, written) if owner.metadata.uid == asked.metadata.uid else asked


def pop_container(left: str, count: int) -> str:
    """Remove the first container's entry; raise `AllocationError` if its count differs."""
    segments: list[tuple[DeviceGrant, ...]] = list(containers.entries(left)) if left else []
    position = next((at for at, each in enumerate(segments) if each), None)
    if position is None:
        raise AllocationError("device request not found")
    if len(segments[position]) != count:
        raise AllocationError("device number not matched")
    segments[position] = ()
    return containers.encode(segments)


async def _owner(cluster: Cluster, name: str, seeing: PluginCache, asked: Pod) -> Pod | None:
    """Return the pod being allocated."""
    holder = lock_owner(seeing.node)
    if holder == asked.key:
        # The lock was seen, so what the scheduler wrote before it was, too.
        return asked
    seeing.node = await cluster.read(NODE, name)
    holder = lock_owner(seeing.node)
    if holder:
        namespace, _, pod_name = holder.partition("/")
        try:
            return await cluster.read(POD, pod_name, namespace=namespace)
        except NotFoundError as fault:
            raise AllocationError(str(fault)) from fault
    known = {**seeing.pods, asked.metadata.uid: asked}
    return next((each for each in known.values() if _is_about_to_be_bound(each, name)), None)


def lock_owner(node: Node | None) -> str:
    """Return the namespace and name of the pod that holds the lock of a node, empty if none does."""
    value = node.metadata.annotations.get(LOCK, "") if node else ""
    parts = value.split(",")
    return f"{parts[1]}/{parts[2]}" if len(parts) == _LOCK_PARTS else ""


def _is_about_to_be_bound(each: Pod, name: str) -> bool:
    annotations = each.metadata.annotations
    return (
        each.status.phase == "Pending"
        and BIND_TIME in annotations
        and annotations.get(keys.BIND_PHASE) in PENDING
        and annotations.get(keys.NODE) == name
    )


async def _close(
    cluster: Cluster, name: str, seeing: PluginCache, owner: Pod, written: dict[str, str]
) -> None:
    """Write the final bind phase, and release the lock if this pod holds it."""
    await _write(cluster, owner, written)
    for _ in range(RELEASES_MAX):
        if lock_owner(seeing.node) != owner.key:
            return
        try:
            await _unlock(cluster, name, seeing)
        except ConflictError:
            seeing.node = await cluster.read(NODE, name)
        else:
            return


async def _unlock(cluster: Cluster, name: str, seeing: PluginCache) -> None:
    assert seeing.node is not None
    version = seeing.node.metadata.resource_version
    target = node_ref(name, version=version)
    await cluster.patch(target, MetadataPatch(annotations={LOCK: None}))


async def _write(cluster: Cluster, owner: Pod, written: dict[str, str]) -> None:
    metadata = owner.metadata
    target: ObjectRef = pod_ref(metadata.namespace, metadata.name, uid=metadata.uid)
    await cluster.patch(target, MetadataPatch(annotations=written))


def _with(owner: Pod, written: dict[str, str]) -> Pod:
    annotations = {**owner.metadata.annotations, **written}
    metadata = msgspec.structs.replace(owner.metadata, annotations=annotations)
    return msgspec.structs.replace(owner, metadata=metadata)
