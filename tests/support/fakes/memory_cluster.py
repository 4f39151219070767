"""The `Cluster` port implemented directly on an object store, without HTTP."""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, Final, Never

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
    NotServedError,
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
from tests.support.fakes.written_keys import note_keys, note_own_pod

EVENTS: Final = ("", "events")
LEASE_RESOURCE: Final = ("coordination.k8s.io", "leases")
CONFIG_MAP_RESOURCE: Final = ("", "configmaps")


class MemoryCluster:
    """If it is the client of a `server`, a test fails when a key is written that is not listed."""

    server = ""
    missing_permissions: frozenset[tuple[str, str]] = frozenset()

    def __init__(self, store: ObjectStore) -> None:
        self.store = store

    async def follow[T](
        self, kind: TypedResource[T], deliver: EventHandler[T], *, scope: WatchScope = ALL_OBJECTS
    ) -> Never:
        informer = _Informer(kind, deliver, scope)
        changes: asyncio.Queue[ObjectChange] = asyncio.Queue()
        self.store.listeners.append(changes.put_nowait)
        try:
            version = self.store.version
            for obj in self.store.list_objects(
                _group_resource(kind.resource.group, kind.resource.plural)
            ):
                await informer.upsert(obj)
            await deliver(Synced(str(version)))
            while True:
                await informer.on_change(await changes.get())
        finally:
            self.store.listeners.remove(changes.put_nowait)

    async def read[T](self, kind: TypedResource[T], name: str, *, namespace: str = "") -> T:
        target = ObjectRef(resource=kind.resource, name=name, namespace=namespace)
        if _resource_of(target) not in self.store.objects:
            raise NotServedError(f"{kind.resource.name} are not served")
        with _translate_errors(target):
            return kind.decode(_raw(self.store.read(_resource_of(target), namespace, name)))

    async def patch(self, target: ObjectRef, change: MetadataPatch) -> str:
        note_keys(self.server, target, change.annotations, change.labels)
        metadata = {
            "annotations": dict(change.annotations),
            "labels": dict(change.labels),
            **_identity(target),
        }
        with _translate_errors(target):
            stored = self.store.merge(
                _resource_of(target), target.namespace, target.name, {"metadata": metadata}
            )
        return str(stored["metadata"]["resourceVersion"])

    async def patch_status(self, target: ObjectRef, status: Mapping[str, Any]) -> str:
        patch = {"metadata": _identity(target), "status": dict(status)}
        with _translate_errors(target):
            stored = self.store.merge(_resource_of(target), target.namespace, target.name, patch)
        return str(stored["metadata"]["resourceVersion"])

    patch_inline_status = patch_status

    async def patch_object(self, target: ObjectRef, patch: Mapping[str, Any]) -> None:
        metadata = patch.get("metadata", {})
        note_keys(self.server, target, metadata.get("annotations"), metadata.get("labels"))
        body = {**patch, "metadata": {**patch.get("metadata", {}), **_identity(target)}}
        with _translate_errors(target):
            self.store.merge(_resource_of(target), target.namespace, target.name, body)

    async def apply(self, target: ObjectRef, fields: Mapping[str, Any], *, manager: str) -> None:
        """Unlike the real server, this does not know that others may own a field too."""
        earlier = self.store.applied.get((target.uid, manager), {})
        await self.patch_object(target, _replacing(earlier, fields))
        self.store.applied[target.uid, manager] = fields

    async def list_objects(self, resource, schema, scope=ALL_OBJECTS):
        key = _group_resource(resource.group, resource.plural)
        if key not in self.store.objects:
            raise NotServedError(f"{resource.name} are not served")
        objects = self.store.list_objects(key)
        return [msgspec.json.decode(_raw(o), type=schema) for o in objects if _is_in(scope, o)]

    async def set_finalizers(self, target: ObjectRef, finalizers: Sequence[str]) -> str:
        patch = {"metadata": {"finalizers": list(finalizers), **_identity(target)}}
        with _translate_errors(target):
            stored = self.store.merge(_resource_of(target), target.namespace, target.name, patch)
        return str(stored["metadata"]["resourceVersion"])

    async def taint(self, node: ObjectRef, taint: Taint) -> None:
        note_keys(self.server, node, {taint.key: taint.value})
        others = [
            existing
            for existing in self._taints(node)
            if (existing["key"], existing["effect"]) != (taint.key, taint.effect)
        ]
        added = {"key": taint.key, "value": taint.value, "effect": taint.effect}
        self._write_taints(node, [*others, added])

    async def untaint(self, node: ObjectRef, taint: Taint) -> None:
        self._write_taints(
            node,
            [
                existing
                for existing in self._taints(node)
                if (existing["key"], existing.get("value", ""), existing["effect"])
                != (taint.key, taint.value, taint.effect)
            ],
        )

    def _taints(self, node: ObjectRef) -> list[Object]:
        with _translate_errors(node):
            stored = self.store.read(_resource_of(node), "", node.name)
        taints: list[Object] = stored.get("spec", {}).get("taints") or []
        return taints

    def _write_taints(self, node: ObjectRef, taints: list[Object]) -> None:
        if taints == self._taints(node):
            return
        patch = {"metadata": _identity(node), "spec": {"taints": taints or None}}
        with _translate_errors(node):
            self.store.merge(_resource_of(node), "", node.name, patch)

    async def bind(self, pod: ObjectRef, node: str, *, annotations=None, labels=None) -> None:
        note_keys(self.server, pod, annotations, labels)
        with _translate_errors(pod):
            metadata = {**_identity(pod), "annotations": annotations, "labels": labels}
            binding = {"metadata": metadata, "target": {"name": node}}
            self.store.bind(pod.namespace, pod.name, binding)

    async def evict(self, pod: ObjectRef, *, is_dry_run: bool = False) -> None:
        with _translate_errors(pod):
            self.store.evict(pod.namespace, pod.name, _identity(pod), is_dry_run=is_dry_run)

    async def create_custom_object(self, target: ObjectRef, spec: Mapping[str, Any]) -> None:
        obj = {"kind": target.resource.kind, "metadata": {"name": target.name}, "spec": dict(spec)}
        with _translate_errors(target):
            self.store.create(_resource_of(target), target.namespace, obj)

    async def create_node(self, node: Node) -> ObjectRef:
        target = ObjectRef(resource=NODES, name=node.name)
        with _translate_errors(target):
            stored = self.store.create(_resource_of(target), "", node_object(node))["metadata"]
        return replace(target, uid=stored["uid"], version=stored["resourceVersion"])

    async def create_pod(self, namespace: str, body: Mapping[str, Any]) -> None:
        note_own_pod(self.server, body["metadata"])
        with _translate_errors(body["metadata"]["name"]):
            self.store.create(("", "pods"), namespace, dict(body))

    async def create_claim(self, namespace: str, body: Mapping[str, Any]) -> Object:
        claim = {"apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaim", **body}
        with _translate_errors(body["metadata"]["name"]):
            return self.store.create(("resource.k8s.io", "resourceclaims"), namespace, claim)

    async def is_allowed(self, verb: str, resource: Any) -> bool:
        return (verb, resource.plural) not in self.missing_permissions

    async def delete(self, target: ObjectRef, *, grace_s: int | None = None) -> None:
        """Delete an object immediately, ignoring the grace period."""
        del grace_s
        with _translate_errors(target):
            self.store.delete(
                _resource_of(target), target.namespace, target.name, _identity(target)
            )

    async def record(self, occurrence: KubeEvent) -> None:
        with _translate_errors(occurrence.name):
            self.store.create(EVENTS, occurrence.namespace, event_object(occurrence))

    async def recount(self, occurrence: KubeEvent) -> None:
        with _translate_errors(occurrence.name):
            changes = event_patch(occurrence)
            self.store.merge(EVENTS, occurrence.namespace, occurrence.name, changes)

    async def read_lease(self, namespace: str, name: str) -> Lease:
        return await self.read(TypedResource(LEASES, decode_lease), name, namespace=namespace)

    async def create_lease(self, lease: Lease) -> Lease:
        with _translate_errors(lease.name):
            stored = self.store.create(LEASE_RESOURCE, lease.namespace, lease_object(lease))
        return decode_lease(_raw(stored))

    async def replace_lease(self, lease: Lease) -> Lease:
        with _translate_errors(lease.name):
            stored = self.store.replace(LEASE_RESOURCE, lease.namespace, lease_object(lease))
        return decode_lease(_raw(stored))

    async def create_config_map(self, config: ConfigMap) -> ConfigMap:
        with _translate_errors(config.name):
            stored = self.store.create(
                CONFIG_MAP_RESOURCE, config.namespace, config_map_object(config)
            )
        return decode_config_map(_raw(stored))

    async def patch_data(self, target: ObjectRef, data: Mapping[str, str | None]) -> ConfigMap:
        patch = {"metadata": _identity(target), **data_patch(data)}
        with _translate_errors(target):
            stored = self.store.merge(_resource_of(target), target.namespace, target.name, patch)
        return decode_config_map(_raw(stored))

    async def read_scale(self, target: ObjectRef) -> WorkloadScale:
        with _translate_errors(target):
            stored = self.store.read(_resource_of(target), target.namespace, target.name)
        return decode_scale(_raw(stored))


