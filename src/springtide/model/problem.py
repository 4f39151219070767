"""Non-fatal input errors, returned as values so that the rest of the input is used."""

from typing import Final

import msgspec
from msgspec.structs import force_setattr

from springtide.base.formatting import first_sentence
from springtide.base.taints import Taint

_NAMESPACED_PARTS: Final = 3


class Reach(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """What a problem can affect, where the kind and namespace of its object do not say.

    - `is_stored`: an API server has the object, so nobody asks whether it can be applied.
    - `owner`: the label of its controller.
    - `nodes`: those whose room is in doubt. One that was skipped may still show its `node_labels`
      and `node_taints`.
    - `holds_room`: it takes room on nodes that are unknown.
    - `devices_only`: pods without devices are not affected.
    - `only_narrows`: its pods are known, and may only fit fewer nodes than they seem to.
    - `node_selectors`: those of the templates of a workload whose pods are otherwise unknown.
    - `unlisted_kinds`: the workloads of these kinds are missing.
    """

    is_stored: bool = False
    owner: str = ""
    nodes: tuple[str, ...] = ()
    node_labels: tuple[tuple[str, str], ...] | None = None
    node_taints: tuple[Taint, ...] = ()
    holds_room: bool = False
    devices_only: bool = False
    only_narrows: bool = False
    node_selectors: tuple[tuple[tuple[str, str], ...], ...] = ()
    unlisted_kinds: tuple[str, ...] = ()


class InputProblem(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A part of the input that could not be used.

    `object` is `Kind/namespace/name` if known, or a position such as `items[3]`. `field` is the
    path within it, empty for the whole object. `message` includes the remedy.
    A problem that quotes others passes its `remedy` apart, which is then appended to `message`.

    `is_blocking` marks a problem that makes the result incomplete, such as a dropped workload or a
    vendor that is not modelled. Commands print these after the result and do not exit with 0.
    `lacks_objects` means that the remedy is to add objects to the input. One that only
    `hides_more_pods` of a workload does not matter if those that are known can never start.
    One that `prevents_pods` of a stored workload changes no count, so it blocks only a question
    about that workload. `state/relevance.py` decides for which answers the others count.
    """

    source: str
    object: str
    field: str = ""
    message: str
    remedy: str = ""
    is_blocking: bool = False
    lacks_objects: bool = False
    hides_more_pods: bool = False
    prevents_pods: bool = False
    reach: Reach = Reach()

    def __post_init__(self) -> None:
        if self.remedy not in self.message:
            force_setattr(self, "message", f"{self.message} {self.remedy}")

    @property
    def kind(self) -> str:
        return self.object.partition("/")[0]

    @property
    def namespace(self) -> str:
        parts = self.object.split("/")
        return parts[1] if len(parts) == _NAMESPACED_PARTS else ""

    @property
    def name(self) -> str:
        return self.object.partition("/")[2].rpartition("/")[2]

    @property
    def finding(self) -> str:
        """Return the message up to its `remedy`, or else its first sentence, as a clause."""
        if self.remedy:
            return self.message.rpartition(self.remedy)[0].rstrip(". ")
        return first_sentence(self.message).rstrip(".")

    @property
    def text(self) -> str:
        """Return the problem as one line."""
        where = f"{self.object}, {self.field}" if self.field else self.object
        return f"{self.source}: {where}: {self.message}"
