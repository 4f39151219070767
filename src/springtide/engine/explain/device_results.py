"""Per-node and per-device results for a pod class.

A device's reason is the one that its family would report for a node with only that device.
"""

from collections.abc import Iterator, Mapping, Sequence

import msgspec
import numpy as np
import numpy.typing as npt
from msgspec.structs import replace

from springtide.engine.devices.family import ABSENT, ACCEPTED, PodDeviceRequest
from springtide.engine.devices.reasons import parse_reasons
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
        found: Int32 = cells[self.rows][:, : self.mask.shape[1]][self.mask]
        return found

    def of_reason(self, reason: str) -> "MaskedCells":
        """Narrow to the devices rejected for `reason`, or keep all if none is known."""
        own: Bool = np.zeros(self.mask.shape, np.bool_)
        for code, each in self.reasons.items():
            if each == reason:
                own |= self.codes == code
        own &= self.mask
        return replace(self, mask=own) if own.any() else self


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
    for ask in tables.asks_of(pod_class):
        registered = tables.ledger.is_registered(ask.family, rows)
        if registered.any():
            columns, family = tables.ledger.devices[ask.family], tables.families[ask.family]
            is_exact[registered] &= family.evaluate(ask, columns, rows[registered]).is_exact
    inexact: Rows = rows[~is_exact]
    return inexact


def devices_on(tables: ClassTables, pod_class: PodClass, row: int) -> Iterator[DeviceResult]:
    """Yield the evaluated devices of a row, in registration order."""
    table = tables.told(pod_class)
    code = int(table.code[row])
    if code != FITS and not _is_by_devices(table, row):
        return
    for index, ask in enumerate(pod_class.asks):
        is_evaluated = code == FITS or index == table.family[row]
        view = tables.ledger.view(row, ask.family)
        if not is_evaluated or view is None:
            continue
        codes = table.device_codes[row].tolist() if index == table.family[row] else []
        reasons = reasons_of(tables, ask, frozenset(codes), fits=code in {FITS, EXACT})
        for position, (device, use) in enumerate(
            zip(view.inventory.devices, view.uses, strict=True)
        ):
            own = codes[position] if position < len(codes) else ACCEPTED
            if own != ABSENT:
                yield DeviceResult(
                    family=ask.family, device=device, use=use, reason=reasons.get(own, "")
                )


def cells_of(
    tables: ClassTables, pod_class: PodClass, family: str, rows: Sequence[int]
) -> MaskedCells | None:
    """Return the devices of rows that this family rejects, or None if no device was evaluated."""
    columns = tables.ledger.devices.get(family)
    ask = next((each for each in pod_class.asks if each.family == family), None)
    table = tables.told(pod_class)
    if columns is None or ask is None or not _is_by_devices(table, rows[0]):
        return None
    at = np.array(rows, np.intp)
    codes = table.device_codes[at, : columns.width]
    present = np.arange(codes.shape[1]) < columns.count[at][:, None]
    reasons = reasons_of(tables, ask, frozenset(sorted_unique(codes[present]).tolist()), fits=False)
    return MaskedCells(columns=columns, rows=at, codes=codes, mask=present, reasons=reasons)


def _is_by_devices(table: ClassTable, row: int) -> bool:
    """Return whether a device family rejected the row."""
    code = int(table.code[row])
    if code == EXACT:
        asks = table.pod_class.asks
        return bool(asks) and table.exact[row].rule == asks[int(table.family[row])].family
    return code in {DEVICES, DEVICES_INEXACT}


def reasons_of(
    tables: ClassTables, ask: PodDeviceRequest, codes: frozenset[int], *, fits: bool
) -> Reasons:
    """Map device check codes to reasons.

    With `fits`, accepted devices get no reason. That applies if the row fits, or if only exact
    placement rejected it.
    """
    family = tables.families[ask.family]
    found: dict[int, str] = {}
    for code in codes - {ABSENT}:
        if code == ACCEPTED and fits:
            continue
        rejection = family.refusal(ask, np.array([code], np.uint8))
        found[code] = next(iter(parse_reasons(rejection.text)), rejection.text)
    return found