class _Informer[T]:
    """Converts store changes into informer events of one kind."""

    def __init__(self, kind: TypedResource[T], deliver: EventHandler[T], scope: WatchScope) -> None:
        self._kind = kind
        self._deliver = deliver
        self._scope = scope
        self._uids: dict[str, str] = {}

    async def on_change(self, object_change: ObjectChange) -> None:
        if object_change.resource != _group_resource(
            self._kind.resource.group, self._kind.resource.plural
        ):
            return
        if _is_in(self._scope, object_change.after):
            assert object_change.after is not None
            await self.upsert(object_change.after)
        elif object_change.before is not None:
            key = _key(object_change.before)
            if key in self._uids:
                await self._deliver(Deleted(key, self._uids.pop(key)))

    async def upsert(self, obj: Object) -> None:
        if not _is_in(self._scope, obj):
            return
        key, uid, version = _key(obj), obj["metadata"]["uid"], obj["metadata"]["resourceVersion"]
        try:
            record = self._kind.decode(_raw(obj))
        except (SpringtideError, msgspec.MsgspecError) as error:
            await self._deliver(Skipped(key=key, version=version, why=str(error)))
            return
        change = Updated if key in self._uids else Added
        self._uids[key] = uid
        await self._deliver(change(key=key, uid=uid, version=version, record=record))


