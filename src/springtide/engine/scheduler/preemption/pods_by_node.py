"""Bound pods by node, as potential preemption victims.

Each row's lowest priority is kept in an array, to skip nodes without victims quickly.
"""

from collections.abc import Iterable, Sequence
from typing import Final

import numpy as np
import numpy.typing as npt

from springtide.model.columns import Bool, Rows
from springtide.model.pod import Pod

NO_PODS: Final = np.iinfo(np.int64).max


class PodsByNode:
    """The pods of each row, in input order."""

    def __init__(self, pods: Iterable[tuple[int, Pod]] = ()) -> None:
        self._by_row: dict[int, list[Pod]] = {}
        lowest: dict[int, int] = {}
        for row, pod in pods:
            self._by_row.setdefault(row, []).append(pod)
            if pod.spec.priority < lowest.get(row, NO_PODS):
                lowest[row] = pod.spec.priority
        count = max(self._by_row, default=-1) + 1
        self._lowest: npt.NDArray[np.int64] = np.full(count, NO_PODS, np.int64)
        self._lowest[list(lowest)] = list(lowest.values())

    def set(self, row: int, pods: list[Pod]) -> None:
        """Replace the pods of a row."""
        if row >= len(self._lowest):
            self._lowest = np.pad(self._lowest, (0, row + 1), constant_values=NO_PODS)
        self._by_row[row] = pods
        self._lowest[row] = min((pod.spec.priority for pod in pods), default=NO_PODS)

    def on(self, row: int) -> Sequence[Pod]:
        return self._by_row.get(row, ())

    def below(self, priority: int, row: int) -> list[Pod]:
        """Return the pods of a row that have a lower priority."""
        return [pod for pod in self.on(row) if pod.spec.priority < priority]

    def has_below(self, priority: int, rows: Rows) -> Bool:
        """Return for each of the rows whether it has any pod of a lower priority."""
        has_lower: Bool = np.zeros(len(rows), np.bool_)
        in_range = rows < len(self._lowest)
        has_lower[in_range] = self._lowest[rows[in_range]] < priority
        return has_lower
