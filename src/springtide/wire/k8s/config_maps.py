"""Decodes and encodes ConfigMaps, ignoring `binaryData`."""

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from springtide.model.config_map import ConfigMap
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.decode_cache import decode_typed


class _Metadata(msgspec.Struct, frozen=True, rename="camel"):
    name: str = ""
    namespace: str = ""
    uid: str = ""
    resource_version: str = ""


class _ConfigMap(msgspec.Struct, frozen=True):
    metadata: _Metadata = _Metadata()
    data: dict[str, str] = {}


_CONFIG_MAP: Final = msgspec.json.Decoder(_ConfigMap)


def decode_config_map(data: bytes | msgspec.Raw) -> ConfigMap:
    """Read a ConfigMap object, or raise MalformedObjectError."""
    obj = decode_typed(data, _CONFIG_MAP)
    metadata = obj.metadata
    if not metadata.name:
        raise MalformedObjectError("metadata.name", "the ConfigMap has no name; set one.")
    return ConfigMap(
        namespace=metadata.namespace,
        name=metadata.name,
        data=obj.data,
        uid=metadata.uid,
        version=metadata.resource_version,
    )


def config_map_object(config: ConfigMap) -> dict[str, Any]:
    """Return the request body that creates a ConfigMap."""
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": config.name, "namespace": config.namespace},
        "data": dict(config.data),
    }


def data_patch(data: Mapping[str, str | None]) -> dict[str, Any]:
    """Return a merge patch that sets these keys and removes those that are None."""
    return {"data": dict(data)}
