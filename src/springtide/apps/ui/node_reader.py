"""Decodes a watched node only if it has changed in a way that the page can show.

HAMi rewrites each node's handshake twice a minute, and its lock for each pod.
"""

from collections.abc import Iterator
from math import inf
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from springtide.base.annotations import HEARTBEATS
from springtide.engine.devices.family import DeviceRegistration
from springtide.engine.devices.handshake import is_down, kubelet_count
from springtide.model.node import Node
from springtide.state.cache import ClusterCache
from springtide.wire.k8s.decode_cache import DecodeCache, decode_typed
from springtide.wire.k8s.decoders import decode_node

_ABSENT: Final = msgspec.Raw(b"null")


class _Metadata(msgspec.Struct, gc=False):
    name: str = ""
    uid: str = ""
    labels: msgspec.Raw = _ABSENT
    annotations: dict[str, msgspec.Raw] | None = None


class _Outline(msgspec.Struct, gc=False):
    """The parts of a node that can change its record, mostly unparsed."""

    metadata: _Metadata
    spec: msgspec.Raw = _ABSENT
    status: msgspec.Raw = _ABSENT

    def digest(self) -> int:
        annotations = (self.metadata.annotations or {}).items()
        kept = [pair for pair in annotations if not pair[0].startswith(HEARTBEATS)]
        parts = self.metadata.uid, self.metadata.labels, kept, self.spec, self.status
        return hash(msgspec.json.encode(parts))


_OUTLINE: Final = msgspec.json.Decoder(_Outline)


class _Entry(NamedTuple):
    """Without a `digest`, every update of the node is decoded."""

    node: Node
    digest: int | None


class NodeReader:
    """Returns the same record for the versions of a node that differ only by heartbeats."""

    def __init__(self, cache: ClusterCache) -> None:
        self._cache = cache
        self._entries: dict[str, _Entry] = {}

    def read(self, data: msgspec.Raw, parts: DecodeCache) -> Node:
        """Return the node's record. Raises for a malformed node."""
        outline = decode_typed(data, _OUTLINE)
        entry, digest = self._entries.get(outline.metadata.name), outline.digest()
        if entry and entry.digest == digest:
            return entry.node
        node = decode_node(data, parts)
        # The handshake says whether a plugin is alive only if the kubelet counts no devices.
        uncounted = [kind for kind in self._registrations(node) if not kubelet_count(kind, node)]
        # The kubelet's own heartbeat changes the bytes, but not the record.
        cached = self._cache.nodes.get(node.name)
        if cached and _essence(cached, uncounted) == _essence(node, uncounted):
            node = cached
        self._entries[node.name] = _Entry(node, None if uncounted else digest)
        return node

    def forget_deleted(self) -> None:
        """Drop the nodes that the cache no longer has. Call it right after a flush."""
        for name in self._entries.keys() - self._cache.nodes.keys():
            del self._entries[name]

    def _registrations(self, node: Node) -> Iterator[DeviceRegistration]:
        for family in self._cache.families.values():
            yield from (kind for kind in family.registrations() if kind.source in node.annotations)


def _essence(node: Node, uncounted: list[DeviceRegistration]) -> tuple[Node, list[bool]]:
    annotations = {
        key: value for key, value in node.annotations.items() if not key.startswith(HEARTBEATS)
    }
    stopped = [is_down(kind, node, now_s=inf) for kind in uncounted]
    return replace(node, annotations=annotations), stopped
