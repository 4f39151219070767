"""The headroom of one pod class."""

from collections.abc import Collection, Sequence

import msgspec
import numpy as np

from springtide.model.columns import Int64, Rows
from springtide.model.rejection import Rejection


class ClassHeadroom(msgspec.Struct, frozen=True, kw_only=True):
    """The number of additional pods per row, and why the next one is rejected.

    `refusals` covers each row once. With `is_cut`, the search hit its limit: more pods may fit, and
    rows that are not full have no rejection.
    """

    counts: Int64
    refusals: Sequence[tuple[Rejection, Rows]]
    is_cut: bool = False

    def restrict(self, rows: Collection[int]) -> "ClassHeadroom":
        """Return the result for these rows only."""
        keep = np.zeros(len(self.counts), np.bool_)
        keep[list(rows)] = True
        rejections = [(rejection, own[keep[own]]) for rejection, own in self.refusals]
        return ClassHeadroom(counts=self.counts * keep, refusals=rejections, is_cut=self.is_cut)
