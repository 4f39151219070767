"""Converts the codes in a class table to rejections.

Inexact vectorized results are resolved by exact placement and written back.
"""

from itertools import pairwise

import numpy as np
import numpy.typing as npt

from springtide.engine.devices.family import PodDeviceRequest
from springtide.engine.devices.rejections import (
    HAMI_NODE,
    NEEDS_STOCK_PLUGIN,
    STOCK_PLUGIN,
    unregistered,
)
from springtide.engine.placement.context import PlacementContext
from springtide.engine.placement.exact import ExactFit
from springtide.engine.placement.kubelet import insufficient
from springtide.engine.placement.table import (
    CLOSED,
    DEVICES,
    DEVICES_INEXACT,
    EXACT,
    FITS,
    FOREIGN,
    INVALID_REQUEST,
    KUBELET,
    UNREGISTERED,
    ClassTable,
)
from springtide.model.columns import Rows
from springtide.model.device_columns import DeviceColumns
from springtide.model.rejection import Rejection


class RejectionBuilder:
    """Builds rejections from tables that are current and have their device codes."""

    def __init__(self, context: PlacementContext, exact: ExactFit) -> None:
        self._context = context
        self._exact = exact

    def build(self, table: ClassTable, row: int) -> Rejection:
        """Return the rejection of an infeasible row."""
        code = int(table.code[row])
        assert code != FITS
        request = table.requests[int(table.family[row])] if table.requests else None
        match code:
            case _ if code == EXACT:
                return table.exact[row]
            case _ if code == INVALID_REQUEST:
                assert table.pod_class.rejection is not None
                return table.pod_class.rejection
            case _ if code == FOREIGN:
                is_privileged = table.pod_class.info.device_model.needs_plugin
                return NEEDS_STOCK_PLUGIN if is_privileged else HAMI_NODE
            case _ if code == KUBELET:
                return insufficient(table.pod_class.kubelet_amounts[int(table.detail[row])][0])
            case _ if request is not None and code >= UNREGISTERED:
                return self._by_devices(table, request, row)
            case _:
                assert table.prepared is not None
                return self._context.framework_of(table.pod_class).rejection(
                    table.prepared, code, int(table.detail[row]), bool(table.unresolvable[row])
                )

    def grouped(self, table: ClassTable, *, below: int) -> dict[Rejection, list[Rows]]:
        """Return the distinct rejections of the first `below` rows, with their row groups."""
        groups: dict[Rejection, list[Rows]] = {}
        for group in equal_rows(table, below):
            groups.setdefault(self.build(table, int(group[0])), []).append(group)
        return groups

    def _by_devices(self, table: ClassTable, request: PodDeviceRequest, row: int) -> Rejection:
        code = int(table.code[row])
        columns = self._context.ledger.devices.get(request.family)
        if code == UNREGISTERED or columns is None:
            return unregistered(request.family, detail=STOCK_PLUGIN if table.detail[row] else "")
        if code == CLOSED:
            return _closed(columns, row)
        if code == DEVICES:
            width = columns.width
            family = self._context.families[request.family]
            return family.rejection(request, table.device_codes[row, :width])
        result = self._exact.on_row(request, row)
        assert isinstance(result, Rejection), "evaluate rejected a row that place accepts"
        table.reject(row, result)
        return result


def _closed(columns: DeviceColumns, row: int) -> Rejection:
    reasons = columns.closed[row]
    return Rejection(rule=columns.family, reasons=tuple(sorted(set(reasons.values()))))


def equal_rows(table: ClassTable, below: int) -> list[Rows]:
    """Group the rejected rows by stored result, ordered by first row."""
    key = table.code[:below].astype(np.uint16)
    key += table.unresolvable_mask(below).astype(np.uint16) << np.uint16(8)
    groups: list[Rows] = []
    for rows in _partition(np.arange(below), key) if below else ():
        code = int(table.code[rows[0]])
        if code in {EXACT, DEVICES_INEXACT, CLOSED}:
            # These rejections can differ from row to row.
            groups.extend(rows[:, None])
        elif code >= UNREGISTERED:
            groups += _partition_by_devices(table, rows)
        elif code != FITS:
            groups += _partition(rows, table.detail[rows])
    return sorted(groups, key=lambda rows: int(rows[0]))


def _partition_by_devices(table: ClassTable, rows: Rows) -> list[Rows]:
    groups = _partition(rows, table.family[rows])
    if table.code[rows[0]] == UNREGISTERED:
        return [part for group in groups for part in _partition(group, table.detail[group])]
    for position in range(table.device_codes.shape[1]):
        codes = table.device_codes[:, position]
        groups = [part for group in groups for part in _partition(group, codes[group])]
    return groups


def _partition(rows: Rows, values: npt.NDArray[np.generic]) -> list[Rows]:
    """Group rows by value."""
    if (values == values[0]).all():
        return [rows]
    order = np.argsort(values, kind="stable")
    ordered, rows = values[order], rows[order]
    starts = (np.flatnonzero(ordered[1:] != ordered[:-1]) + 1).tolist()
    return [rows[start:end] for start, end in pairwise((0, *starts, len(rows)))]
