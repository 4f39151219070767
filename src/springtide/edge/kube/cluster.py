"""The `Cluster` protocol, implemented for an API server."""

from collections.abc import Mapping, Sequence
from typing import Any, Final, Never

import msgspec
from msgspec.structs import replace

from springtide.base.taints import Taint
from springtide.edge.cluster.errors import ConflictError, MalformedApiResponseError, NotServedError
from springtide.edge.cluster.kinds import (
    ALL_OBJECTS,
    CONFIG_MAPS,
    EVENTS,
    LEASES,
    NODES,
    PODS,
    RESOURCE_CLAIMS,
    Decode,
    ObjectRef,
    TypedResource,
    WatchScope,
)
from springtide.edge.cluster.port import EventHandler, MetadataPatch
from springtide.edge.kube.discovery import ApiDiscovery
from springtide.edge.kube.informer import Informer, InformerTiming
from springtide.edge.kube.pagination import iter_pages
from springtide.edge.kube.served_versions import ServedVersions
from springtide.edge.kube.status_errors import is_unknown_path, object_error
from springtide.edge.kube.transport import (
    APPLY_PATCH,
    JSON,
    MERGE_PATCH,
    ApiRequest,
    ApiResponse,
    ApiTransport,
    Query,
)
from springtide.edge.kube.version_index import ObjectHeader
from springtide.model.config_map import ConfigMap
from springtide.model.event import KubeEvent
from springtide.model.lease import Lease
from springtide.model.node import Node
from springtide.model.scale import WorkloadScale
from springtide.wire.k8s import protobuf
from springtide.wire.k8s.api_resources import ApiResource
from springtide.wire.k8s.claim_patches import claim_in_version
from springtide.wire.k8s.config_maps import config_map_object, data_patch, decode_config_map
from springtide.wire.k8s.events import event_object, event_patch
from springtide.wire.k8s.leases import decode_lease, lease_object
from springtide.wire.k8s.nodes import encode_taint, node_object
from springtide.wire.k8s.scales import decode_scale

Body = Mapping[str, Any]

_SUCCESS: Final = range(200, 300)
_NO_HEADERS: Final[Mapping[str, str]] = {}


class _TaintSpec(msgspec.Struct, frozen=True):
    taints: list[dict[str, Any]] | None = None


class NodeTaints(msgspec.Struct, frozen=True):
    """A node's raw taints, so that an update preserves the others unchanged."""

    metadata: ObjectHeader = ObjectHeader()
    spec: _TaintSpec = _TaintSpec()

    @property
    def uid(self) -> str:
        return self.metadata.uid

    @property
    def version(self) -> str:
        return self.metadata.resource_version

    @property
    def taints(self) -> list[dict[str, Any]]:
        return self.spec.taints or []

    def without(self, taint: Taint, *, is_exact: bool) -> list[dict[str, Any]]:
        """Return the taints with another key or effect, or if `is_exact`, another value."""
        return [
            entry
            for entry in self.taints
            if (entry.get("key"), entry.get("effect")) != (taint.key, taint.effect)
            or (is_exact and entry.get("value", "") != taint.value)
        ]


TAINTS_DECODER: Final = msgspec.json.Decoder(NodeTaints)


class _WriteResponse(msgspec.Struct, frozen=True):
    metadata: ObjectHeader = ObjectHeader()


class _AccessStatus(msgspec.Struct, frozen=True):
    allowed: bool


class _AccessReview(msgspec.Struct, frozen=True):
    status: _AccessStatus


_ACCESS_REVIEWS: Final = ApiResource(
    kind="SelfSubjectAccessReview", plural="selfsubjectaccessreviews", group="authorization.k8s.io"
)
_ACCESS_REVIEW: Final = msgspec.json.Decoder(_AccessReview)
_OBJECT: Final = msgspec.json.Decoder(dict[str, Any])
_WRITTEN: Final = msgspec.json.Decoder(_WriteResponse)


