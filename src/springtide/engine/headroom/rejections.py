"""Groups rows by rejection without a Python loop over devices."""

from collections.abc import Callable, Iterator

import numpy as np
import numpy.typing as npt

from springtide.engine.devices.family import PodDeviceRequest
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.table import (
    CLOSED,
    DEVICES,
    DEVICES_INEXACT,
    EXACT,
    FITS,
    UNREGISTERED,
    ClassTable,
)
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.filter_results import FilterResults
from springtide.model.columns import Rows
from springtide.model.rejection import Rejection

RejectedRows = Iterator[tuple[Rejection, Rows]]


def current_rejections(pod_class: PodClass, tables: ClassTables) -> RejectedRows:
    """Yield the class's current rejections with their rows."""
    table = tables.with_device_codes(pod_class)
    code = table.code[: tables.ledger.count]

    def rejection_at(row: int) -> Rejection:
        return tables.rejection(pod_class, row)

    per_row = np.flatnonzero(np.isin(code, (EXACT, DEVICES_INEXACT, CLOSED)))
    yield from ((rejection_at(row), np.array([row], np.intp)) for row in per_row.tolist())
    by_devices = np.flatnonzero(code == DEVICES)
    yield from _group_rejections(by_devices, _devices_key(table, by_devices), rejection_at)
    others = np.flatnonzero((code != FITS) & (code <= UNREGISTERED))
    yield from _group_rejections(others, _plugins_key(table, others), rejection_at)


def plugin_rejections(
    pod_class: PodClass, tables: ClassTables, results: FilterResults, rows: Rows
) -> RejectedRows:
    """Yield the distinct rejections in filter results, with their rows."""
    prepared = tables.table(pod_class).prepared
    assert prepared is not None
    framework = tables.framework_of(pod_class)
    key = _pack_key(results.rule, results.detail, results.unresolvable)
    for first, group in _groups(key):
        rejection = framework.rejection(
            prepared,
            int(results.rule[first]),
            int(results.detail[first]),
            bool(results.unresolvable[first]),
        )
        yield rejection, rows[group]


def device_rejections(
    request: PodDeviceRequest, tables: ClassTables, codes: npt.NDArray[np.uint8], rows: Rows
) -> RejectedRows:
    """Yield the distinct rejections in device check codes, with their rows."""
    ordered = np.sort(codes, axis=1)
    family = tables.families[request.family]
    yield from (
        (family.rejection(request, ordered[first]), rows[group])
        for first, group in _groups(ordered)
    )


def _group_rejections(
    rows: Rows, key: npt.NDArray[np.uint8], rejection_at: Callable[[int], Rejection]
) -> RejectedRows:
    for first, group in _groups(key):
        yield rejection_at(int(rows[first])), rows[group]


def _devices_key(table: ClassTable, rows: Rows) -> npt.NDArray[np.uint8]:
    # A rejection only counts devices, so their order does not matter.
    codes = np.sort(table.device_codes[rows], axis=1)
    return np.column_stack([table.family[rows], codes])


def _plugins_key(table: ClassTable, rows: Rows) -> npt.NDArray[np.uint8]:
    key = _pack_key(table.code[rows], table.detail[rows], table.unresolvable[rows])
    return np.column_stack([key, table.family[rows]])


def _pack_key(
    code: npt.NDArray[np.uint8], detail: npt.NDArray[np.uint64], unresolvable: npt.NDArray[np.bool_]
) -> npt.NDArray[np.uint8]:
    octets = np.ascontiguousarray(detail).view(np.uint8).reshape(len(detail), 8)
    return np.column_stack([code, unresolvable.view(np.uint8), octets])


def _groups(key: npt.NDArray[np.uint8]) -> Iterator[tuple[int, Rows]]:
    """Group equal rows of `key`; yield each group's first index and all its indices."""
    if not len(key):
        return
    contiguous = np.ascontiguousarray(key)
    row_keys = contiguous.view(f"V{contiguous.shape[1]}").ravel().tolist()
    numbers: dict[bytes, int] = {}
    number_of = np.array(
        [numbers.setdefault(row_key, len(numbers)) for row_key in row_keys], np.intp
    )
    order = np.argsort(number_of, kind="stable")
    ends = np.cumsum(np.bincount(number_of, minlength=len(numbers))).tolist()
    for start, end in zip([0, *ends], ends, strict=False):
        group = order[start:end]
        yield int(group[0]), group
