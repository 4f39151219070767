"""What is known of the room for one class."""

from collections.abc import Collection, Sequence

import msgspec
import numpy as np

from springtide.model.columns import Int64, Rows
from springtide.model.rejection import Rejection


class ClassHeadroom(msgspec.Struct, frozen=True, kw_only=True):
    """How many more pods each row takes, and why each refuses the next one.

    `counts` [rows]; `refusals` name every row once, or those that were left open where the search was
    cut short (`is_cut`: there may be room for more).
    """

    counts: Int64
    refusals: Sequence[tuple[Rejection, Rows]]
    is_cut: bool = False

    def restrict(self, rows: Collection[int]) -> "ClassHeadroom":
        """Return the result for these rows only."""
        keep = np.zeros(len(self.counts), np.bool_)
        keep[list(rows)] = True
        refusals = [(refusal, own[keep[own]]) for refusal, own in self.refusals]
        return ClassHeadroom(counts=self.counts * keep, refusals=refusals, is_cut=self.is_cut)
