"""Describes device rejections with requested and free amounts.

Rows with the same rejection share one message, which reports the largest free amount among their
devices.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Final

import msgspec
import numpy as np

from springtide.base.formatting import pluralize
from springtide.engine.devices.handshake import kubelet_count, missing_slots
from springtide.engine.devices.reasons import NODE_UNREGISTERED, DeviceReason
from springtide.engine.devices.reducible_requests import ReducibleKind, ReducibleRequest
from springtide.engine.devices.rejections import STOCK_PLUGIN
from springtide.engine.explain.device_results import MaskedCells
from springtide.engine.explain.units import format_memory, join_truncated
from springtide.engine.placement.tables import ClassTables
from springtide.model.columns import sorted_unique
from springtide.model.rejection import Rejection

START_PLUGIN: Final = "if the node has any, start its device plugin"
_PERCENT: Final = 100
_ALL_DEVICES: Final = {1: "the only device", 2: "both devices"}

RequestsByKind = Mapping[ReducibleKind, ReducibleRequest]


class _ReasonContext(msgspec.Struct, frozen=True):
    """One reason, which applies to `count` of `total` devices per node."""

    count: int
    total: int
    cells: MaskedCells
    requests: RequestsByKind

    @property
    def subject(self) -> str:
        """Return the subject of the message, such as `3 of 8 devices`."""
        if self.count == self.total:
            return _ALL_DEVICES.get(self.total, f"all {self.total} devices")
        return f"{self.count} of {self.total} devices"

    @property
    def is_singular(self) -> bool:
        """Return whether the verb is in the singular."""
        return self.count == 1

    def requested(self, kind: ReducibleKind) -> int:
        """Return the requested amount in the family's unit, or 0."""
        request = self.requests.get(kind)
        return 0 if request is None else request.requested * request.factor


def describe_device_rejection(
    rejection: Rejection,
    cells: MaskedCells | None,
    requests: Iterable[ReducibleRequest],
    hints: Mapping[str, str] | None = None,
) -> str:
    """Describe the device shortage on nodes that share a rejection; `hints` override by reason."""
    if rejection.detail == STOCK_PLUGIN:
        return f"{STOCK_PLUGIN}; this pod needs HAMi's device plugin there"
    if NODE_UNREGISTERED in rejection.reasons:
        return f"no {rejection.rule} device is registered"
    if cells is None:
        return rejection.detail
    by_kind = {request.kind: request for request in requests}
    counts = rejection.device_counts
    if not counts:
        return _whole_node(rejection, cells, by_kind)
    total = rejection.device_total
    parts = (
        (hints or {}).get(reason)
        or _describe(reason, _ReasonContext(count, total, cells.of_reason(reason), by_kind))
        for reason, count in sorted(counts.items(), key=lambda item: -item[1])
    )
    return "; ".join(parts)


def describe_missing_slots(tables: ClassTables, rows: Iterable[int]) -> str:
    """Name the first of these nodes whose kubelet counts fewer slots than are registered, or ''."""
    for row in rows:
        node = tables.ledger.nodes[row]
        for family, inventory in tables.ledger.inventories_at(row).items():
            for kind in tables.families[family].registrations():
                if missing := missing_slots(kind, node, inventory):
                    count = kubelet_count(kind, node)
                    return (
                        f"{node.name} registers {count + missing} slots, but its kubelet counts "
                        f"{count}: a second device plugin runs there, or a card has just failed"
                    )
    return ""


def _describe(reason: str, context: _ReasonContext) -> str:
    formatter = _FORMATTERS.get(reason)
    return f"{context.subject}: {reason}" if formatter is None else formatter(context)


def _whole_node(rejection: Rejection, cells: MaskedCells, requests: RequestsByKind) -> str:
    if DeviceReason.NODE_INSUFFICIENT_DEVICE not in rejection.reasons:
        return rejection.detail
    request = requests.get(ReducibleKind.DEVICES)
    requested = 0 if request is None else request.requested
    counts = cells.columns.count[cells.rows]
    max_count = int(counts.max(initial=0))
    has = "the node has" if (counts == max_count).all() else "a node has at most"
    others = " of another type" if 0 < requested <= max_count else ""
    return (
        f"{has} {pluralize(max_count, 'device')} of type {_types_of(cells)}, "
        f"{requested}{others} requested"
    )


