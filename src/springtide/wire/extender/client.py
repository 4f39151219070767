"""The client side of the extender filter protocol.

Pods and nodes are sent as in the input, without `managedFields` and node images, which are most of
a node's size. Template nodes and manifests get the fields that the API server would add. Nodes are
encoded once and joined for each request.
"""

import hashlib
from collections.abc import Iterable, Mapping
from functools import partial
from typing import Any, Final

import msgspec

from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.resources import Resources
from springtide.wire.errors import DocumentError
from springtide.wire.extender import go_json
from springtide.wire.k8s.decode_cache import decode_untyped

IGNORED_ANNOTATIONS: Final = (
    "kubectl.kubernetes.io/last-applied-configuration",
    "kubectl.kubernetes.io/restartedAt",
    "cni.projectcalico.org/",
    "k8s.v1.cni.cncf.io/",
    "sidecar.istio.io/status",
    "checksum/",
)
"""Prefixes of annotations that differ between replicas and that extenders do not read."""

_PER_POD_FIELDS: Final = ("hostname", "nodeName")
_PER_CONTAINER_FIELDS: Final = ("env", "volumeMounts")

Object = dict[str, Any]


class MalformedFilterResponseError(DocumentError):
    """An extender's response cannot be decoded."""


class ExtenderFilterResponse(msgspec.Struct, frozen=True, kw_only=True):
    """The feasible nodes (`kept`) in response order, and reasons for the others.

    A node in both maps is unresolvable. A non-empty `error` means that the request failed. The
    caller validates the node names.
    """

    kept: tuple[str, ...] = ()
    failed: Mapping[str, str] = {}
    unresolvable: Mapping[str, str] = {}
    error: str = ""


_value: Final = partial(go_json.decode_member, make_error=MalformedFilterResponseError)


class _Metadata(msgspec.Struct, frozen=True):
    name: str = ""


class _Node(msgspec.Struct, frozen=True):
    metadata: _Metadata = _Metadata()


def read_filter_response(data: bytes, *, by_name: bool) -> ExtenderFilterResponse:
    """Decode a response like kube-scheduler, or raise MalformedFilterResponseError.

    `by_name` is whether the request sent node names instead of objects.
    """
    subject = "the response"
    first = go_json.first_value(data, subject, make_error=MalformedFilterResponseError)
    members = go_json.decode_object(first, subject, make_error=MalformedFilterResponseError)
    return ExtenderFilterResponse(
        kept=_feasible_nodes(members, by_name=by_name),
        failed=_value(members, "FailedNodes", dict[str, str]) or {},
        unresolvable=_value(members, "FailedAndUnresolvableNodes", dict[str, str]) or {},
        error=_value(members, "Error", str) or "",
    )


def _feasible_nodes(members: Mapping[str, msgspec.Raw], *, by_name: bool) -> tuple[str, ...]:
    """Return node names from the list that kube-scheduler would read."""
    names = _value(members, "NodeNames", tuple[str, ...]) if by_name else None
    if names is not None:
        return names
    nodes = members.get("nodes")
    if nodes is None:
        return ()
    node_list = go_json.decode_object(nodes, "Nodes", make_error=MalformedFilterResponseError)
    items = _value(node_list, "items", tuple[_Node, ...]) or ()
    return tuple(node.metadata.name for node in items)


def node_object(raw: bytes | msgspec.Raw) -> bytes:
    """Encode an existing node."""
    return msgspec.json.encode(_node(decode_untyped(raw)))


def template_object(node: Node, origin: bytes | msgspec.Raw | None) -> bytes:
    """Encode a template node.

    `origin` is the real node that it was copied from, if any, and supplies `status.nodeInfo`.
    """
    status = {} if origin is None else _part(decode_untyped(origin), "status")
    metadata = {
        "name": node.name,
        "labels": dict(node.labels),
        "annotations": dict(node.annotations),
        "creationTimestamp": None,
    }
    result: Object = {
        "metadata": metadata,
        "spec": {"taints": [_taint(taint) for taint in node.taints]} if node.taints else {},
        "status": {
            "capacity": _quantities(node.capacity),
            "allocatable": _quantities(node.allocatable),
            "conditions": [
                {"type": key, "status": value} for key, value in node.conditions.items()
            ],
        },
    }
    if "nodeInfo" in status:
        result["status"]["nodeInfo"] = status["nodeInfo"]
    return msgspec.json.encode(result)