def _is_in(scope: WatchScope, obj: Object | None) -> bool:
    return (
        obj is not None
        and scope.namespace in ("", obj["metadata"].get("namespace"))
        and matches(scope.labels, scope.fields, obj)
    )


def _replacing(earlier: Mapping[str, Any], fields: Mapping[str, Any]) -> Object:
    """Return a merge patch that sets the `fields`, and removes the other `earlier` ones."""
    patch = dict(fields)
    for key, value in earlier.items():
        if isinstance(value, Mapping):
            patch[key] = _replacing(value, fields.get(key, {}))
        else:
            patch.setdefault(key, None)
    return patch


_ERROR_TYPES: Final[Mapping[str, type[ClusterError]]] = {
    "NotFound": NotFoundError,
    "AlreadyExists": AlreadyExistsError,
    "Conflict": ConflictError,
    "TooManyRequests": EvictionBlockedError,
}


@contextmanager
def _translate_errors(subject: object) -> Iterator[None]:
    try:
        yield
    except ApiStatusError as error:
        error_type = (
            ConflictError if error.field else _ERROR_TYPES.get(error.reason, InvalidObjectError)
        )
        raise error_type(f"{subject}: {error.message}") from error


def _raw(obj: Object) -> msgspec.Raw:
    return msgspec.Raw(msgspec.json.encode(obj))


def _key(obj: Object) -> str:
    metadata = obj["metadata"]
    namespace = metadata.get("namespace", "")
    return f"{namespace}/{metadata['name']}" if namespace else str(metadata["name"])


def _group_resource(group: str, plural: str) -> GroupResource:
    return group, plural


def _resource_of(target: ObjectRef) -> GroupResource:
    return _group_resource(target.resource.group, target.resource.plural)


def _identity(target: ObjectRef) -> dict[str, str]:
    fields = {"uid": target.uid, "resourceVersion": target.version}
    return {key: value for key, value in fields.items() if value}
