"""Decodes single objects from extender requests and watch events; `kind` is optional."""

from typing import Final

import msgspec

from springtide.base.resource_names import is_extended_resource
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.resource_claims import ResourceClaim
from springtide.model.resource_slices import ResourceSlice
from springtide.wire.k8s import dra_schema, schema
from springtide.wire.k8s.decode_cache import DecodeCache, decode_typed
from springtide.wire.k8s.dra import to_resource_claim
from springtide.wire.k8s.nodes import to_node
from springtide.wire.k8s.pods import to_pod
from springtide.wire.k8s.resource_slices import to_slice

_NODE: Final = msgspec.json.Decoder(schema.Node)
_POD: Final = msgspec.json.Decoder(schema.Pod)
_CLAIM: Final = msgspec.json.Decoder(dra_schema.ResourceClaim)
_SLICE: Final = msgspec.json.Decoder(dra_schema.ResourceSlice)


def decode_node(data: bytes | msgspec.Raw, parts: DecodeCache) -> Node:
    """Decode a Node, or raise MalformedObjectError."""
    return to_node(decode_typed(data, _NODE), parts)


def decode_pod(data: bytes | msgspec.Raw, parts: DecodeCache) -> Pod:
    """Decode a Pod without admission defaults, or raise MalformedObjectError."""
    return to_pod(decode_typed(data, _POD), parts)


def decode_claim(data: bytes | msgspec.Raw, _: DecodeCache) -> ResourceClaim:
    """Decode a ResourceClaim, or raise MalformedObjectError."""
    return to_resource_claim(decode_typed(data, _CLAIM))


def decode_slice(data: bytes | msgspec.Raw, _: DecodeCache) -> ResourceSlice:
    """Decode a ResourceSlice, or raise MalformedObjectError."""
    return to_slice(decode_typed(data, _SLICE))


def node_of_device_pod(data: bytes | msgspec.Raw) -> str:
    """Return the node of an unfinished pod with a claim or an extended resource, even if it is malformed."""
    try:
        pod = msgspec.json.decode(data)
        spec, phase = pod["spec"], pod.get("status", {}).get("phase")
        containers = [*spec["containers"], *spec.get("initContainers", ())]
        names = [
            name for entry in containers for name in entry.get("resources", {}).get("limits", ())
        ]
        has_devices = spec.get("resourceClaims") or any(map(is_extended_resource, names))
        holds_devices = has_devices and phase not in {"Succeeded", "Failed"}
        return str(spec["nodeName"]) if holds_devices else ""
    except msgspec.MsgspecError, LookupError, TypeError, AttributeError:
        return ""