def _types_of(cells: MaskedCells) -> str:
    columns = cells.columns
    codes = sorted_unique(cells.of(columns.model)).tolist()
    return join_truncated(sorted(columns.types.values[code] or "unnamed" for code in codes))


def _memory(context: _ReasonContext) -> str:
    lacks = f"{context.subject} {'lacks' if context.is_singular else 'lack'} memory"
    cells = context.cells
    totals = cells.of(cells.columns.memory_total)
    free = totals - cells.of(cells.columns.memory_used)
    freest = int(free.argmax())
    of = "" if free[freest] == totals[freest] else f" of {format_memory(int(totals[freest]))}"
    largest = format_memory(int(free[freest]))
    requested = context.requested(ReducibleKind.MEMORY)
    if requested:
        return f"{lacks}: largest free is {largest}{of}, {format_memory(requested)} requested"
    part = int((free.astype(np.int64) * _PERCENT // np.maximum(totals, 1)).max())
    pct = context.requested(ReducibleKind.MEMORY_PART) or _PERCENT
    whole = "a whole device" if pct == _PERCENT else f"{pct}%"
    return f"{lacks}: largest free is {part}%, {whole} requested"


def _cores(context: _ReasonContext) -> str:
    lacks = f"{context.subject} {'lacks' if context.is_singular else 'lack'} cores"
    cells = context.cells
    free = cells.of(cells.columns.cores_total) - cells.of(cells.columns.cores_used)
    max_free = int(free.max(initial=0))
    return (
        f"{lacks}: largest free is {max_free}, {context.requested(ReducibleKind.CORES)} requested"
    )


def _types(context: _ReasonContext) -> str:
    are = "is" if context.is_singular else "are"
    types = _types_of(context.cells)
    return f"{context.subject} {are} of a type or mode that the pod does not accept: {types}"


def _shared(context: _ReasonContext) -> str:
    max_slots = int(context.cells.of(context.cells.columns.slots_total).max(initial=0))
    has = "has" if context.is_singular else "have"
    return f"{context.subject} {has} reached the limit of containers per device ({max_slots})"


def _exclusive(context: _ReasonContext) -> str:
    is_in = "is" if context.is_singular else "are"
    return f"{context.subject} {is_in} in use, and the pod requires exclusive access"


def _too_few(context: _ReasonContext) -> str:
    return f"{context.subject} would fit, {context.requested(ReducibleKind.DEVICES)} requested"


def _verb(singular: str, plural: str) -> Callable[[_ReasonContext], str]:
    return lambda context: f"{context.subject} {singular if context.is_singular else plural}"


_FORMATTERS: Final[Mapping[str, Callable[[_ReasonContext], str]]] = {
    DeviceReason.CARD_INSUFFICIENT_MEMORY: _memory,
    DeviceReason.CARD_INSUFFICIENT_CORE: _cores,
    DeviceReason.CARD_TYPE_MISMATCH: _types,
    DeviceReason.CARD_UUID_MISMATCH: _verb(
        "is excluded by the pod's UUID filter", "are excluded by the pod's UUID filter"
    ),
    DeviceReason.CARD_TIME_SLICING_EXHAUSTED: _shared,
    DeviceReason.CARD_COMPUTE_UNITS_EXHAUSTED: _verb("has no free cores", "have no free cores"),
    DeviceReason.CARD_NOT_HEALTH: _verb("is unhealthy", "are unhealthy"),
    DeviceReason.CARD_UNHEALTHY: _verb("is unhealthy", "are unhealthy"),
    DeviceReason.CARD_CORDONED: _verb("is cordoned", "are cordoned"),
    DeviceReason.NUMA_NOT_FIT: _verb(
        "was skipped because all devices must share a NUMA node",
        "were skipped because all devices must share a NUMA node",
    ),
    DeviceReason.EXCLUSIVE_DEVICE_ALLOCATE_CONFLICT: _exclusive,
    DeviceReason.CARD_MIG_TOPOLOGY_INFEASIBLE: _verb(
        "has no free placement for a MIG instance with enough memory",
        "have no free placement for a MIG instance with enough memory",
    ),
    DeviceReason.RESOURCE_QUOTA_NOT_FIT: _verb("would exceed the quota", "would exceed the quota"),
    DeviceReason.ALLOCATED_CARDS_INSUFFICIENT_REQUEST: _too_few,
}
