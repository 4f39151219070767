"""Vectorized headroom for classes whose placements affect only their own node.

A row's headroom is the minimum over resources, ports and devices. The limiting reason comes from
filtering a copy of the columns with those pods added.
"""

import copy
from typing import Final

import msgspec
import numpy as np

from springtide.engine.devices.family import DeviceHeadroom
from springtide.engine.headroom.exact import ExactHeadroom
from springtide.engine.headroom.rejections import (
    RejectedRows,
    current_rejections,
    device_rejections,
    plugin_rejections,
)
from springtide.engine.headroom.result import ClassHeadroom
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.plain_nodes import has_all_families
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.filter_results import PASSES, mask_results
from springtide.model.columns import Bool, Int64, Rows
from springtide.model.ledger import Ledger

HEADROOM_MAX: Final = 100_000
"""An upper bound, reached only if no plugin limits the pod count."""


class _FamilyCounts(msgspec.Struct, frozen=True, kw_only=True):
    """Device headroom of n rows. `is_walked` marks rows that need exact placement."""

    counts: Int64
    fillings: tuple[DeviceHeadroom, ...]
    is_walked: Bool


def vectorized_headroom(
    pod_class: PodClass, tables: ClassTables, walks: ExactHeadroom
) -> ClassHeadroom:
    rows = tables.candidates(pod_class)
    counts = np.zeros(tables.ledger.count, np.int64)
    rejections = list(current_rejections(pod_class, tables))
    if not len(rows):
        return ClassHeadroom(counts=counts, refusals=rejections)
    limits = np.minimum(
        _resource_headroom(pod_class, tables, rows), _port_headroom(pod_class, tables)
    )
    counts[rows] = limits
    registered = rows[has_all_families(pod_class, tables.ledger, rows)]
    if len(registered):
        rejections += _limit_by_devices(pod_class, tables, walks, registered, counts)
    rejections += _by_plugins(pod_class, tables, rows, counts)
    return ClassHeadroom(
        counts=counts, refusals=rejections, is_cut=bool((counts >= HEADROOM_MAX).any())
    )


def _limit_by_devices(
    pod_class: PodClass, tables: ClassTables, walks: ExactHeadroom, rows: Rows, counts: Int64
) -> RejectedRows:
    """Lower `counts` to what the rows' devices take, and yield why they reject the next pod."""
    limits = counts[rows]
    devices = _device_headroom(pod_class, tables, rows)
    known = ~devices.is_walked
    counts[rows[known]] = np.minimum(limits, devices.counts)[known]
    yield from walks.over(pod_class, rows[~known], limits[~known], counts)
    yield from _by_devices(pod_class, tables, rows, devices, known & (devices.counts < limits))


def _resource_headroom(pod_class: PodClass, tables: ClassTables, rows: Rows) -> Int64:
    headroom = np.full(len(rows), HEADROOM_MAX, np.int64)
    resources, framework = tables.ledger.resources, tables.framework_of(pod_class)
    for name, quantity in pod_class.amounts:
        index = resources.known(name)
        if quantity > 0 and index is not None and framework.counts(name, pod_class.framework):
            allocatable = resources.allocatable[index, rows]
            # These rows passed the filter, so their devices provide what they do not list.
            np.minimum(
                headroom,
                (allocatable - resources.used[index, rows]) // quantity,
                out=headroom,
                where=allocatable > 0,
            )
    return headroom


def _port_headroom(pod_class: PodClass, tables: ClassTables) -> int:
    """Return 1 if the pod uses host ports, otherwise no limit."""
    is_enabled = tables.framework_of(pod_class).judges("NodePorts")
    return 1 if pod_class.ports and is_enabled else HEADROOM_MAX


def _device_headroom(pod_class: PodClass, tables: ClassTables, rows: Rows) -> _FamilyCounts:
    counts = np.full(len(rows), HEADROOM_MAX, np.int64)
    is_walked = np.zeros(len(rows), np.bool_)
    fillings = []
    for ask in pod_class.asks:
        columns = tables.ledger.devices[ask.family]
        headroom = tables.families[ask.family].fill(ask, columns, rows)
        fillings.append(headroom)
        np.minimum(counts, headroom.counts, out=counts)
        is_walked |= ~headroom.is_known
    return _FamilyCounts(counts=counts, fillings=tuple(fillings), is_walked=is_walked)


def _by_plugins(
    pod_class: PodClass, tables: ClassTables, rows: Rows, counts: Int64
) -> RejectedRows:
    """Yield the filter plugins' rejections once the rows are filled."""
    table = tables.table(pod_class)
    assert table.prepared is not None
    held = rows[counts[rows] > 0]
    ledger = _with_pods(tables.ledger, pod_class, held, counts[held])
    verdicts = tables.framework_of(pod_class).evaluate_usage(table.prepared, ledger, held)
    rejected = verdicts.rule != PASSES
    yield from plugin_rejections(
        pod_class, tables, mask_results(verdicts, rejected), held[rejected]
    )


def _with_pods(ledger: Ledger, pod_class: PodClass, rows: Rows, counts: Int64) -> Ledger:
    """Return a read-only copy of the ledger with `counts` more pods on these rows."""
    filled, resources = copy.copy(ledger), copy.copy(ledger.resources)
    resources.used = resources.used.copy()
    for name, quantity in pod_class.amounts:
        index = resources.known(name)
        if index is not None:
            resources.used[index, rows] += quantity * counts
    filled.resources = resources
    if pod_class.ports:
        taken = dict.fromkeys(pod_class.ports, 1)
        filled.ports = {**ledger.ports}
        for row in rows.tolist():
            filled.ports[row] = {**ledger.ports.get(row, {}), **taken}
    return filled


def _by_devices(
    pod_class: PodClass, tables: ClassTables, rows: Rows, devices: _FamilyCounts, is_full: Bool
) -> RejectedRows:
    """Yield the rejections of the first family that is full on each row."""
    left = is_full
    for ask, headroom in zip(pod_class.asks, devices.fillings, strict=True):
        own = left & (headroom.counts == devices.counts)
        left = left & ~own
        if own.any():
            family, full_rows = tables.families[ask.family], rows[own]
            codes = family.evaluate(ask, headroom.after, full_rows).codes
            yield from device_rejections(ask, tables, codes, full_rows)
    assert not left.any()
