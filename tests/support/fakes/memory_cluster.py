"""The `Cluster` port implemented directly on an object store, without HTTP."""

import asyncio
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Final, Generic, Never, TypeVar

import msgspec
from msgspec.structs import replace

from springtide.base.errors import SpringtideError
from springtide.base.taints import Taint
from springtide.edge.cluster import (
    ALL_OBJECTS,
    LEASES,
    NODES,
    Added,
    AlreadyExistsError,
    ClusterError,
    ConflictError,
    Deleted,
    EventHandler,
    EvictionBlockedError,
    InvalidObjectError,
    MetadataPatch,
    NotFoundError,
    ObjectRef,
    Skipped,
    Synced,
    TypedResource,
    Updated,
    WatchScope,
)
from springtide.model.config_map import ConfigMap
from springtide.model.event import KubeEvent
from springtide.model.lease import Lease
from springtide.model.node import Node
from springtide.model.scale import WorkloadScale
from springtide.wire.k8s.config_maps import config_map_object, data_patch, decode_config_map
from springtide.wire.k8s.events import event_object, event_patch
from springtide.wire.k8s.leases import decode_lease, lease_object
from springtide.wire.k8s.nodes import node_object
from springtide.wire.k8s.scales import decode_scale
from tests.support.fakes.object_store import (
    ApiStatusError,
    GroupResource,
    Object,
    ObjectChange,
    ObjectStore,
    matches,
)

T = TypeVar("T")

EVENTS: Final = ("", "events")
LEASE_PLACE: Final = ("coordination.k8s.io", "leases")
CONFIG_MAP_PLACE: Final = ("", "configmaps")


class MemoryCluster:
    def __init__(self, store: ObjectStore) -> None:
        self.store = store

    async def follow(
        self, kind: TypedResource[T], deliver: EventHandler[T], *, scope: WatchScope = ALL_OBJECTS
    ) -> Never:
        follower = _Follower(kind, deliver, scope)
        changes: asyncio.Queue[ObjectChange] = asyncio.Queue()
        self.store.heard.append(changes.put_nowait)
        try:
            version = self.store.version
            for each in self.store.listed(_place(kind.resource.group, kind.resource.plural)):
                await follower.see(each)
            await deliver(Synced(str(version)))
            while True:
                await follower.hear(await changes.get())
        finally:
            self.store.heard.remove(changes.put_nowait)

    async def read(self, kind: TypedResource[T], name: str, *, namespace: str = "") -> T:
        target = ObjectRef(resource=kind.resource, name=name, namespace=namespace)
        with _translated(target):
            return kind.decode(_raw(self.store.read(_of(target), namespace, name)))

    async def patch(self, target: ObjectRef, change: MetadataPatch) -> str:
        metadata = {
            "annotations": dict(change.annotations),
            "labels": dict(change.labels),
            **_identity(target),
        }
        with _translated(target):
            made = self.store.merge(
                _of(target), target.namespace, target.name, {"metadata": metadata}
            )
        return str(made["metadata"]["resourceVersion"])

    async def patch_status(self, target: ObjectRef, status: Mapping[str, Any]) -> str:
        patch = {"metadata": _identity(target), "status": dict(status)}
        with _translated(target):
            made = self.store.merge(_of(target), target.namespace, target.name, patch)
        return str(made["metadata"]["resourceVersion"])

    patch_inline_status = patch_status

    async def taint(self, node: ObjectRef, taint: Taint) -> None:
        others = [
            each
            for each in self._taints(node)
            if (each["key"], each["effect"]) != (taint.key, taint.effect)
        ]
        said = {"key": taint.key, "value": taint.value, "effect": taint.effect}
        self._write_taints(node, [*others, said])

    async def untaint(self, node: ObjectRef, taint: Taint) -> None:
        self._write_taints(
            node,
            [
                each
                for each in self._taints(node)
                if (each["key"], each.get("value", ""), each["effect"])
                != (taint.key, taint.value, taint.effect)
            ],
        )

    def _taints(self, node: ObjectRef) -> list[Object]:
        with _translated(node):
            found = self.store.read(_of(node), "", node.name)
        taints: list[Object] = found.get("spec", {}).get("taints") or []
        return taints

    def _write_taints(self, node: ObjectRef, taints: list[Object]) -> None:
        if taints == self._taints(node):
            return
        patch = {"metadata": _identity(node), "spec": {"taints": taints or None}}
        with _translated(node):
            self.store.merge(_of(node), "", node.name, patch)

    async def bind(self, pod: ObjectRef, node: str, *, annotations=None, labels=None) -> None:
        with _translated(pod):
            metadata = {**_identity(pod), "annotations": annotations, "labels": labels}
            binding = {"metadata": metadata, "target": {"name": node}}
            self.store.bind(pod.namespace, pod.name, binding)

    async def evict(self, pod: ObjectRef) -> None:
        with _translated(pod):
            self.store.evict(pod.namespace, pod.name, _identity(pod))

    async def create_node(self, node: Node) -> ObjectRef:
        target = ObjectRef(resource=NODES, name=node.name)
        with _translated(target):
            made = self.store.create(_of(target), "", node_object(node))["metadata"]
        return replace(target, uid=made["uid"], version=made["resourceVersion"])

    async def delete(self, target: ObjectRef, *, grace_s: int | None = None) -> None:
        """Delete an object immediately, ignoring the grace period."""
        del grace_s
        with _translated(target):
            self.store.delete(_of(target), target.namespace, target.name, _identity(target))

    async def record(self, occurrence: KubeEvent) -> None:
        with _translated(occurrence.name):
            self.store.create(EVENTS, occurrence.namespace, event_object(occurrence))

    async def recount(self, occurrence: KubeEvent) -> None:
        with _translated(occurrence.name):
            changes = event_patch(occurrence)
            self.store.merge(EVENTS, occurrence.namespace, occurrence.name, changes)

    async def read_lease(self, namespace: str, name: str) -> Lease:
        return await self.read(TypedResource(LEASES, decode_lease), name, namespace=namespace)

    async def create_lease(self, lease: Lease) -> Lease:
        with _translated(lease.name):
            made = self.store.create(LEASE_PLACE, lease.namespace, lease_object(lease))
        return decode_lease(_raw(made))

    async def replace_lease(self, lease: Lease) -> Lease:
        with _translated(lease.name):
            made = self.store.replace(LEASE_PLACE, lease.namespace, lease_object(lease))
        return decode_lease(_raw(made))

    async def create_config_map(self, config: ConfigMap) -> ConfigMap:
        with _translated(config.name):
            made = self.store.create(CONFIG_MAP_PLACE, config.namespace, config_map_object(config))
        return decode_config_map(_raw(made))

    async def patch_data(self, target: ObjectRef, data: Mapping[str, str | None]) -> ConfigMap:
        patch = {"metadata": _identity(target), **data_patch(data)}
        with _translated(target):
            made = self.store.merge(_of(target), target.namespace, target.name, patch)
        return decode_config_map(_raw(made))

    async def read_scale(self, target: ObjectRef) -> WorkloadScale:
        with _translated(target):
            found = self.store.read(_of(target), target.namespace, target.name)
        return decode_scale(_raw(found))


