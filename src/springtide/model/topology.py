"""The one topology constraint: a set of pods, or each block of them, lies in one domain of a level.

`GroupTopology` and `HyperNode` are what the APIs state. `TopologyBlock` is what they all reduce to.
"""

from collections.abc import Hashable, Iterator, Mapping
from typing import Final, Protocol

import msgspec
from msgspec.structs import replace

from springtide.base.selectors import LabelSelector, Selector
from springtide.model.node import HOSTNAME_LABEL, Node

UNKNOWN: Final = "?"
"""A label value or domain of a node that does not exist yet. No real label has this value."""
ANYWHERE: Final = "*"
"""The only domain of a level that does not divide its nodes."""


class TopologyLevel(Hashable, Protocol):
    """Divides nodes into domains, such as racks."""

    @property
    def name(self) -> str:
        """Return what one domain is called in messages."""

    def domains(self, node: Node) -> tuple[str, ...]:
        """Return the domains of a node: usually one. A node that does not exist yet has no name."""

    def labels(self, domain: str) -> Mapping[str, str]:
        """Return the node labels that select a domain, if any do."""


class LabelLevel(msgspec.Struct, frozen=True, cache_hash=True):
    """The nodes that agree in the labels of `path`, widest first.

    If there are `required` labels, which include those, a node must have them all.
    """

    path: tuple[str, ...]
    required: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        return "node" if self.path == (HOSTNAME_LABEL,) else f"{self.path[-1]} domain"

    def domains(self, node: Node) -> tuple[str, ...]:
        labels = node.labels
        for key in self.required or self.path:
            if key not in labels:
                return ()
        values = [labels[key] for key in self.path]
        return (UNKNOWN if UNKNOWN in values else "/".join(values),)

    def labels(self, domain: str) -> Mapping[str, str]:
        return dict(zip(self.path, domain.split("/"), strict=False))


class TopologyBlock(msgspec.Struct, frozen=True, kw_only=True):
    """Pods, by UID, that lie in one domain of `level`: its own `pods` and those of its `blocks`.

    At least `minimum` of them run, or none. The block around one that `is_required` needs it.
    """

    level: TopologyLevel | None = None
    pods: tuple[str, ...] = ()
    blocks: tuple[TopologyBlock, ...] = ()
    minimum: int = 0
    is_required: bool = False

    @property
    def members(self) -> list[str]:
        """Return the UIDs of all pods, those of the inner blocks first."""
        return [*(uid for block in self.blocks for uid in block.members), *self.pods]

    def walk(self) -> Iterator[TopologyBlock]:
        """Yield this block and all blocks inside it."""
        yield self
        for block in self.blocks:
            yield from block.walk()

    def with_spare(self, spare: int) -> TopologyBlock:
        """Return the block of a gang that can start without at most `spare` of its pods."""
        forced = len(self.members) - max(spare, 0)
        return replace(
            self,
            blocks=tuple(block.with_spare(spare) for block in self.blocks),
            minimum=max(self.minimum, forced),
            is_required=self.is_required or forced > 0,
        )


class ChosenDomain(msgspec.Struct, frozen=True, kw_only=True, rename="camel", omit_defaults=True):
    """The domain of a `level` in which `pods` of a gang lie. `node_labels` select it, if any do."""

    level: str
    name: str
    pods: int
    node_labels: dict[str, str] = {}

    def __hash__(self) -> int:
        """Hash the identity, because the labels are not hashable."""
        return hash((self.level, self.name))


class SubGroupPolicy(msgspec.Struct, frozen=True, kw_only=True):
    """Volcano's blocks: the selected pods that agree in the label `keys`.

    Each needs `size` pods, and the gang needs `count` of them. `tier` is a number or a tier's name.
    """

    selector: Selector
    keys: tuple[str, ...]
    size: int = 1
    count: int = 0
    tier: int | str | None = None


class GroupTopology(msgspec.Struct, frozen=True, kw_only=True):
    """The hard constraint of a pod group: a node label `key`, or the highest HyperNode `tier`."""

    key: str = ""
    tier: int | str | None = None
    sub_groups: tuple[SubGroupPolicy, ...] = ()


class HyperNode(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True):
    """A network domain of Volcano: `children`, and nodes by name, pattern or label.

    One with an `error` has no members, and a `tier` only if that could be read.
    """

    name: str
    tier: int | None = None
    tier_name: str = ""
    children: tuple[str, ...] = ()
    node_names: tuple[str, ...] = ()
    patterns: tuple[str, ...] = ()
    selectors: tuple[LabelSelector, ...] = ()
    error: str = ""
