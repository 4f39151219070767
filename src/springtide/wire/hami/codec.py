"""The inventory readers and the allocation codec that device families share.

In annotation keys, `{word}` stands for the common word of a chip model.
"""

from collections.abc import Callable, Sequence

import msgspec

from springtide.model.device import Device
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.wire.hami import containers
from springtide.wire.hami.allocations import (
    Grants,
    has_failed_bind,
    realign_grants,
    without_finished_init,
)


class AnnotationReader(msgspec.Struct, frozen=True):
    """Reads devices from a node annotation, with `register.decode` for JSON or `colon.decode`."""

    annotation: str
    decode: Callable[[str], Sequence[Device]]

    def key(self, word: str) -> str:
        """Return the node annotation that lists the devices."""
        return self.annotation.format(word=word)

    def read(self, node: Node, word: str) -> Sequence[Device]:
        """Return the registered devices, or raise Malformed."""
        return self.decode(node.annotations[self.key(word)])


class HamiCodec(msgspec.Struct, frozen=True):
    """The pod annotations `<prefix>-allocated` and `<prefix>-to-allocate`."""

    prefix: str

    def keys(self, word: str) -> tuple[str, ...]:
        """Return the key of the permanent record, then that of the device plugin's work list."""
        prefix = self.prefix.replace("{word}", word)
        return f"{prefix}-allocated", f"{prefix}-to-allocate"

    def encode(self, word: str, granted: Sequence[Grants]) -> dict[str, str]:
        """Return the annotations for the grants of each container."""
        return dict.fromkeys(reversed(self.keys(word)), containers.encode(granted))

    def decode(
        self, word: str, pod: Pod, is_requesting: Sequence[bool], *, is_strict: bool
    ) -> tuple[Grants, ...] | None:
        """Return what each container still holds, None after a failed bind, or raise Malformed."""
        if has_failed_bind(pod):
            return None
        granted = containers.entries(pod.annotations[self.keys(word)[0]])
        return without_finished_init(
            realign_grants(granted, is_requesting), pod, is_strict=is_strict
        )
