"""Node groups: scalable sets of identical nodes."""

import re
from typing import Final

import msgspec

from springtide.base.selectors import Selector
from springtide.model.node import Node
from springtide.model.resources import Resources

UNRANKED: Final = -(2**31)
"""The priority of a group that matches no priority rule."""


class SharedLimit(msgspec.Struct, frozen=True, kw_only=True):
    """A limit on the total capacity or number of selected `nodes`, across groups."""

    name: str
    selector: Selector
    resources: Resources


class NodeGroup(msgspec.Struct, frozen=True, kw_only=True):
    """A node group. If `size` is None, the size is its node count in the input.

    A node belongs to the group if its provider ID fully matches the regular expression
    `provider_id_pattern`, its labels match `selector`, or it is in `node_names`.

    `template` describes a new node for scaling from zero, and `instance_type` names its catalog
    entry. `profile` names a device profile. `price` is per node-hour, and a higher `priority` is
    preferred. A group that `is_zero_or_max` scales only to 0 or `max_size`. `limits` come from the
    group's document.
    """

    name: str
    provider_id_pattern: str = ""
    selector: Selector | None = None
    min_size: int = 0
    max_size: int
    size: int | None = None
    price: float | None = None
    priority: int = 0
    template: Node | None = None
    profile: str = ""
    homogeneity: str = ""
    is_zero_or_max: bool = False
    ignored_taints: tuple[str, ...] = ()
    node_names: frozenset[str] = frozenset()
    instance_type: str = ""
    limits: tuple[SharedLimit, ...] = ()


class PriorityRules(msgspec.Struct, frozen=True):
    """Priorities with unanchored regular expressions on group names."""

    rules: tuple[tuple[int, tuple[str, ...]], ...]

    def of(self, name: str) -> int:
        """Return the highest priority whose patterns match the name, or UNRANKED."""
        return max(
            (
                priority
                for priority, patterns in self.rules
                if any(re.search(pattern, name) for pattern in patterns)
            ),
            default=UNRANKED,
        )
