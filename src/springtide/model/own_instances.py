"""What is ours in a node group. It is stored in the status ConfigMap, so its fields are a format."""

from typing import Annotated

import msgspec

from springtide.model.template_mismatch import Seconds

_Count = Annotated[int, msgspec.Meta(ge=0)]


class OwnInstances(msgspec.Struct, frozen=True, kw_only=True, rename="camel", omit_defaults=True):
    """The part of a group's `target` that is known to be this cluster's, although it is no node yet.

    A `starting` instance may return under another ID, and an `unlaunched` one has none so far.
    `doubted_since` is set, in Unix seconds, while the group may be another cluster's.
    """

    target: _Count = 0
    running: frozenset[str] = frozenset()
    starting: frozenset[str] = frozenset()
    unlaunched: _Count = 0
    doubted_since: Seconds | None = None

    @property
    def ids(self) -> frozenset[str]:
        """Return the instances that are listed."""
        return self.running | self.starting
