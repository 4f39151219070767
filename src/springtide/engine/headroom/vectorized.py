"""The room for a class whose placements change their own row only: all rows at once.

What a row takes is the least of what its resources, ports and devices take. Why it refuses the next
pod is what the same rules say of a copy of the columns in which these pods are placed.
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
"""More pods than any node takes; reached only where no rule counts pods."""


class _FamilyCounts(msgspec.Struct, frozen=True, kw_only=True):
    """What the devices of n rows take, family by family, and what is told of them otherwise."""

    counts: Int64
    fillings: tuple[DeviceHeadroom, ...]
    is_walked: Bool


def vectorized_headroom(
    pod_class: PodClass, tables: ClassTables, walks: ExactHeadroom
) -> ClassHeadroom:
    """Return the room for the class."""
    rows = tables.candidates(pod_class)
    counts = np.zeros(tables.ledger.count, np.int64)
    refusals = list(current_rejections(pod_class, tables))
    if not len(rows):
        return ClassHeadroom(counts=counts, refusals=refusals)
    limits = np.minimum(
        _resource_headroom(pod_class, tables, rows), _port_headroom(pod_class, tables)
    )
    counts[rows] = limits
    registered = rows[has_all_families(pod_class, tables.ledger, rows)]
    if len(registered):
        refusals += _limit_by_devices(pod_class, tables, walks, registered, counts)
    refusals += _by_plugins(pod_class, tables, rows, counts)
    return ClassHeadroom(
        counts=counts, refusals=refusals, is_cut=bool((counts >= HEADROOM_MAX).any())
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
    room = np.full(len(rows), HEADROOM_MAX, np.int64)
    resources, framework = tables.ledger.resources, tables.framework_of(pod_class)
    for name, quantity in pod_class.amounts:
        index = resources.known(name)
        if quantity > 0 and index is not None and framework.counts(name, pod_class.framework):
            have = resources.allocatable[index, rows]
            # These rows passed the filter, so their devices provide what they do not list.
            np.minimum(
                room, (have - resources.used[index, rows]) // quantity, out=room, where=have > 0
            )
    return room


def _port_headroom(pod_class: PodClass, tables: ClassTables) -> int:
    """Return that a node has each port once."""
    has_say = tables.framework_of(pod_class).judges("NodePorts")
    return 1 if pod_class.ports and has_say else HEADROOM_MAX


def _device_headroom(pod_class: PodClass, tables: ClassTables, rows: Rows) -> _FamilyCounts:
    counts = np.full(len(rows), HEADROOM_MAX, np.int64)
    is_walked = np.zeros(len(rows), np.bool_)
    fillings = []
    for ask in pod_class.asks:
        columns = tables.ledger.devices[ask.family]
        filling = tables.families[ask.family].fill(ask, columns, rows)
        fillings.append(filling)
        np.minimum(counts, filling.counts, out=counts)
        is_walked |= ~filling.is_known
    return _FamilyCounts(counts=counts, fillings=tuple(fillings), is_walked=is_walked)


def _by_plugins(
    pod_class: PodClass, tables: ClassTables, rows: Rows, counts: Int64
) -> RejectedRows:
    """Yield what rules of the framework say once the pods are placed, where they refuse."""
    table = tables.table(pod_class)
    assert table.prepared is not None
    held = rows[counts[rows] > 0]
    ledger = _with_pods(tables.ledger, pod_class, held, counts[held])
    verdicts = tables.framework_of(pod_class).evaluate_usage(table.prepared, ledger, held)
    refused = verdicts.rule != PASSES
    yield from plugin_rejections(pod_class, tables, mask_results(verdicts, refused), held[refused])


def _with_pods(ledger: Ledger, pod_class: PodClass, rows: Rows, counts: Int64) -> Ledger:
    """Return a copy to look at, with so many more pods of the class on each of these rows."""
    shown, resources = copy.copy(ledger), copy.copy(ledger.resources)
    resources.used = resources.used.copy()
    for name, quantity in pod_class.amounts:
        index = resources.known(name)
        if index is not None:
            resources.used[index, rows] += quantity * counts
    shown.resources = resources
    if pod_class.ports:
        taken = dict.fromkeys(pod_class.ports, 1)
        shown.ports = {**ledger.ports}
        for row in rows.tolist():
            shown.ports[row] = {**ledger.ports.get(row, {}), **taken}
    return shown


def _by_devices(
    pod_class: PodClass, tables: ClassTables, rows: Rows, devices: _FamilyCounts, is_full: Bool
) -> RejectedRows:
    """Yield what the first family says that takes no further pod."""
    left = is_full
    for ask, filling in zip(pod_class.asks, devices.fillings, strict=True):
        mine = left & (filling.counts == devices.counts)
        left = left & ~mine
        if mine.any():
            family, told = tables.families[ask.family], rows[mine]
            codes = family.evaluate(ask, filling.after, told).codes
            yield from device_rejections(ask, tables, codes, told)
    assert not left.any()