class KubeCluster:
    """See `Cluster` for the methods' contracts. The caller owns the transport."""

    def __init__(self, transport: ApiTransport, *, timing: InformerTiming) -> None:
        self._transport = transport
        self._timing = timing
        self._versions = ServedVersions(self._get, timing.backoff)

    async def follow[T](
        self, kind: TypedResource[T], deliver: EventHandler[T], *, scope: WatchScope = ALL_OBJECTS
    ) -> Never:
        informer = Informer(self._transport, kind, deliver, scope=scope, timing=self._timing)
        await informer.run()

    async def read[T](self, kind: TypedResource[T], name: str, *, namespace: str = "") -> T:
        target = ObjectRef(resource=kind.resource, name=name, namespace=namespace)
        body = await self._send("GET", target)
        return _decode(kind.decode, body, str(target))

    async def patch(self, target: ObjectRef, change: MetadataPatch) -> str:
        fields = {"annotations": dict(change.annotations), "labels": dict(change.labels)}
        body = {
            "metadata": {key: value for key, value in fields.items() if value}
            | _preconditions(target)
        }
        response = await self._send("PATCH", target, body, content_type=MERGE_PATCH)
        return _decode(_WRITTEN.decode, response, str(target)).metadata.resource_version

    async def patch_status(self, target: ObjectRef, status: Mapping[str, Any]) -> str:
        body = {"metadata": _preconditions(target), "status": dict(status)}
        response = await self._send(
            "PATCH", target, body, subresource="status", content_type=MERGE_PATCH
        )
        return _decode(_WRITTEN.decode, response, str(target)).metadata.resource_version

    async def patch_inline_status(self, target: ObjectRef, status: Mapping[str, Any]) -> None:
        await self.patch_object(target, {"status": dict(status)})

    async def patch_object(self, target: ObjectRef, patch: Mapping[str, Any]) -> None:
        body = {**patch, "metadata": {**patch.get("metadata", {}), **_preconditions(target)}}
        await self._send("PATCH", target, body, content_type=MERGE_PATCH)

    async def apply(self, target: ObjectRef, fields: Body, *, manager: str) -> None:
        metadata = {**fields.get("metadata", {}), **_name_fields(target), **_preconditions(target)}
        body = {**fields, **await self._type_fields(target.resource), "metadata": metadata}
        query = (("fieldManager", manager), ("force", "true"))
        await self._send("PATCH", target, body, content_type=APPLY_PATCH, query=query)

    async def set_finalizers(self, target: ObjectRef, finalizers: Sequence[str]) -> str:
        # Any write in JSON compacts embedded JSON, such as a ResourceClaim's opaque parameters. If
        # they were stored with white space, the server rejects that as a change of the spec.
        stored = await self._send("GET", target, headers={"Accept": protobuf.CONTENT_TYPE})
        try:
            body = protobuf.with_finalizers(stored, finalizers, target.version)
        except ValueError as error:
            message = f"The response for {target} is unreadable ({error}). Check any proxy."
            raise MalformedApiResponseError(message) from error
        response = await self._send("PUT", target, body, content_type=protobuf.CONTENT_TYPE)
        return _decode(_WRITTEN.decode, response, str(target)).metadata.resource_version

    async def taint(self, node: ObjectRef, taint: Taint) -> None:
        current = await self._read_taints(node)
        await self._write_taints(
            node, current, [*current.without(taint, is_exact=False), encode_taint(taint)]
        )

    async def untaint(self, node: ObjectRef, taint: Taint) -> None:
        current = await self._read_taints(node)
        await self._write_taints(node, current, current.without(taint, is_exact=True))

    async def _read_taints(self, node: ObjectRef) -> NodeTaints:
        body = await self._send("GET", node)
        current = _decode(TAINTS_DECODER.decode, body, str(node))
        if node.uid not in ("", current.uid) or node.version not in ("", current.version):
            raise ConflictError(
                f"{node} was replaced by another node of the same name. Read it again."
            )
        return current

    async def _write_taints(
        self, node: ObjectRef, current: NodeTaints, taints: Sequence[Body]
    ) -> None:
        if [*taints] == current.taints:
            return
        # A merge patch replaces the whole list, so it needs the version as a precondition.
        metadata = {"uid": current.uid, "resourceVersion": current.version}
        body = {"metadata": metadata, "spec": {"taints": [*taints] or None}}
        await self._send("PATCH", node, body, content_type=MERGE_PATCH)

    async def bind(
        self,
        pod: ObjectRef,
        node: str,
        *,
        annotations: Mapping[str, str] | None = None,
        labels: Mapping[str, str] | None = None,
    ) -> None:
        fields = {"annotations": annotations, "labels": labels}
        extra = {key: dict(value) for key, value in fields.items() if value}
        body = {
            "apiVersion": "v1",
            "kind": "Binding",
            "metadata": {**_name_fields(pod), **_preconditions(pod), **extra},
            "target": {"apiVersion": "v1", "kind": "Node", "name": node},
        }
        await self._send("POST", pod, body, subresource="binding")

    async def evict(self, pod: ObjectRef, *, is_dry_run: bool = False) -> None:
        dry_run = {"dryRun": ["All"]} if is_dry_run else {}
        body = {
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": _name_fields(pod),
            "deleteOptions": {"preconditions": _preconditions(pod), **dry_run},
        }
        await self._send("POST", pod, body, subresource="eviction")

    async def create_custom_object(self, target: ObjectRef, spec: Mapping[str, Any]) -> None:
        resource = target.resource
        body = {
            **await self._type_fields(resource),
            "metadata": _name_fields(target),
            "spec": dict(spec),
        }
        await self.create(resource, body, namespace=target.namespace)

    async def create_node(self, node: Node) -> ObjectRef:
        target = ObjectRef(resource=NODES, name=node.name)
        response = await self._send("POST", target, node_object(node))
        created = _decode(_WRITTEN.decode, response, str(target)).metadata
        return replace(target, uid=created.uid, version=created.resource_version)

    async def create_pod(self, namespace: str, body: Body) -> None:
        await self.create(PODS, body, namespace=namespace)

    async def create_claim(self, namespace: str, body: Body) -> Body:
        target = ObjectRef(
            resource=RESOURCE_CLAIMS, namespace=namespace, name=body["metadata"]["name"]
        )
        version = await self._versions.choose(RESOURCE_CLAIMS)
        response = await self._send("POST", target, claim_in_version(body, version))
        return _decode(_OBJECT.decode, response, str(target))

    async def is_allowed(self, verb: str, resource: ApiResource) -> bool:
        attributes = {"verb": verb, "group": resource.group, "resource": resource.plural}
        body, what = {"spec": {"resourceAttributes": attributes}}, "an access review"
        response = await self._send(
            "POST", ObjectRef(resource=_ACCESS_REVIEWS, name=""), body, what=what
        )
        return _decode(_ACCESS_REVIEW.decode, response, what).status.allowed

    async def delete(self, target: ObjectRef, *, grace_s: int | None = None) -> None:
        grace = {} if grace_s is None else {"gracePeriodSeconds": grace_s}
        body = {
            "apiVersion": "v1",
            "kind": "DeleteOptions",
            "preconditions": _preconditions(target),
            **grace,
        }
        await self._send("DELETE", target, body)

    async def record(self, occurrence: KubeEvent) -> None:
        target = _event_ref(occurrence)
        await self._send("POST", target, event_object(occurrence))

    async def recount(self, occurrence: KubeEvent) -> None:
        target, body = _event_ref(occurrence), event_patch(occurrence)
        await self._send("PATCH", target, body, content_type=MERGE_PATCH)

    async def read_lease(self, namespace: str, name: str) -> Lease:
        target = ObjectRef(resource=LEASES, namespace=namespace, name=name)
        response = await self._send("GET", target)
        return _decode(decode_lease, response, str(target))

    async def create_lease(self, lease: Lease) -> Lease:
        target, body = _lease_ref(lease), lease_object(lease)
        response = await self._send("POST", target, body)
        return _decode(decode_lease, response, str(target))

    async def replace_lease(self, lease: Lease) -> Lease:
        assert lease.version, "an update requires a resource version"
        target, body = _lease_ref(lease), lease_object(lease)
        response = await self._send("PUT", target, body)
        return _decode(decode_lease, response, str(target))

    async def create_config_map(self, config: ConfigMap) -> ConfigMap:
        target = ObjectRef(resource=CONFIG_MAPS, namespace=config.namespace, name=config.name)
        body = config_map_object(config)
        response = await self._send("POST", target, body)
        return _decode(decode_config_map, response, str(target))

    async def patch_data(self, target: ObjectRef, data: Mapping[str, str | None]) -> ConfigMap:
        body = {"metadata": _preconditions(target), **data_patch(data)}
        response = await self._send("PATCH", target, body, content_type=MERGE_PATCH)
        return _decode(decode_config_map, response, str(target))

    async def read_scale(self, target: ObjectRef) -> WorkloadScale:
        what = f"the scale of {target}"
        response = await self._send("GET", target, subresource="scale", what=what)
        return _decode(decode_scale, response, what)

    async def discover(self, resource: ApiResource) -> ApiResource | None:
        """Return the resource with the version to use, or None if it is not served."""
        versions = await ApiDiscovery(self._get, self._timing.backoff).versions(resource)
        return replace(resource, versions=versions[:1]) if versions else None

    async def list_objects[T](
        self, resource: ApiResource, schema: type[T], scope: WatchScope = ALL_OBJECTS
    ) -> list[T]:
        """List objects. Unlike an informer's cache, the result includes every earlier write."""
        path = resource.path(await self._versions.choose(resource), scope.namespace)
        query = [("labelSelector", scope.labels), ("fieldSelector", scope.fields)]
        decode = msgspec.json.Decoder(schema).decode
        return [
            _decode(decode, bytes(item), resource.name)
            async for page, _ in iter_pages(self._get, path, query, backoff=self._timing.backoff)
            for item in msgspec.json.decode(page.items, type=list[msgspec.Raw])
        ]

    async def create(self, resource: ApiResource, body: Body, *, namespace: str = "") -> str:
        """Create an object of any kind and return its name."""
        collection = ObjectRef(resource=resource, namespace=namespace, name="")
        response = await self._send("POST", collection, body, what=resource.name)
        return _decode(_WRITTEN.decode, response, resource.name).metadata.name

    async def scale(self, target: ObjectRef, replicas: int) -> None:
        """Set the replicas through the scale subresource."""
        body = {"metadata": _preconditions(target), "spec": {"replicas": replicas}}
        await self._send("PATCH", target, body, subresource="scale", content_type=MERGE_PATCH)

    async def _get(self, path: str, query: Query) -> ApiResponse:
        return await self._transport.send(ApiRequest(method="GET", path=path, query=query))

    async def _type_fields(self, resource: ApiResource) -> dict[str, str]:
        version = await self._versions.choose(resource)
        return {"apiVersion": f"{resource.group}/{version}", "kind": resource.kind}

    async def _send(
        self,
        method: str,
        target: ObjectRef,
        body: Body | bytes | None = None,
        *,
        subresource: str = "",
        what: str = "",
        content_type: str = JSON,
        query: Query = (),
        headers: Mapping[str, str] = _NO_HEADERS,
    ) -> bytes:
        """Return the body of a 2xx response, or raise the error for its status.

        A POST without a subresource goes to the target's collection.
        """
        resource = target.resource
        version = await self._versions.choose(resource)
        path = resource.path(version, target.namespace)
        if subresource:
            path += f"/{target.name}/{subresource}"
        elif method != "POST":
            path += f"/{target.name}"
        request = ApiRequest(
            method=method,
            path=path,
            query=query,
            body=body,
            content_type=content_type,
            headers=headers,
        )
        response = await self._transport.send(request)
        if response.status in _SUCCESS:
            return response.body
        if is_unknown_path(response):
            # The object may well exist, in a version that an upgraded server has instead.
            self._versions.forget(resource)
            if await self._versions.choose(resource) != version:
                raise NotServedError(f"The API server no longer serves {path}. Retry.")
        raise object_error(response, what or str(target))


def _decode[T](decode: Decode[T], body: bytes, what: str) -> T:
    try:
        return decode(msgspec.Raw(body))
    except msgspec.DecodeError as error:
        raise MalformedApiResponseError(
            f"The response for {what} is not a Kubernetes object ({error}). Check that the "
            "kubeconfig points to an API server."
        ) from error


def _preconditions(target: ObjectRef) -> dict[str, str]:
    fields = {"uid": target.uid, "resourceVersion": target.version}
    return {key: value for key, value in fields.items() if value}


def _name_fields(target: ObjectRef) -> dict[str, str]:
    return {"name": target.name, "namespace": target.namespace}


def _event_ref(event: KubeEvent) -> ObjectRef:
    return ObjectRef(resource=EVENTS, namespace=event.namespace, name=event.name)


def _lease_ref(lease: Lease) -> ObjectRef:
    return ObjectRef(resource=LEASES, namespace=lease.namespace, name=lease.name)
