"""Converts between Node objects and model nodes."""

import re
from collections.abc import Sequence
from functools import lru_cache
from typing import Any, Final

from springtide.base.taints import Taint
from springtide.model.node import Node
from springtide.model.resources import Resources
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.decode_cache import DecodeCache

_RELEASE: Final = re.compile(r"v1\.([0-9]{1,3})\.")


def to_node(node: schema.Node, cache: DecodeCache) -> Node:
    """Convert a Node, or raise MalformedObjectError."""
    metadata, spec, status = node.metadata, node.spec, node.status
    if not metadata.name:
        raise MalformedObjectError("metadata.name", "the node has no name; set one.")
    return Node(
        name=metadata.name,
        uid=metadata.uid,
        labels=metadata.labels,
        annotations=metadata.annotations,
        taints=spec.taints,
        is_unschedulable=spec.unschedulable,
        provider_id=spec.provider_id,
        capacity=cache.quantities(status.capacity, "status.capacity"),
        allocatable=cache.quantities(status.allocatable, "status.allocatable"),
        conditions={entry.type: entry.status for entry in status.conditions},
        ready_since=_ready_since(status.conditions),
        created=metadata.creation_timestamp or "",
        declared_features=frozenset(status.declared_features),
        images=cache.images(status.images, "status.images"),
        internal_ip=next(
            (entry.address for entry in status.addresses if entry.type == "InternalIP"), ""
        ),
        kubelet_minor=minor_of(status.node_info.kubelet_version),
    )


@lru_cache(maxsize=64)
def minor_of(version: str) -> int:
    """Return 38 for a version such as `v1.38.0-eks-1`, and 0 for one that is not Kubernetes'."""
    match = _RELEASE.match(version)
    return int(match[1]) if match else 0


def _ready_since(conditions: Sequence[schema.NodeCondition]) -> str:
    ready = (entry for entry in conditions if entry.type == "Ready" and entry.status == "True")
    return next((entry.last_transition_time or "" for entry in ready), "")


def node_object(node: Node) -> dict[str, Any]:
    """Return the body that creates a node, without empty or kubelet-reported fields."""
    metadata = {
        "name": node.name,
        "labels": dict(node.labels),
        "annotations": dict(node.annotations),
    }
    spec = {
        "providerID": node.provider_id,
        "unschedulable": node.is_unschedulable,
        "taints": [encode_taint(taint) for taint in node.taints],
    }
    status = {
        "capacity": _amounts(node.capacity),
        "allocatable": _amounts(node.allocatable),
        "conditions": [{"type": key, "status": value} for key, value in node.conditions.items()],
    }
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": _omit_empty(metadata),
        "spec": _omit_empty(spec),
        "status": _omit_empty(status),
    }


def encode_taint(taint: Taint) -> dict[str, str]:
    value = {"value": taint.value} if taint.value else {}
    return {"key": taint.key, **value, "effect": taint.effect}


def _amounts(resources: Resources) -> dict[str, str]:
    return {name: str(quantity) for name, quantity in resources}


def _omit_empty(part: dict[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in part.items() if value}
