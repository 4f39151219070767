"""A fast device filter that reports feasibility without reasons.

A device fits a request while its used memory, cores and slots stay within ceilings that depend only
on the request and the device. Ceilings are computed once per kind of node, so filtering is one
array comparison. `DeviceFamily.evaluate` supplies reasons on demand.
"""

from collections.abc import Callable
from typing import Final

import msgspec
import numpy as np

from springtide.model.columns import Bool, Float32, Int32, Rows, dot
from springtide.model.device import Inventory
from springtide.model.device_columns import DeviceColumns

_NEVER: Final = -1
"""A ceiling that no usage satisfies."""


class UsageCeiling(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The highest usage at which a device still fits a request.

    The device counts as `weight` devices, because a partitioned card can serve a whole request.
    """

    memory_mib: int
    cores: int
    slots: int
    weight: int = 1


class RequestCeilings(msgspec.Struct, frozen=True, kw_only=True):
    """A request for `count` devices, with each device's ceiling; None if it never fits."""

    count: int
    ceilings: tuple[UsageCeiling | None, ...]


CeilingsOf = Callable[[Inventory], tuple[RequestCeilings, ...]]
"""Returns the ceilings of each container request for an inventory, in a fixed order."""


class FastFilter:
    """The ceilings of one pod request for every kind of node seen so far."""

    def __init__(self, ceilings_of: CeilingsOf) -> None:
        self._ceilings_of = ceilings_of
        self._kind_count = 0
        self._requests: list[_CeilingTable] = []

    def fits(self, columns: DeviceColumns, rows: Rows, *, kinds: Int32) -> Bool:
        """Return which rows fit every container request; those without devices do not."""
        if self._kind_count < len(columns.kinds):
            self._build_tables(columns)
        used = columns.used.take(rows, axis=1)
        first, *others = self._requests
        mask = first.fits(used, kinds)
        for request in others:
            mask &= request.fits(used, kinds)
        return mask

    def _build_tables(self, columns: DeviceColumns) -> None:
        by_kind = [self._ceilings_of(inventory) for inventory in columns.kinds]
        self._kind_count = len(by_kind)
        self._requests = [
            _CeilingTable(column, columns.width) for column in zip(*by_kind, strict=True)
        ]


class _CeilingTable:
    """One request's ceilings by kind [4, kinds, width], in the order of the planes of `used`.

    An extra last kind never fits. Nodes without devices have kind -1, which selects it.
    """

    def __init__(self, by_kind: tuple[RequestCeilings, ...], width: int) -> None:
        self._count = by_kind[0].count
        self._ceilings: Int32 = np.full((4, len(by_kind) + 1, width), _NEVER, np.int32)
        weights: Float32 = np.ones((len(by_kind) + 1, width), np.float32)
        for kind, request in enumerate(by_kind):
            for position, ceiling in enumerate(request.ceilings):
                if ceiling is not None:
                    limits = (ceiling.memory_mib, ceiling.cores, ceiling.slots, 0)
                    self._ceilings[:, kind, position] = limits
                    weights[kind, position] = ceiling.weight
        self._weights = None if (weights == 1).all() else weights
        self._ones: Float32 = np.ones(width, np.float32)

    def fits(self, used: Int32, kinds: Int32) -> Bool:
        """Return which nodes have enough devices below their ceilings."""
        below = np.logical_and.reduce(used <= self._ceilings.take(kinds, axis=1), axis=0)
        # A product is several times faster than a sum.
        counted = below.astype(np.float32)
        if self._weights is not None:
            counted *= self._weights.take(kinds, axis=0)
        mask: Bool = dot(counted, self._ones) >= self._count
        return mask
