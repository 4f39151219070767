"""Tells our taints from Cluster Autoscaler's, which have the same keys and hold a Unix time."""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Final

import msgspec

from springtide.wire import autoscaler_status, published_groups

_UNREPORTED_S_MAX: Final = 120.0
"""How long an autoscaler may have gone on after its last status."""


class ScaledNodes(msgspec.Struct, frozen=True):
    """The nodes that our autoscaler has scaled itself, each with the time of its last status."""

    reported_s: Mapping[str, float]

    @classmethod
    def of(cls, statuses: Iterable[Mapping[str, str]]) -> ScaledNodes:
        """Read the data of status ConfigMaps. One of a paused autoscaler names no nodes."""
        reported_s: dict[str, float] = {}
        for data in statuses:
            status = autoscaler_status.own_status(data, autoscaler_status.KEY)
            if status is None or status.message:
                continue
            with suppress(published_groups.PublishedGroupsError):
                published = published_groups.decode_groups(str(data.get(published_groups.KEY, "")))
                if not published.is_companion:
                    groups = published_groups.group_outlines(published)
                    names = (name for group in groups for name in group.node_names)
                    reported_s |= dict.fromkeys(names, autoscaler_status.written_s(status))
        return cls(reported_s)

    def has_set(self, node: str, value: str) -> bool:
        """Return whether the taint with this value is ours."""
        with suppress(KeyError, ValueError):
            return int(value) <= self.reported_s[node] + _UNREPORTED_S_MAX
        return False
