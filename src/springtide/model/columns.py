"""Columnar node state: one row per node, one cell per device.

Arrays grow by doubling, so only the first `count` rows of a ledger are valid. Only the owning
ledger may write to them.
"""

from collections.abc import Hashable, Sequence
from typing import Final

import numpy as np
import numpy.typing as npt

from springtide.base.resource_names import CPU, EPHEMERAL_STORAGE, MEMORY, PODS
from springtide.model.resources import AmountList

Int32 = npt.NDArray[np.int32]
Int64 = npt.NDArray[np.int64]
Float32 = npt.NDArray[np.float32]
Float64 = npt.NDArray[np.float64]
Bool = npt.NDArray[np.bool_]
Rows = npt.NDArray[np.intp]

AMOUNT_LISTS_MAX = 65_536

ignore_invalid: Final = np.errstate(invalid="ignore")


@ignore_invalid
def dot(left: Float32, right: Float32) -> Float32:
    """Return the product of finite arrays. Use it for every product of float32.

    With AVX-512, OpenBLAS also computes on unused lanes that it takes from the stack. They do not
    reach the result, but one that looks like a NaN makes NumPy warn of an "invalid value".
    """
    product: Float32 = left.dot(right)
    return product


class Interner[KeyT: Hashable]:
    """Maps distinct values to consecutive integers in insertion order."""

    __slots__ = ("_codes", "values")

    def __init__(self, values: Sequence[KeyT] = ()) -> None:
        self._codes: dict[KeyT, int] = {}
        self.values: list[KeyT] = []
        for value in values:
            self.code(value)

    def __len__(self) -> int:
        return len(self.values)

    def code(self, value: KeyT) -> int:
        """Return the value's code, assigning one if it is new."""
        code = self._codes.get(value)
        if code is None:
            code = self._codes[value] = len(self.values)
            self.values.append(value)
        return code

    def find(self, value: KeyT) -> int | None:
        """Return the value's code, or None if it was never seen."""
        return self._codes.get(value)


class ResourceColumns:
    """Node resources: `allocatable` and `used`, int64 [resources, rows], in scheduler units.

    The first four resources are pods, cpu, memory and ephemeral-storage, always present.
    """

    def __init__(self, rows: int) -> None:
        self.names: Interner[str] = Interner((PODS, CPU, MEMORY, EPHEMERAL_STORAGE))
        self.allocatable: Int64 = np.zeros((8, rows), np.int64)
        self.used: Int64 = np.zeros((8, rows), np.int64)
        self._lists: dict[AmountList, _IndexedAmounts] = {}

    def index(self, name: str) -> int:
        """Return the resource's index in the matrices, adding it if it is new."""
        index = self.names.code(name)
        if index == len(self.allocatable):
            self.allocatable = np.concatenate([self.allocatable, np.zeros_like(self.allocatable)])
            self.used = np.concatenate([self.used, np.zeros_like(self.used)])
        return index

    def find(self, name: str) -> int | None:
        """Return the resource's index in the matrices, or None if it is unknown."""
        return self.names.find(name)

    def grow(self, rows: int) -> None:
        self.allocatable = grow_array(self.allocatable, rows, axis=1)
        self.used = grow_array(self.used, rows, axis=1)

    def set_row(self, row: int, allocatable: AmountList) -> None:
        """Set a row's allocatable amounts and reset its usage."""
        # Resolve the indices first: adding a resource may reallocate the matrices.
        indices, quantities, _ = self._lists.get(allocatable) or self._index_amounts(allocatable)
        self.allocatable[:, row] = 0
        self.used[:, row] = 0
        self.allocatable[indices, row] = quantities

    def add_usage(self, row: int, amounts: AmountList, *, sign: int = 1) -> None:
        """Add the amounts to a row's usage (sign 1) or subtract them (sign -1)."""
        # For so few cells, scalar updates are faster than fancy indexing.
        pairs = (self._lists.get(amounts) or self._index_amounts(amounts))[2]
        used = self.used
        for index, quantity in pairs:
            used[index, row] += sign * quantity

    def free(self, row: int) -> dict[str, int]:
        """Return allocatable minus used; negative where the row is overcommitted."""
        free = self.allocatable[:, row] - self.used[:, row]
        return dict(zip(self.names.values, free.tolist(), strict=False))

    def add_usage_bulk(
        self, rows: Sequence[int] | Rows, amounts: AmountList, *, sign: int = 1
    ) -> None:
        """Add the amounts to the usage of each row, once per occurrence."""
        if len(rows) == 1:
            self.add_usage(int(rows[0]), amounts, sign=sign)
            return
        *_, pairs = self._lists.get(amounts) or self._index_amounts(amounts)
        targets = np.asarray(rows, np.intp)
        for index, quantity in pairs:
            np.add.at(self.used[index], targets, sign * quantity)

    def _index_amounts(self, amounts: AmountList) -> _IndexedAmounts:
        """Resolve and cache the resource indices of a list that many pods share."""
        if len(self._lists) >= AMOUNT_LISTS_MAX:
            self._lists.clear()
        pairs = tuple([(self.index(name), quantity) for name, quantity in amounts])
        indices = np.array([index for index, _ in pairs], np.int64)
        quantities = np.array([quantity for _, quantity in pairs], np.int64)
        indexed = self._lists[amounts] = indices, quantities, pairs
        return indexed


_IndexedAmounts = tuple[Int64, Int64, tuple[tuple[int, int], ...]]


def grow_array[ArrayT: npt.NDArray[np.generic]](
    array: ArrayT, size: int, *, axis: int = 0
) -> ArrayT:
    """Return the array zero-padded to at least `size` along an axis."""
    if array.shape[axis] >= size:
        return array
    shape = list(array.shape)
    shape[axis] = size
    larger = np.zeros(shape, array.dtype)
    larger[tuple(slice(0, length) for length in array.shape)] = array
    return larger  # type: ignore[return-value]  # same dtype and rank as the argument


def sorted_unique[IntegerT: np.integer](values: npt.NDArray[IntegerT]) -> npt.NDArray[IntegerT]:
    """Like `np.unique`, but without the 0.15 s import of masked arrays."""
    if len(values) < 2:  # noqa: PLR2004 - nothing to sort
        return values.copy()
    ordered = np.sort(values)
    is_first = np.empty(len(ordered), np.bool_)
    is_first[0] = True
    np.not_equal(ordered[1:], ordered[:-1], out=is_first[1:])
    return ordered[is_first]
