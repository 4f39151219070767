"""What the companion providers share: ownership marks, and protection from the other autoscaler."""

from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import Final

import msgspec

from springtide.base.annotations import PROTECTED_WITH
from springtide.edge.cluster import (
    NODES,
    Cluster,
    ConflictError,
    MetadataPatch,
    NotFoundError,
    TypedResource,
    node_ref,
)
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.node_labels import POOL_LABELS
from springtide.model.node_protection import without_protection
from springtide.wire.providers.metadata import LiveObject

_NODE: Final = TypedResource(NODES, msgspec.json.Decoder(LiveObject).decode)


class CompanionGroup(msgspec.Struct, frozen=True):
    """A group, and the `labels` that a requested node must have and the `absent` ones that it must not.

    A pool of which only the name is known has no labels. `variants` are `ProviderGroup`'s.
    """

    group: NodeGroup
    labels: Mapping[str, str]
    absent: tuple[str, ...] = ()
    variants: tuple[Mapping[str, str], ...] = ()

    @property
    def pool(self) -> str:
        """Return the name of its NodePool or node pool, or else its own."""
        names = (self.labels[key] for key in POOL_LABELS if key in self.labels)
        return next(names, self.group.name)

    def selects(self, labels: Mapping[str, str]) -> bool:
        is_match = bool(self.labels) and self.labels.items() <= labels.items()
        return is_match and labels.keys().isdisjoint(self.absent)


def group_name(groups: Mapping[str, CompanionGroup], labels: Mapping[str, str]) -> str:
    """Return the first group that these labels match, or an empty string."""
    return next((name for name, group in groups.items() if group.selects(labels)), "")


async def protect_nodes(
    cluster: Cluster, key: str, nodes: Mapping[str, Node], names: Collection[str]
) -> None:
    """Set the annotation `key` on the named nodes, and remove it where we set it before."""
    for name, node in list(nodes.items()):
        if not _change(node.annotations, key, is_needed=name in names):
            continue
        # The cache may not show a user's own annotation yet. The next loop retries a conflict.
        with suppress(ConflictError, NotFoundError):
            current = (await cluster.read(_NODE, name)).metadata
            if change := _change(current.annotations, key, is_needed=name in names):
                target = node_ref(name, version=current.resource_version)
                await cluster.patch(target, MetadataPatch(annotations=change))


def _change(annotations: Mapping[str, str], key: str, *, is_needed: bool) -> dict[str, str | None]:
    if is_needed and key not in annotations:
        return {key: "true", PROTECTED_WITH: key}
    if not is_needed and annotations.get(PROTECTED_WITH) == key:
        return without_protection(annotations)
    return {}
