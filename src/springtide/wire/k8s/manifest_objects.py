"""Takes the objects that no API server has stored as kubectl does: in a namespace, and strictly."""

from collections.abc import Iterator
from typing import Any, Final

import msgspec

from springtide.wire.k8s.admission_input import ManifestObject
from springtide.wire.k8s.decode_cache import decode_untyped
from springtide.wire.k8s.helm_hooks import hook_events
from springtide.wire.k8s.kinds import API_KINDS, SPRINGTIDE_GROUP, group_of, raw_object_name
from springtide.wire.k8s.metadata import DEFAULT_NAMESPACE
from springtide.wire.origin import Origin

_CLUSTER_WIDE: Final = frozenset(kind.key for kind in API_KINDS if not kind.is_namespaced)
# These describe the cluster or its settings, even if they are written by hand.
_DESCRIPTIONS: Final = frozenset(
    kind.key
    for kind in API_KINDS
    if kind.field in {"nodes", "config_maps", "pool_objects"} or kind.group == SPRINGTIDE_GROUP
) | {("", "Event"), ("events.k8s.io", "Event")}
_WITH_PODS: Final = frozenset(
    {"CronJob", *(kind.name for kind in API_KINDS if kind.field in {"pods", "workloads"})}
)


class _Metadata(msgspec.Struct, frozen=True):
    uid: str = ""


class _Stored(msgspec.Struct, frozen=True):
    metadata: _Metadata


_STORED: Final = msgspec.json.Decoder(_Stored)


class ManifestCollector:
    """`namespace` is that of the manifests that name none. `needs_namespace` says that one has come."""

    def __init__(self, namespace: str) -> None:
        self._namespace = namespace or DEFAULT_NAMESPACE
        self.needs_namespace = False
        self._manifests: list[tuple[ManifestObject, str]] = []
        self._cluster_places: set[str] = set()
        self._exported: set[str] = set()
        self._errors: dict[str, str] = {}

    def add(
        self, data: bytes | msgspec.Raw, version: str, kind: str, origin: Origin
    ) -> bytes | msgspec.Raw:
        """Record an object if it is a manifest, and return its JSON with its namespace."""
        key = group_of(version), kind
        if kind == "Node":
            self.add_node(origin)
        if not (version and kind) or key in _DESCRIPTIONS or not _lacks_uid(data):
            return data
        value = decode_untyped(data)
        metadata = value["metadata"]
        is_exported = metadata.get("creationTimestamp") or _has_content(value.get("status"))
        # Only a UID shows that a workload is stored.
        if is_exported and (kind == "Pod" or kind not in _WITH_PODS):
            return data
        if key not in _CLUSTER_WIDE and not metadata.get("namespace"):
            self.needs_namespace = True
            metadata["namespace"] = self._namespace
            if self._namespace != DEFAULT_NAMESPACE:
                data = msgspec.json.encode(value)
        # Imported late: only a manifest needs the schema.
        from springtide.wire.k8s.api_fields import manifest_errors  # noqa: PLC0415

        label = raw_object_name(kind, value, origin.field_path)
        if errors := manifest_errors(value, version, kind):
            self._errors.setdefault(label, errors)
        if is_exported:
            self._exported.add(label)
        manifest = ManifestObject(
            api_version=version,
            label=label,
            source=origin.label,
            json=bytes(data),
            hook=hook_events(metadata.get("annotations")),
        )
        self._manifests.append((manifest, _place(origin)))
        return data

    def add_node(self, origin: Origin) -> None:
        """Note that a file describes the cluster."""
        self._cluster_places.add(_place(origin))

    def rejections(self) -> dict[str, str]:
        """Return the errors by label. Objects that describe the cluster are read as stored ones."""
        applied = {
            item.label
            for item, place in self._manifests
            if (item.kind in _WITH_PODS and item.label not in self._exported)
            or place not in self._cluster_places
        }
        return {label: errors for label, errors in self._errors.items() if label in applied}

    def manifests(self) -> Iterator[ManifestObject]:
        for manifest, place in self._manifests:
            yield msgspec.structs.replace(manifest, is_beside_nodes=place in self._cluster_places)


def _place(origin: Origin) -> str:
    """Return the file, or the directory in which it was found."""
    return origin.source.rpartition("/")[0] if origin.is_discovered else origin.source


def _lacks_uid(data: bytes | msgspec.Raw) -> bool:
    try:
        return not _STORED.decode(data).metadata.uid
    except msgspec.ValidationError:
        return False  # The object's own reader reports it.


def _has_content(status: Any) -> bool:
    """Return whether a status has more than the zero values that generated manifests carry."""
    return any(map(_has_content, status.values())) if isinstance(status, dict) else bool(status)