class _Follower(Generic[T]):
    """Converts store changes into informer events of one kind."""

    def __init__(self, kind: TypedResource[T], deliver: EventHandler[T], scope: WatchScope) -> None:
        self._kind = kind
        self._deliver = deliver
        self._scope = scope
        self._told: dict[str, str] = {}

    async def hear(self, entry: ObjectChange) -> None:
        if entry.place != _place(self._kind.resource.group, self._kind.resource.plural):
            return
        if self._is_chosen(entry.after):
            assert entry.after is not None
            await self.see(entry.after)
        elif entry.before is not None:
            key = _key(entry.before)
            if key in self._told:
                await self._deliver(Deleted(key, self._told.pop(key)))

    async def see(self, each: Object) -> None:
        if not self._is_chosen(each):
            return
        key, uid, version = _key(each), each["metadata"]["uid"], each["metadata"]["resourceVersion"]
        try:
            record = self._kind.decode(_raw(each))
        except (SpringtideError, msgspec.MsgspecError) as fault:
            await self._deliver(Skipped(key=key, version=version, why=str(fault)))
            return
        change = Updated if key in self._told else Added
        self._told[key] = uid
        await self._deliver(change(key=key, uid=uid, version=version, record=record))

    def _is_chosen(self, each: Object | None) -> bool:
        scope = self._scope
        return (
            each is not None
            and scope.namespace in ("", each["metadata"].get("namespace"))
            and matches(scope.labels, scope.fields, each)
        )


_FAULTS: Final[Mapping[str, type[ClusterError]]] = {
    "NotFound": NotFoundError,
    "AlreadyExists": AlreadyExistsError,
    "Conflict": ConflictError,
    "TooManyRequests": EvictionBlockedError,
}


@contextmanager
def _translated(what: object) -> Iterator[None]:
    try:
        yield
    except ApiStatusError as refused:
        fault = ConflictError if refused.field else _FAULTS.get(refused.reason, InvalidObjectError)
        raise fault(f"{what}: {refused.message}") from refused


def _raw(each: Object) -> msgspec.Raw:
    return msgspec.Raw(msgspec.json.encode(each))


def _key(each: Object) -> str:
    metadata = each["metadata"]
    namespace = metadata.get("namespace", "")
    return f"{namespace}/{metadata['name']}" if namespace else str(metadata["name"])


def _place(group: str, plural: str) -> GroupResource:
    return group, plural


def _of(target: ObjectRef) -> GroupResource:
    return _place(target.resource.group, target.resource.plural)


def _identity(target: ObjectRef) -> dict[str, str]:
    said = {"uid": target.uid, "resourceVersion": target.version}
    return {key: each for key, each in said.items() if each}
