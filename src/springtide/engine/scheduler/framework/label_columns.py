"""Node labels as one column per key, so that predicates run once per distinct value.

There can be thousands of label sets, but most keys have few values. Columns are built on first use
and extended as label sets are added.
"""

from collections.abc import Callable
from functools import lru_cache
from typing import Final

import numpy as np
import numpy.typing as npt

from springtide.model.columns import Bool, Interner

LabelSets = Interner[tuple[tuple[str, str], ...]]


LEDGERS_MAX: Final = 8


class LabelColumns:
    """Columns over the label sets of one interner."""

    __slots__ = ("_columns", "_mappings", "labelsets")

    def __init__(self, labelsets: LabelSets) -> None:
        self.labelsets = labelsets
        self._mappings: list[dict[str, str]] = []
        self._columns: dict[str, _Column] = {}

    def where(self, key: str, predicate: Callable[[str | None], bool]) -> Bool:
        """Return for every label set whether the condition holds for its value of the key."""
        column = self._column(key)
        return np.array([predicate(value) for value in column.values.values], np.bool_)[
            column.codes
        ]

    def codes(self, key: str) -> tuple[npt.NDArray[np.intp], int]:
        """Return each label set's value code (0 if absent) and the number of codes."""
        column = self._column(key)
        return column.codes, len(column.values)

    def _column(self, key: str) -> _Column:
        column = self._columns.get(key)
        if column is None:
            column = self._columns[key] = _Column(key)
        column.extend(self._label_maps())
        return column

    def _label_maps(self) -> list[dict[str, str]]:
        fresh = self.labelsets.values[len(self._mappings) :]
        self._mappings.extend(dict(labels) for labels in fresh)
        return self._mappings


@lru_cache(maxsize=LEDGERS_MAX)
def columns_of(labelsets: LabelSets) -> LabelColumns:
    """Return the columns of an interner, shared by all plugins."""
    return LabelColumns(labelsets)


class _Column:
    __slots__ = ("codes", "key", "values")

    def __init__(self, key: str) -> None:
        self.key = key
        self.values: Interner[str | None] = Interner((None,))
        self.codes: npt.NDArray[np.intp] = np.zeros(0, np.intp)

    def extend(self, mappings: list[dict[str, str]]) -> None:
        done = len(self.codes)
        if done < len(mappings):
            fresh = [self.values.code(labels.get(self.key)) for labels in mappings[done:]]
            self.codes = np.concatenate([self.codes, np.array(fresh, np.intp)])
