"""The headroom of one pod class."""

from collections.abc import Collection, Sequence

import msgspec
import numpy as np

from springtide.model.columns import Int64, Rows
from springtide.model.rejection import Rejection


class ClassHeadroom(msgspec.Struct, frozen=True, kw_only=True):
    """The number of additional pods per row, and why the next one is rejected.

    `refusals` covers each row once. With `is_cut`, the search ended early: more pods may fit, and
    rows that are not full have no rejection.
    """

    counts: Int64
    refusals: Sequence[tuple[Rejection, Rows]]
    is_cut: bool = False

    def reduced_to(self, counts: Int64, rejection: Rejection) -> ClassHeadroom:
        """Return the result with lower counts, and this reason on the rows that they reduce."""
        is_reduced = counts < self.counts
        if not is_reduced.any():
            return self
        rejections = [(existing, rows[~is_reduced[rows]]) for existing, rows in self.refusals]
        rejections.append((rejection, np.flatnonzero(is_reduced)))
        return ClassHeadroom(counts=counts, refusals=rejections, is_cut=self.is_cut)

    def capped(self, total: int, rejection: Rejection) -> ClassHeadroom:
        """Return the result with at most `total` pods, on the rows that take the most."""
        order = np.argsort(-self.counts, kind="stable")
        before = np.cumsum(self.counts[order]) - self.counts[order]
        counts = np.zeros_like(self.counts)
        counts[order] = np.clip(total - before, 0, self.counts[order])
        reduced = self.reduced_to(counts, rejection)
        return msgspec.structs.replace(reduced, is_cut=self.is_cut and int(counts.sum()) < total)

    def restrict(self, rows: Collection[int]) -> ClassHeadroom:
        """Return the result for these rows only."""
        keep = np.zeros(len(self.counts), np.bool_)
        keep[list(rows)] = True
        rejections = [(rejection, group[keep[group]]) for rejection, group in self.refusals]
        return ClassHeadroom(counts=self.counts * keep, refusals=rejections, is_cut=self.is_cut)
