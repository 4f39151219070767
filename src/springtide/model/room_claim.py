"""The one record in which the gang scheduler's features state the room that they keep for a job."""

from enum import Enum, auto
from math import inf

import msgspec

from springtide.base.timestamps import format_timestamp


class ClaimReason(Enum):
    """Why room is kept, and the event that ends the claim."""

    PREEMPTION = auto()
    """Pods were evicted for the holder. Ends when the holder's pods are bound."""
    RETURN_HOLD = auto()
    """`return-hold` keeps an evicted gang's previous nodes. Ends when the gang runs again."""
    TURN = auto()
    """An evicted gang would fit, but its Job has no pods. Ends when the Job has created them."""
    LOST_RANKS = auto()
    """A running gang has lost pods, as in a drain. Ends when their replacements are bound."""
    MIN_RESOURCES = auto()
    """A started PodGroup uses less than its `minResources`. Ends when its later pods are bound."""
    STARVATION = auto()
    """The holder has waited for `starvation-timeout`. Ends when the holder starts."""
    PULL_WAIT = auto()
    """A gang waits for its previous nodes, to save a pull. Ends when the gang starts."""


class RoomClaim(msgspec.Struct, frozen=True, kw_only=True):
    """Room on the `nodes` is kept for the job with the key `holder`, at most `until_s`.

    `until_s` is infinite if only the event of the `reason` ends the claim, or a report lacks the time.
    """

    holder: str
    reason: ClaimReason
    nodes: frozenset[str]
    until_s: float = inf

    @property
    def expiry(self) -> str:
        return "the hold expires" if self.until_s == inf else format_timestamp(self.until_s)

    @property
    def text(self) -> str:
        """Return why other jobs stay off the nodes, as the end of "the node is ..."."""
        if self.reason is ClaimReason.RETURN_HOLD:
            return f"reserved for the evicted job {self.holder} until {self.expiry}"
        if self.reason is ClaimReason.TURN:
            return f"reserved for the evicted job {self.holder} until its pods are created again"
        if self.reason is ClaimReason.LOST_RANKS:
            pods = f"the pods that the running job {self.holder} has lost"
            return f"reserved until {self.expiry} for {pods}"
        kind = "starved job" if self.reason is ClaimReason.STARVATION else "job"
        return f"reserved for the {kind} {self.holder}"
