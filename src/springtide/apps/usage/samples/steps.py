"""Divides each step of each card in a slice among the pods that hold it."""

from collections.abc import Callable, Container
from typing import TYPE_CHECKING, Final

import numpy as np
from numpy.typing import NDArray

from springtide.apps.usage.samples.labels import Series
from springtide.apps.usage.samples.queries import WORK_MAX, Window

if TYPE_CHECKING:
    from springtide.apps.usage.samples.results import Result

Floats = NDArray[np.floating]
_Flags = NDArray[np.bool_]
LEAST: Final = float(np.finfo(np.float16).tiny)
_FULL: Final = 100.1
"""In percent, with room for rounding."""
_EXPLAINED: Final = 0.8
"""The pods' own values must add up to this part of a card's work, or their zeros prove nothing."""


class Steps:
    """A slice, with a row for each pod on each card. The pod of a free card is ''.

    By row, `hours` are those that it has held and used, and `used` is its work in percent of
    the card. `models` and `labels` are by row too. The other tables are by card.
    """

    def __init__(
        self,
        part: Window,
        present: Result,
        work: Result,
        holder: Callable[[Series], tuple[str, float]],
        unproven: Container[str],
    ) -> None:
        self._part, self._holder = part, holder
        self.rows: dict[tuple[str, str], int] = {}
        self.models: dict[int, str] = {}
        self.labels: dict[int, str] = {}
        present_cells, work_cells = self._cells_of(present), self._cells_of(work)
        self.devices: dict[str, int] = {}
        numbers = [self.devices.setdefault(device, len(self.devices)) for device, _ in self.rows]
        self.card = card = np.array(numbers, np.int64)
        # Most cards have only one row, so only the further ones need to be combined with it.
        self._first = np.unique(card, return_index=True)[1]
        self._further = np.delete(np.arange(len(card)), self._first)
        self._cells = (card[self._further, np.newaxis] * part.steps + np.arange(part.steps)).ravel()
        is_pod = np.array([all(key) for key in self.rows], np.bool_)[:, np.newaxis]
        is_proven = np.array([bool(d) and d not in unproven for d in self.devices], np.bool_)
        values = work.points[:, 1]
        is_valid = (values >= 0) & (values <= WORK_MAX)
        is_measured, is_named = self._flags(present_cells)
        is_invalid = np.logical_or(*self._flags(work_cells[~is_valid]))
        engines, own = self._highest(work_cells, np.where(is_valid, np.minimum(values, 100), 0))
        is_present, busy = is_measured | is_named, np.maximum(engines, own)
        self.has_invalid_values = bool(((values < 0) | (values > _FULL)).any())

        # 1. A card has worked if any series shows it, also one that ended within the step.
        highest = self._max(busy)
        shows_idle = self._any(is_measured) & ~self._any(is_invalid) & is_proven[:, np.newaxis]
        is_known = (highest > 0) | shows_idle
        self.card_work = _to_store(highest, is_known)
        self.named = self._any(is_pod & (is_present | (busy > 0)))

        # 2. The pods that hold it at the end of a step pay for the step in equal parts.
        holds = is_pod & is_present & is_known[card]
        held = self._parts(holds)

        # 3. They divide its work.
        total = self._max(busy * is_present)
        self.has_own_values: _Flags = np.zeros(len(self.devices), np.bool_)
        used = self._by_own(total, own * holds, holds) if own.any() else total[card] * held
        self.used = _to_store(used, holds)
        self.hours = np.stack((held.sum(axis=1), used.sum(axis=1) / 100), axis=1)
        self.hours *= part.step_s / 3600

    def _by_own(self, total: Floats, own: Floats, holds: _Flags) -> Floats:
        """If the pods' own values leave much work unexplained, it is of the pods that report 0."""
        card, is_silent, sums = self.card, holds & (own == 0), self._sum(own)
        surplus = sums - _EXPLAINED * total
        # The pods and the card are not sampled at the same moment, so a single step may fall short.
        is_explained = (sums > 0) & ((surplus >= 0) | (surplus.sum(axis=1, keepdims=True) >= 0))
        self.has_own_values |= is_explained.any(axis=1)
        has_rest = ~is_explained & self._any(is_silent)
        rest = (total - sums)[card] * self._parts(is_silent)
        return np.where(has_rest[card], own + rest, total[card] * self._parts(own))

    def _rows_of(self, result: Result) -> NDArray[np.int64]:
        """Return the row of each point."""
        rows, holders = self.rows, list(map(self._holder, result.series))
        keys = [(each.device, pod) for each, (pod, _) in zip(result.series, holders, strict=True)]
        held = [rows.setdefault(key, len(rows)) for key in keys]
        for row, series in zip(held, result.series, strict=True):
            if series.model:
                self.models[row] = series.model
            if series.label:
                self.labels[row] = series.label
        point_rows = np.array(held, np.int64).repeat(result.counts)
        ends_s = np.array([end_s for _, end_s in holders])
        if len(ended := np.flatnonzero(ends_s < self._part.end_s)):
            free = np.zeros(len(keys), np.int64)
            free[ended] = [rows.setdefault((keys[index][0], ""), len(rows)) for index in ended]
            is_free = result.points[:, 0] > ends_s.repeat(result.counts)
            return np.where(is_free, free.repeat(result.counts), point_rows)
        return point_rows

    def _cells_of(self, result: Result) -> NDArray[np.int64]:
        """Return the index of each point in a flat table by row, figure and step.

        A point outside the slice has the step 0, which is dropped.
        """
        part = self._part
        steps = (result.points[:, 0] - (part.start_s - part.step_s / 2)).astype(np.int64)
        steps //= part.step_s
        steps[(steps < 0) | (steps > part.steps)] = 0
        is_other = np.array([bool(series.figure) for series in result.series], np.bool_)
        return (2 * self._rows_of(result) + is_other.repeat(result.counts)) * (
            part.steps + 1
        ) + steps

    def _flags(self, cells: NDArray[np.int64]) -> tuple[_Flags, _Flags]:
        """Return which rows and steps have a point, of the main figure and of the other."""
        table = np.zeros((len(self.rows), 2, self._part.steps + 1), np.bool_)
        table.ravel()[cells] = True
        return table[:, 0, 1:], table[:, 1, 1:]

    def _highest(self, cells: NDArray[np.int64], values: Floats) -> tuple[Floats, Floats]:
        """Like `_flags`, with the highest values."""
        table = np.zeros((len(self.rows), 2, self._part.steps + 1))
        np.maximum.at(table.ravel(), cells, values)
        return table[:, 0, 1:], table[:, 1, 1:]

    def _parts(self, weights: _Flags | Floats) -> Floats:
        sums = self._sum(weights)[self.card]
        return weights / np.where(sums > 0, sums, 1)

    def _any(self, rows: _Flags) -> _Flags:
        return self._by_card(np.logical_or, rows)

    def _sum(self, rows: _Flags | Floats) -> Floats:
        return self._by_card(np.add, rows.astype(np.float64, copy=False))

    def _max(self, rows: Floats) -> Floats:
        return self._by_card(np.maximum, rows)

    def _by_card[T: np.generic](self, combine: np.ufunc, rows: NDArray[T]) -> NDArray[T]:
        by_card = rows.take(self._first, axis=0)
        # NumPy has a fast path for flat indexes only.
        combine.at(by_card.ravel(), self._cells, rows[self._further].ravel())
        return by_card


def _to_store(work: Floats, is_known: _Flags) -> Floats:
    """Return the work, or NaN. The least work must not be rounded to none when it is stored."""
    stored = work.astype(np.float32)
    stored[(work > 0) & (stored < LEAST)] = LEAST
    stored[~is_known] = np.nan
    return stored
