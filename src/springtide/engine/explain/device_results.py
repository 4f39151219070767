"""What every node says to a class of pods, and every device on it.

Nodes with the same words stand together. Devices are listed through the protocol of their family: a
device's reason is the one with which a node that had nothing but this device would be counted.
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
"""Reasons by a family's own number."""


class DeviceResult(msgspec.Struct, frozen=True, kw_only=True):
    """One device of a row, its use, and the first thing that refuses it, empty if nothing does."""

    family: str
    device: Device
    use: DeviceUsage
    reason: str


class MaskedCells(msgspec.Struct, frozen=True, kw_only=True):
    """Devices of some rows, as cells of the family's columns: those under the mask."""

    columns: DeviceColumns
    rows: Rows
    codes: npt.NDArray[np.uint8]
    mask: Bool
    reasons: Reasons

    def of(self, cells: Int32) -> Int32:
        """Return what a column has in these cells."""
        found: Int32 = cells[self.rows][:, : self.mask.shape[1]][self.mask]
        return found

    def of_reason(self, reason: str) -> "MaskedCells":
        """Return the cells that refuse for a reason; all, where nobody knows which do."""
        own: Bool = np.zeros(self.mask.shape, np.bool_)
        for code, each in self.reasons.items():
            if each == reason:
                own |= self.codes == code
        own &= self.mask
        return replace(self, mask=own) if own.any() else self


def confirmed_rows(tables: ClassTables, pod_class: PodClass) -> Rows:
    """Return the rows that take the pod, each placed exactly where vectors cannot be sure."""
    rows = tables.candidates(pod_class)
    for row in _inexact_rows(tables, pod_class, rows).tolist():
        tables.place(pod_class, row)
    return tables.candidates(pod_class)


def _inexact_rows(tables: ClassTables, pod_class: PodClass, rows: Rows) -> Rows:
    if not len(rows):
        return rows
    is_sure = np.ones(len(rows), np.bool_)
    for ask in tables.asks_of(pod_class):
        registered = tables.ledger.is_registered(ask.family, rows)
        if registered.any():
            columns, family = tables.ledger.devices[ask.family], tables.families[ask.family]
            is_sure[registered] &= family.evaluate(ask, columns, rows[registered]).is_exact
    unsure: Rows = rows[~is_sure]
    return unsure


def devices_on(tables: ClassTables, pod_class: PodClass, row: int) -> Iterator[DeviceResult]:
    """Yield the devices of a row that the pod was held against, in the order of registration."""
    table = tables.told(pod_class)
    code = int(table.code[row])
    if code != FITS and not _is_by_devices(table, row):
        return
    for index, ask in enumerate(pod_class.asks):
        is_asked = code == FITS or index == table.family[row]
        view = tables.ledger.view(row, ask.family)
        if not is_asked or view is None:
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
    """Return whether a row's devices have the word."""
    code = int(table.code[row])
    if code == EXACT:
        asks = table.pod_class.asks
        return bool(asks) and table.exact[row].rule == asks[int(table.family[row])].family
    return code in {DEVICES, DEVICES_INEXACT}


def reasons_of(
    tables: ClassTables, ask: PodDeviceRequest, codes: frozenset[int], *, fits: bool
) -> Reasons:
    """Return the reason that each of these numbers stands for.

    Devices that accept have none where the row takes the pod, or where `place` alone knows why not.
    """
    family = tables.families[ask.family]
    found: dict[int, str] = {}
    for code in codes - {ABSENT}:
        if code == ACCEPTED and fits:
            continue
        told = family.refusal(ask, np.array([code], np.uint8))
        found[code] = next(iter(parse_reasons(told.text)), told.text)
    return found
