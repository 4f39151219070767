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
from springtide.engine.placement.kubelet import insufficient, kubelet_headroom
from springtide.engine.placement.plain_nodes import has_all_families
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.filter_results import PASSES, mask_results
from springtide.model.columns import Bool, Int64, Rows
from springtide.model.ledger import Ledger
from springtide.model.rejection import Rejection

HEADROOM_MAX: Final = 100_000
"""An upper bound, reached only if no plugin limits the pod count."""


class _FamilyCounts(msgspec.Struct, frozen=True, kw_only=True):
    """Device headroom of n rows."""

    counts: Int64
    by_family: tuple[DeviceHeadroom, ...]
    needs_exact: Bool


def vectorized_headroom(
    pod_class: PodClass, tables: ClassTables, exact: ExactHeadroom
) -> ClassHeadroom:
    rejections = list(current_rejections(pod_class, tables))
    rows = tables.candidates(pod_class)
    counts, by_devices = _count(pod_class, tables, exact, rows)
    if len(rows):
        rejections += (*by_devices, *_rejections_by_plugins(pod_class, tables, rows, counts))
    return ClassHeadroom(
        counts=counts, refusals=rejections, is_cut=bool((counts >= HEADROOM_MAX).any())
    )


def vectorized_counts(pod_class: PodClass, tables: ClassTables, exact: ExactHeadroom) -> Int64:
    """Return the counts alone. The reasons of the filter plugins take most of the time."""
    return _count(pod_class, tables, exact, tables.candidates(pod_class))[0]


def _count(
    pod_class: PodClass, tables: ClassTables, exact: ExactHeadroom, rows: Rows
) -> tuple[Int64, list[tuple[Rejection, Rows]]]:
    """Return the headroom of all rows, and the rejections by devices among the candidate `rows`."""
    counts = np.zeros(tables.ledger.count, np.int64)
    rejections: list[tuple[Rejection, Rows]] = []
    if not len(rows):
        return counts, rejections
    limits = np.minimum(
        _resource_headroom(pod_class, tables, rows), _port_headroom(pod_class, tables)
    )
    admitted = [
        (name, kubelet_headroom(tables.ledger, name, amount, rows))
        for name, amount in pod_class.kubelet_amounts
    ]
    for _, limit in admitted:
        # One more, so that devices that are full at the same count give their own reason.
        np.minimum(limits, limit + 1, out=limits)
    counts[rows] = limits
    registered = rows[has_all_families(pod_class, tables.ledger, rows)]
    if len(registered):
        rejections += _limit_by_devices(pod_class, tables, exact, registered, counts)
    if tables.claims_devices(pod_class):
        rejections += _limit_by_claims(pod_class, tables, rows, counts)
    lowest = np.minimum.reduce([counts[rows], *(limit for _, limit in admitted)])
    for name, limit in admitted:
        if (is_over := (counts[rows] > limit) & (limit == lowest)).any():
            counts[rows[is_over]] = limit[is_over]
            rejections.append((insufficient(name), rows[is_over]))
    return counts, rejections


def _limit_by_devices(
    pod_class: PodClass, tables: ClassTables, exact: ExactHeadroom, rows: Rows, counts: Int64
) -> RejectedRows:
    """Lower `counts` to what the rows' devices take, and yield why they reject the next pod."""
    limits = counts[rows]
    devices = _device_headroom(pod_class, tables, rows)
    is_known = ~devices.needs_exact
    counts[rows[is_known]] = np.minimum(limits, devices.counts)[is_known]
    yield from exact.compute(pod_class, rows[~is_known], limits[~is_known], counts)
    yield from _rejections_by_devices(
        pod_class, tables, rows, devices, is_known & (devices.counts < limits)
    )


def _limit_by_claims(
    pod_class: PodClass, tables: ClassTables, rows: Rows, counts: Int64
) -> RejectedRows:
    """Lower `counts` to what the rows' DRA devices take, and yield the rows that they limit."""
    framework, prepared = tables.framework_of(pod_class), tables.table(pod_class).prepared
    assert prepared is not None
    _, check = framework.claims_check(prepared)
    if check is None:
        return
    limits = counts[rows]
    counts[rows] = check.headroom(tables.ledger, rows, limits)
    if (is_full := counts[rows] < limits).any():
        yield framework.dra_plugin.rejection, rows[is_full]


def _resource_headroom(pod_class: PodClass, tables: ClassTables, rows: Rows) -> Int64:
    headroom = np.full(len(rows), HEADROOM_MAX, np.int64)
    resources, framework = tables.ledger.resources, tables.framework_of(pod_class)
    for name, quantity in pod_class.amounts:
        index = resources.find(name)
        if quantity > 0 and index is not None and framework.checks_resource(name, pod_class.info):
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
    is_enabled = tables.framework_of(pod_class).is_filter_enabled("NodePorts")
    return 1 if pod_class.ports and is_enabled else HEADROOM_MAX


def _device_headroom(pod_class: PodClass, tables: ClassTables, rows: Rows) -> _FamilyCounts:
    counts = np.full(len(rows), HEADROOM_MAX, np.int64)
    needs_exact = np.zeros(len(rows), np.bool_)
    by_family = []
    for request in pod_class.device_requests:
        columns = tables.ledger.devices[request.family]
        headroom = tables.families[request.family].headroom(request, columns, rows)
        by_family.append(headroom)
        np.minimum(counts, headroom.counts, out=counts)
        needs_exact |= ~headroom.is_known
    return _FamilyCounts(counts=counts, by_family=tuple(by_family), needs_exact=needs_exact)


def _rejections_by_plugins(
    pod_class: PodClass, tables: ClassTables, rows: Rows, counts: Int64
) -> RejectedRows:
    """Yield the filter plugins' rejections once the rows are filled."""
    table = tables.table(pod_class)
    assert table.prepared is not None
    filled_rows = rows[counts[rows] > 0]
    ledger = _with_pods(tables.ledger, pod_class, filled_rows, counts[filled_rows])
    results = tables.framework_of(pod_class).evaluate_usage(table.prepared, ledger, filled_rows)
    rejected = results.rule != PASSES
    yield from plugin_rejections(
        pod_class, tables, mask_results(results, rejected), filled_rows[rejected]
    )


def _with_pods(ledger: Ledger, pod_class: PodClass, rows: Rows, counts: Int64) -> Ledger:
    """Return a read-only copy of the ledger with `counts` more pods on these rows."""
    filled, resources = copy.copy(ledger), copy.copy(ledger.resources)
    resources.used = resources.used.copy()
    for name, quantity in pod_class.amounts:
        index = resources.find(name)
        if index is not None:
            resources.used[index, rows] += quantity * counts
    filled.resources = resources
    if pod_class.ports:
        ports = dict.fromkeys(pod_class.ports, 1)
        filled.ports = {**ledger.ports}
        for row in rows.tolist():
            filled.ports[row] = {**ledger.ports.get(row, {}), **ports}
    return filled


def _rejections_by_devices(
    pod_class: PodClass, tables: ClassTables, rows: Rows, devices: _FamilyCounts, is_full: Bool
) -> RejectedRows:
    """Yield the rejections of the first family that is full on each row."""
    remaining = is_full
    for request, headroom in zip(pod_class.device_requests, devices.by_family, strict=True):
        is_limiting = remaining & (headroom.counts == devices.counts)
        remaining = remaining & ~is_limiting
        if is_limiting.any():
            family, full_rows = tables.families[request.family], rows[is_limiting]
            codes = family.evaluate(request, headroom.after, full_rows).codes
            yield from device_rejections(request, tables, codes, full_rows)
    assert not remaining.any()