def pod_object(pod: Pod, raw: bytes | msgspec.Raw, *, is_stored: bool = True) -> bytes:
    """Encode a pod; `raw` is the pod or its workload's template."""
    obj = decode_untyped(raw)
    metadata = _part(obj, "metadata")
    metadata.pop("managedFields", None)
    metadata |= {"name": pod.name, "namespace": pod.namespace, "uid": pod.uid}
    spec, status = _part(obj, "spec"), _part(obj, "status")
    if not pod.node_name and spec.pop("nodeName", None):
        # Scale-down evaluates the replacement of a bound pod, which has no allocation yet.
        metadata["annotations"], status = dict(pod.annotations), {"phase": "Pending"}
    if not is_stored:
        _apply_defaults(spec, pod)
        metadata.setdefault("ownerReferences", _owners(pod))
        status = {"phase": pod.phase}
    return msgspec.json.encode({"metadata": metadata, "spec": spec, "status": status})


def pod_fingerprint(encoded: bytes) -> str:
    """Return a digest of the fields that extenders may read; replicas share it.

    It excludes names, environment variables and projected volumes, whose names differ per pod.
    """
    pod = decode_untyped(encoded)
    metadata, spec = _part(pod, "metadata"), _part(pod, "spec")
    annotations = {
        key: value
        for key, value in _part(metadata, "annotations").items()
        if not key.startswith(IGNORED_ANNOTATIONS)
    }
    relevant = (metadata.get("namespace"), _part(metadata, "labels"), annotations, _shared(spec))
    return hashlib.sha256(msgspec.json.encode(relevant, order="deterministic")).hexdigest()


def _shared(spec: Object) -> Object:
    """Return a spec without its per-replica fields."""
    shared = {key: value for key, value in spec.items() if key not in _PER_POD_FIELDS}
    shared["volumes"] = [
        volume
        for volume in _list(spec, "volumes")
        if isinstance(volume, dict) and "projected" not in volume
    ]
    for kind in ("containers", "initContainers"):
        shared[kind] = [
            {key: value for key, value in container.items() if key not in _PER_CONTAINER_FIELDS}
            for container in _list(spec, kind)
            if isinstance(container, dict)
        ]
    return shared


def _node(node: Object) -> Object:
    stripped = {key: value for key, value in node.items() if key not in {"apiVersion", "kind"}}
    for part, field in (("metadata", "managedFields"), ("status", "images")):
        stripped[part] = {key: value for key, value in _part(node, part).items() if key != field}
    return stripped


def _apply_defaults(spec: Object, pod: Pod) -> None:
    """Apply API server and admission defaults to a manifest."""
    spec.setdefault("schedulerName", pod.spec.scheduler_name)
    spec["priority"] = pod.spec.priority
    for kind, containers in (
        ("containers", pod.spec.containers),
        ("initContainers", pod.spec.init_containers),
    ):
        for entry, container in zip(_list(spec, kind), containers, strict=False):
            resources = {
                "requests": _quantities(container.requests),
                "limits": _quantities(container.limits),
            }
            entry["resources"] = {
                **_part(entry, "resources"),
                **{key: value for key, value in resources.items() if value},
            }


def _owners(pod: Pod) -> list[Object]:
    if pod.owner is None:
        return []
    owner = {"kind": pod.owner.kind, "name": pod.owner.name, "uid": pod.owner.uid}
    return [{**owner, "controller": True}]


def _taint(taint: msgspec.Struct) -> Object:
    fields: Object = msgspec.to_builtins(taint)
    return {key: value for key, value in fields.items() if value}


def _quantities(resources: Resources) -> dict[str, str]:
    return {name: str(quantity) for name, quantity in resources}


def _part(parent: Mapping[str, Any], key: str) -> Object:
    """Return a copy of a nested object, empty if it is absent or null."""
    value = parent.get(key)
    return dict(value) if isinstance(value, dict) else {}


def _list(parent: Mapping[str, Any], key: str) -> list[Any]:
    value = parent.get(key)
    return value if isinstance(value, list) else []


def request_with_nodes(pod: bytes, nodes: Iterable[bytes]) -> bytes:
    """Encode a filter request for `nodeCacheCapable: false`."""
    items = b",".join(nodes)
    return b'{"Pod":%b,"Nodes":{"metadata":{},"items":[%b]},"NodeNames":null}' % (pod, items)


def request_with_names(pod: bytes, names: Iterable[str]) -> bytes:
    """Encode a filter request for `nodeCacheCapable: true`."""
    return b'{"Pod":%b,"Nodes":null,"NodeNames":%b}' % (pod, msgspec.json.encode(list(names)))
