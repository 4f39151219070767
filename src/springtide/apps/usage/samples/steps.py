"""Divides each step of each card in a slice among the pods that hold it."""

from __future__ import annotations

from collections.abc import Container
from typing import TYPE_CHECKING, Final

import numpy as np
from numpy.typing import NDArray

from springtide.apps.usage.samples.pods import KnownPods
from springtide.apps.usage.samples.queries import WORK_MAX, Figure, Window

if TYPE_CHECKING:
    from springtide.apps.usage.samples.results import Result

Floats = NDArray[np.floating]
_Flags = NDArray[np.bool_]
LEAST: Final = np.finfo(np.float16).tiny
_FULL: Final = 100.1
"""In percent, with room for rounding."""
_EXPLAINED: Final = 0.8
"""The pods' own values must add up to this part of a card's work, or their zeros prove nothing."""


class Steps:
    """A slice, with a row for each pod on each card. The pod of a free card is ''.

    By row, `held` is the fraction of the card that it pays for, and `used` its work in percent of
    the card. `details` are its model and label. The other tables are by card.
    """

    def __init__(
        self, part: Window, present: Result, work: Result, pods: KnownPods, unproven: Container[str]
    ) -> None:
        self._part, self._pods = part, pods
        self.rows: dict[tuple[str, str], int] = {}
        self.details: dict[int, tuple[str, str]] = {}
        present_rows, work_rows = self._rows_of(present), self._rows_of(work)
        self.devices: dict[str, int] = {}
        numbers = [self.devices.setdefault(device, len(self.devices)) for device, _ in self.rows]
        self._card = card = np.array(numbers, np.int64)
        self._cells = (card[:, np.newaxis] * part.steps + np.arange(part.steps)).ravel()
        is_pod = np.array([all(key) for key in self.rows], np.bool_)[:, np.newaxis]
        is_proven = np.array([bool(d) and d not in unproven for d in self.devices], np.bool_)
        is_measured, is_named = self._tables(present, present_rows) > 0
        is_present = is_measured | is_named
        engines, own = self._tables(work, work_rows)
        busy = np.maximum(engines, own)
        self.has_invalid_values = bool(
            ((work.points[:, 1] < 0) | (work.points[:, 1] > _FULL)).any()
        )

        # 1. A card has worked if any series shows it, also one that ended within the step.
        is_invalid = np.isinf(busy)
        busy[is_invalid] = own[is_invalid] = 0
        highest = self._max(busy)
        shows_idle = self._any(is_measured) & ~self._any(is_invalid) & is_proven[:, np.newaxis]
        is_known = (highest > 0) | shows_idle
        self.card_work = np.where(is_known, _keep_above_zero(highest), np.nan)
        self.named = self._any(is_pod & (is_present | (busy > 0)))

        # 2. The pods that hold it at the end of a step pay for the step in equal parts.
        holds = is_pod & is_present & is_known[card]
        self.held = self._parts(holds)

        # 3. They divide its work.
        total, own = self._max(busy * is_present), own * holds
        sums = self._sum(own)
        surplus = sums - _EXPLAINED * total
        # The pods and the card are not sampled at the same moment, so a single step may fall short.
        is_explained = (surplus >= 0) | (surplus.sum(axis=1, keepdims=True) >= 0)
        self.has_own_values = (sums > 0) & is_explained
        used = self._by_own_values(total, own, holds) if own.any() else total[card] * self.held
        self.used = np.where(holds, _keep_above_zero(used), np.nan)

    def _by_own_values(self, total: Floats, own: Floats, holds: _Flags) -> Floats:
        """If these leave much of a card's work unexplained, it is that of the pods that report 0."""
        card, is_silent = self._card, holds & (own == 0)
        has_rest = ~self.has_own_values & self._any(is_silent)
        rest = (total - self._sum(own))[card] * self._parts(is_silent)
        return np.where(has_rest[card], own + rest, total[card] * self._parts(own))

    def _rows_of(self, result: Result) -> NDArray[np.int64]:
        """Return the row of each point."""
        rows, held, free, ends_s = self.rows, [], [], []
        for series in result.series:
            pod, end_s = self._pods.holder(series)
            row = rows.setdefault((series.device, pod), len(rows))
            held.append(row)
            has_ended = end_s < self._part.end_s
            free.append(rows.setdefault((series.device, ""), len(rows)) if has_ended else row)
            ends_s.append(end_s)
            model, label = self.details.get(row, ("", ""))
            self.details[row] = model or series.model, label or series.label
        counts = np.array(result.counts, np.int64)
        is_held = result.points[:, 0] <= np.repeat(ends_s, counts)
        return np.where(is_held, np.repeat(held, counts), np.repeat(free, counts)).astype(np.int64)

    def _tables(self, result: Result, rows: NDArray[np.int64]) -> Floats:
        """Return the highest value of each row and step, for the main figure and for the other.

        It is 0 if there is none, and infinite if one is invalid.
        """
        part, (times_s, values) = self._part, result.points.T
        is_other = np.array([series.figure != Figure.MAIN for series in result.series], np.bool_)
        rows = rows + len(self.rows) * is_other.repeat(np.array(result.counts, np.int64))
        columns = np.rint((times_s - part.start_s) / part.step_s).astype(np.int64) - 1
        inside = (columns >= 0) & (columns < part.steps)
        values = np.where((values >= 0) & (values <= WORK_MAX), np.minimum(values, 100), np.inf)
        tables = np.zeros((2, len(self.rows), part.steps))
        np.maximum.at(tables.ravel(), (rows * part.steps + columns)[inside], values[inside])
        return tables

    def _parts(self, weights: _Flags | Floats) -> Floats:
        sums = self._sum(weights)[self._card]
        return weights / np.where(sums > 0, sums, 1)

    def _any(self, rows: _Flags) -> _Flags:
        return self._sum(rows) > 0

    def _sum(self, rows: _Flags | Floats) -> Floats:
        return self._by_card(np.add, rows.astype(np.float64, copy=False))

    def _max(self, rows: Floats) -> Floats:
        return self._by_card(np.maximum, rows)

    def _by_card(self, combine: np.ufunc, rows: Floats) -> Floats:
        by_card = np.zeros((len(self.devices), self._part.steps))
        # NumPy has a fast path for flat indexes only.
        combine.at(by_card.ravel(), self._cells, rows.ravel())
        return by_card


def _keep_above_zero(work: Floats) -> Floats:
    """Keep the least work from being rounded to none when it is stored."""
    return np.where(work > 0, np.maximum(work, LEAST), 0)
