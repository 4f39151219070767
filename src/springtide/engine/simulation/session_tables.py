"""The class tables of a session.

They give the results of `DeviceEvaluator` for all rows at once. An inexact vectorized result is
confirmed by exact placement, once per node change.
"""

from typing import Final
from weakref import WeakKeyDictionary

import msgspec
import numpy as np

from springtide.engine.devices.family import PodDeviceRequest
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.table import FITS, ClassTable
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.framework import Framework
from springtide.engine.simulation.evaluator import DEVICES_ONLY, DeviceEvaluator, DeviceFit
from springtide.model.columns import Bool, Rows
from springtide.model.device import DeviceView
from springtide.model.ledger import Ledger
from springtide.model.rejection import Rejection

CELLS_MAX: Final = 2_000_000
"""Total rows of all tables of one session."""
BLOCKED_BY_NODE: Final = ""
"""Used instead of a pod UID when the node's own registration blocks a family."""


class RejectedRowSet(msgspec.Struct, frozen=True, kw_only=True):
    """Rows rejected for the same reason."""

    reason: str
    is_unresolvable: bool
    rows: Rows


class SessionTables:
    """Cached results of all pod classes on one session's ledger."""

    def __init__(self, ledger: Ledger, evaluator: DeviceEvaluator) -> None:
        self._ledger = ledger
        self._evaluator = evaluator
        self._tables = ClassTables(
            ledger,
            Framework(DEVICES_ONLY),
            evaluator.families,
            policies=evaluator.policies,
            cells_max=CELLS_MAX,
        )
        self._confirmed: WeakKeyDictionary[ClassTable, int] = WeakKeyDictionary()

    def allocate(self, pod_class: PodClass, row: int) -> DeviceFit | Rejection:
        """Allocate devices on a row, or return the rejection."""
        return self._evaluator.allocate(pod_class, lambda family: self.devices(row, family))

    def devices(self, row: int, family: str) -> DeviceView | Rejection:
        """Return a row's devices of a family, or why they are unavailable."""
        columns = self._ledger.devices.get(family)
        closed = None if columns is None else columns.closed.get(row)
        if closed:
            return Rejection(
                rule=family,
                reasons=tuple(sorted(set(closed.values()))),
                is_unresolvable=BLOCKED_BY_NODE in closed,
            )
        view = None if columns is None else columns.view(row)
        return self._evaluator.unregistered[family] if view is None else view

    def feasible(self, pod_class: PodClass, rows: Rows) -> Bool:
        """Return which of these rows are feasible."""
        fits: Bool = self._confirm(pod_class).code.take(rows) == FITS
        return fits

    def _confirm(self, pod_class: PodClass) -> ClassTable:
        """Return the class's table with every feasible row confirmed."""
        table = self._tables.table(pod_class)
        changes = self._ledger.changes
        position = self._confirmed.get(table, -1)
        if position == changes.position:
            return table
        self._confirmed[table] = changes.position
        if position < changes.start:
            rows = np.arange(self._ledger.count)
        else:
            rows = changes.since(position)
            rows = rows[rows < self._ledger.count]
        rows = rows[table.code.take(rows) == FITS]
        for row in rows[self._are_inexact(table, rows)].tolist():
            self._tables.place(pod_class, row)
        return table

    def _are_inexact(self, table: ClassTable, rows: Rows) -> Bool:
        """Return which of these rows have an inexact result."""
        is_inexact = np.zeros(len(rows), np.bool_)
        if not len(rows):
            return is_inexact
        for request in table.requests:
            columns = self._ledger.devices[request.family]
            is_inexact |= (
                ~self._evaluator.families[request.family].evaluate(request, columns, rows).is_exact
            )
        return is_inexact

    def group_rejections(self, pod_class: PodClass, rows: Rows) -> tuple[RejectedRowSet, ...]:
        """Group infeasible rows by reason."""
        count = self._ledger.count
        reason_index = np.full(count, -1, np.intp)
        texts: list[str] = []
        for rejection, rejected_rows in self._tables.rejections(pod_class, below=count).items():
            reason_index[rejected_rows] = len(texts)
            texts.append(rejection.text)
        kinds = 2 * reason_index[rows] + self._unresolvable(pod_class, rows)
        return tuple(
            RejectedRowSet(
                reason=texts[kind // 2], is_unresolvable=bool(kind % 2), rows=rows[kinds == kind]
            )
            for kind in dict.fromkeys(kinds.tolist())
        )

    def _unresolvable(self, pod_class: PodClass, rows: Rows) -> Bool:
        """Return which rows would reject the pod even if they were empty."""
        if pod_class.rejection is not None:
            return np.ones(len(rows), np.bool_)
        codes = self._tables.table(pod_class).family.take(rows)
        unresolvable = np.zeros(len(rows), np.bool_)
        for index, request in enumerate(pod_class.device_requests):
            in_family = codes == index
            unresolvable[in_family] = self._rejects_when_empty(request, rows[in_family])
        return unresolvable

    def _rejects_when_empty(self, request: PodDeviceRequest, rows: Rows) -> Bool:
        """Return which rows would reject one family's request even if they were empty."""
        columns = self._ledger.devices.get(request.family)
        if columns is None:
            return np.ones(len(rows), np.bool_)
        codes, kinds = (
            (columns.inventory, columns.inventories.values)
            if request.reads_ids
            else (columns.kind, columns.kinds)
        )
        codes = codes.take(rows)
        unresolvable = codes < 0
        for code in dict.fromkeys(codes[~unresolvable].tolist()):
            if self._evaluator.is_unresolvable(request, kinds[code]):
                unresolvable |= codes == code
        for index, row in enumerate(rows.tolist()) if columns.closed else ():
            closed = columns.closed.get(row)
            if closed:
                unresolvable[index] = BLOCKED_BY_NODE in closed
        return unresolvable
