"""Finds the pools that Springtide's autoscaler scales in companion mode, by its status."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.node_labels import POOL_LABELS
from springtide.state.present import present_s
from springtide.vendors.nvidia.avoided_cards import read_mark, without_avoided_cards
from springtide.wire.documents import DecodedInput
from springtide.wire.errors import DocumentError
from springtide.wire.k8s.pool_kinds import COMPANION_STATUS_CONFIG_MAP

_COMPARED_CHARACTERS: Final = 120
"""An event and the status cut a long message at different lengths."""


class Companion(msgspec.Struct, frozen=True, kw_only=True):
    """The `groups` of a companion, with their `nodes` and the labels of their `pools`.

    One that `is_shown` in the input but does not work has none. One that `is_standalone` is no
    companion: it has a provider of its own, and only gives its status the same name.
    """

    is_shown: bool = False
    is_working: bool = False
    is_standalone: bool = False
    has_unknown_groups: bool = False
    groups: frozenset[str] = frozenset()
    nodes: frozenset[str] = frozenset()
    pools: frozenset[tuple[str, str]] = frozenset()
    refusals: frozenset[str] = frozenset()

    def scales_pool(self, label: str, name: str) -> bool:
        return self.has_unknown_groups or (label, name) in self.pools

    def scales(self, group: NodeGroup, members: Sequence[Node]) -> bool:
        """A report may name a group otherwise, so its nodes or its pool identify it too."""
        if self.has_unknown_groups or group.name in self.groups:
            return True
        if members:
            return any(node.name in self.nodes for node in members)
        labels = group.template.labels if group.template else {}
        return any(self.scales_pool(*pool) for pool in _pools(labels))

    def has_refused(self, message: str) -> bool:
        """Return whether a refusal is its own. Cluster Autoscaler's events have the same source."""
        return message[:_COMPARED_CHARACTERS] in self.refusals


def find_companion(decoded: DecodedInput) -> Companion:
    companion = Companion()
    for kind, value, _ in decoded.pool_objects:
        if kind == "ConfigMap" and value["metadata"]["name"] == COMPANION_STATUS_CONFIG_MAP:
            data = value.get("data")
            if isinstance(data, dict) and (working := _read(data, present_s(decoded))):
                return working
            companion = Companion(is_shown=True)
    return companion


def without_steering(decoded: DecodedInput) -> DecodedInput:
    """Return the input without the types of card that a companion lets pods avoid for a while."""
    now_s = present_s(decoded)
    pods = (
        without_avoided_cards(pod) if now_s < read_mark(pod.annotations)[0] else pod
        for pod in decoded.pods
    )
    return replace(decoded, pods=tuple(pods))


def _read(data: Mapping[str, Any], now_s: float) -> Companion | None:
    """Return the companion that has written this ConfigMap, unless it has stopped or paused."""
    from springtide.wire import autoscaler_status, published_groups  # noqa: PLC0415 - rarely needed

    try:
        status = autoscaler_status.decode_status(str(data.get(autoscaler_status.KEY, "")), "")
    except DocumentError:
        return None
    if status.message or autoscaler_status.is_stale(status, now_s):
        return None
    groups: list[published_groups.GroupOutline] = []
    has_unknown_groups = False
    text = str(data.get(published_groups.KEY, ""))
    try:
        published = published_groups.decode_groups(text)
        groups = published_groups.group_outlines(published)
        is_standalone = not published.is_companion
    except published_groups.PublishedGroupsError:
        # They are too large to publish, or of another release. Any pool may be among them.
        has_unknown_groups = True
        is_standalone = _is_standalone(text)
    return Companion(
        is_shown=True,
        is_working=True,
        is_standalone=is_standalone,
        has_unknown_groups=has_unknown_groups,
        groups=frozenset(group.name for group in groups),
        nodes=frozenset(name for group in groups for name in group.node_names),
        pools=frozenset(pool for group in groups for pool in _pools(group.template.labels)),
        refusals=frozenset(item.message[:_COMPARED_CHARACTERS] for item in status.pending_pods),
    )


def _is_standalone(text: str) -> bool:
    """The published value names its writer's mode even if the groups did not fit into it."""
    from springtide.wire import published_groups  # noqa: PLC0415 - rarely needed

    try:
        published = msgspec.json.decode(text, type=published_groups.PublishedGroups)
    except msgspec.DecodeError, ValueError, RecursionError:
        return False
    is_known = published.version in {published_groups.VERSION, published_groups.DRA_VERSION}
    return is_known and not published.is_companion


def _pools(labels: Mapping[str, str]) -> list[tuple[str, str]]:
    return [(key, labels[key]) for key in POOL_LABELS if key in labels]
