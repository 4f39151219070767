"""Per-node and per-device results for a pod class.

A device's reason is the one that its family would report for a node with only that device.
"""

from collections.abc import Iterator, Mapping, Sequence

import msgspec
import numpy as np
import numpy.typing as npt
from msgspec.structs import replace

from springtide.engine.devices.family import ABSENT, ACCEPTED, PodDeviceRequest
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.table import DEVICES, DEVICES_INEXACT, EXACT, FITS, ClassTable
from springtide.engine.placement.tables import ClassTables
from springtide.model.columns import Bool, Int32, Rows, sorted_unique
from springtide.model.device import Device, DeviceUsage
from springtide.model.device_columns import DeviceColumns

Reasons = Mapping[int, str]
"""Reasons by device check code."""


class DeviceResult(msgspec.Struct, frozen=True, kw_only=True):
    """A device, its usage, and its first rejection reason, if any."""

    family: str
    device: Device
    use: DeviceUsage
    reason: str


class MaskedCells(msgspec.Struct, frozen=True, kw_only=True):
    """A masked selection of devices in a family's columns."""

    columns: DeviceColumns
    rows: Rows
    codes: npt.NDArray[np.uint8]
    mask: Bool
    reasons: Reasons

    def of(self, cells: Int32) -> Int32:
        """Return a column's values for the selected devices."""
        values: Int32 = cells[self.rows][:, : self.mask.shape[1]][self.mask]
        return values

    def of_reason(self, reason: str) -> MaskedCells:
        """Narrow to the devices rejected for `reason`, or keep all if none is known."""
        matches: Bool = np.zeros(self.mask.shape, np.bool_)
        for code, name in self.reasons.items():
            if name == reason:
                matches |= self.codes == code
        matches &= self.mask
        return replace(self, mask=matches) if matches.any() else self


def confirmed_rows(tables: ClassTables, pod_class: PodClass) -> Rows:
    """Return the feasible rows, confirming inexact results by exact placement."""
    rows = tables.candidates(pod_class)
    for row in _inexact_rows(tables, pod_class, rows).tolist():
        tables.place(pod_class, row)
    return tables.candidates(pod_class)


def _inexact_rows(tables: ClassTables, pod_class: PodClass, rows: Rows) -> Rows:
    if not len(rows):
        return rows
    is_exact = np.ones(len(rows), np.bool_)
    for request in tables.capped_requests(pod_class):
        registered = tables.ledger.is_registered(request.family, rows)
        if registered.any():
            columns, family = tables.ledger.devices[request.family], tables.families[request.family]
            is_exact[registered] &= family.evaluate(request, columns, rows[registered]).is_exact
    inexact: Rows = rows[~is_exact]
    return inexact


def devices_on(tables: ClassTables, pod_class: PodClass, row: int) -> Iterator[DeviceResult]:
    """Yield the evaluated devices of a row, in registration order."""
    table = tables.with_device_codes(pod_class)
    code = int(table.code[row])
    if code != FITS and not _is_device_rejection(table, row):
        return
    for index, request in enumerate(pod_class.device_requests):
        is_evaluated = code == FITS or index == table.family[row]
        view = tables.ledger.view(row, request.family)
        if not is_evaluated or view is None:
            continue
        codes = table.device_codes[row].tolist() if index == table.family[row] else []
        reasons = reasons_of(tables, request, frozenset(codes), fits=code in {FITS, EXACT})
        for position, (device, use) in enumerate(
            zip(view.inventory.devices, view.usages, strict=True)
        ):
            device_code = codes[position] if position < len(codes) else ACCEPTED
            if device_code != ABSENT:
                yield DeviceResult(
                    family=request.family,
                    device=device,
                    use=use,
                    reason=reasons.get(device_code, ""),
                )


def cells_of(
    tables: ClassTables, pod_class: PodClass, family: str, rows: Sequence[int]
) -> MaskedCells | None:
    """Return the devices of rows that this family rejects, or None if no device was evaluated."""
    columns = tables.ledger.devices.get(family)
    request = next((item for item in pod_class.device_requests if item.family == family), None)
    table = tables.with_device_codes(pod_class)
    if columns is None or request is None or not _is_device_rejection(table, rows[0]):
        return None
    indexes = np.array(rows, np.intp)
    codes = table.device_codes[indexes, : columns.width]
    present = np.arange(codes.shape[1]) < columns.count[indexes][:, None]
    reasons = reasons_of(
        tables, request, frozenset(sorted_unique(codes[present]).tolist()), fits=False
    )
    return MaskedCells(columns=columns, rows=indexes, codes=codes, mask=present, reasons=reasons)


def _is_device_rejection(table: ClassTable, row: int) -> bool:
    """Return whether a device family rejected the row."""
    code = int(table.code[row])
    if code == EXACT:
        requests = table.pod_class.device_requests
        return bool(requests) and table.exact[row].rule == requests[int(table.family[row])].family
    return code in {DEVICES, DEVICES_INEXACT}


def reasons_of(
    tables: ClassTables, request: PodDeviceRequest, codes: frozenset[int], *, fits: bool
) -> Reasons:
    """Map device check codes to reasons.

    With `fits`, accepted devices get no reason. That applies if the row fits, or if only exact
    placement rejected it.
    """
    family = tables.families[request.family]
    reasons: dict[int, str] = {}
    for code in codes - {ABSENT}:
        if code == ACCEPTED and fits:
            continue
        rejection = family.rejection(request, np.array([code], np.uint8))
        reasons[code] = next(iter(rejection.device_counts), rejection.text)
    return reasons
