"""The interfaces of gang policies: nodes for a job, and chips within a node."""

from collections.abc import Callable, Collection, Hashable, Mapping
from typing import TYPE_CHECKING, Final, Protocol

import msgspec

from springtide.base.errors import SpringtideError
from springtide.model.gang_job import GangConfig, Job
from springtide.model.npu import ChipGrant, NpuNode

if TYPE_CHECKING:
    from springtide.engine.gang_scheduler.session import Session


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

    def fit(self, node: NpuNode, held: Collection[ChipGrant], count: int) -> ChipFit | str:
        """Return the chips for a request of `count`, or why the node has none."""


class GangPolicy(Protocol):
    """Chooses the nodes of one job."""

    @property
    def name(self) -> str:
        """Return the name shown to users."""

    @property
    def chips(self) -> ChipRule | None:
        """Return the rule within a node, or None if the scheduler chooses no NPU chips."""

    @property
    def restart_stages(self) -> tuple[tuple[int, int], ...]:
        """Return (cycles, ranks): a replacement pending that long restarts a block of that size."""

    def place(self, session: "Session", job: Job, preference: Preference) -> str:
        """Allocate pending tasks that have a rank; return the unmet topology constraint, if any.

        The caller checks the gang's minimum and reverts a failed attempt.
        """


PolicyFactory = Callable[[Job, GangConfig], GangPolicy]
"""Returns a job's policy, or raises `InvalidJobError`."""
