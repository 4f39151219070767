"""The backoff of a node after a failed drain. It is stored on the node, so it outlives a restart."""

from typing import Final, Self

import msgspec

from springtide.model.node import Node

BACKOFF_ANNOTATION: Final = "springtide.io/drain-backoff"
BACKOFF_S_MAX: Final = 6 * 3600.0
"""A backoff is at most this long, and starts over once it has been expired for as long."""


class DrainBackoff(msgspec.Struct, frozen=True, kw_only=True, tag_field="version", tag=1):
    """No drain starts before `until`, in Unix seconds."""

    seconds: float = 0.0
    until: float = 0.0

    @classmethod
    def of(cls, node: Node) -> Self:
        """Return the node's backoff. One that is missing or unreadable has expired."""
        if text := node.annotations.get(BACKOFF_ANNOTATION):
            try:
                return msgspec.json.decode(text, type=cls)
            except msgspec.DecodeError:
                pass
        return cls()

    def after_failure(self, initial_s: float, now_s: float) -> Self:
        """Return the next backoff, which is twice as long."""
        doubled_s = 2 * self.seconds if now_s < self.until + BACKOFF_S_MAX else 0.0
        seconds = max(initial_s, min(doubled_s, BACKOFF_S_MAX))
        return type(self)(seconds=seconds, until=round(now_s + seconds))

    def encode(self) -> str:
        """Return the value of the annotation."""
        return msgspec.json.encode(self).decode()
