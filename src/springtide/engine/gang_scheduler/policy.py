"""The inputs of a `GangPolicy`: a job's previous nodes, and the rule for chips within a node."""

from collections.abc import Collection, Hashable, Mapping
from typing import Final, Protocol

import msgspec

from springtide.base.errors import SpringtideError
from springtide.model.npu import ChipGrant, NpuNode


class InvalidJobError(SpringtideError):
    """A job cannot be scheduled as written. The message names the field and the remedy."""


class Preference(msgspec.Struct, frozen=True, kw_only=True):
    """Where the ranks of a job ran before.

    `previous` has every known node name. `rows` has the nodes to return to, without vanished nodes
    and `faulty` ranks. `avoid` are the rows on which those ranks failed.
    """

    rows: Mapping[int, int] = {}
    previous: Mapping[int, str] = {}
    avoid: frozenset[int] = frozenset()
    faulty: frozenset[int] = frozenset()


NO_PREFERENCE: Final = Preference()


class ChipFit(msgspec.Struct, frozen=True, gc=False):
    """The chips that a pod would get on a node. The node with the highest score is preferred."""

    score: float
    grant: ChipGrant


class ChipRule(Hashable, Protocol):
    """Chooses chips within a node. Equal rules share their results."""

    def fit(self, node: NpuNode, grants: Collection[ChipGrant], count: int) -> ChipFit | str:
        """Return the chips for a request of `count`, or why the node has none."""
