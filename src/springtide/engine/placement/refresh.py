"""Incremental refresh of a class table.

Changed rows go through the filter plugins, then the device families, then scoring. Results of
cluster-scoped plugins can change on any row, so they are recomputed each time and layered over the
rest.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Final

import numpy as np

from springtide.engine.devices.family import PodDeviceRequest
from springtide.engine.devices.fast_filter import FastFilter
from springtide.engine.placement.context import PlacementContext
from springtide.engine.placement.plain_nodes import has_all_families, is_plain
from springtide.engine.placement.table import (
    CLOSED,
    DEVICES,
    DEVICES_INEXACT,
    EXACT,
    FITS,
    INVALID_REQUEST,
    UNEXPLAINED,
    UNREGISTERED,
    ClassTable,
)
from springtide.engine.scheduler.framework.filter_results import PASSES, FilterResults, mask_results
from springtide.engine.scheduler.framework.framework import Framework, PreFilterState
from springtide.model.columns import Bool, Float32, Int64, Rows
from springtide.model.device_columns import DeviceColumns
from springtide.model.device_load import node_load_scores
from springtide.model.ledger import Ledger

Evaluate = Callable[[PreFilterState, Ledger, Rows], FilterResults]

_SCREENS_MAX: Final = 1_024
_PLAIN_SCORE: Final = np.finfo(np.float32).max
"""Plain nodes are preferred, which leaves HAMi's devices to the pods that can run nowhere else."""


class TableRefresher:
    """Evaluates the rows of class tables."""

    def __init__(self, grounds: PlacementContext) -> None:
        self._context = grounds
        self._ledger = grounds.ledger
        self._families = grounds.families
        self._screens: dict[PodDeviceRequest, FastFilter | None] = {}

    def refresh(self, table: ClassTable, *, with_reasons: bool = True) -> None:
        """Bring a table up to date with the ledger. Without reasons, rows may be `UNEXPLAINED`."""
        ledger = self._ledger
        seen, table.position = table.position, ledger.changes.position
        if seen == table.position and table.is_scored:
            return
        framework = self._context.framework_of(table.pod_class)
        if len(table.code) < len(ledger.born):
            table.grow(len(ledger.born))
        ask, prepared = table.pod_class.framework, table.prepared
        if prepared is None:
            is_stale, prepared = True, framework.prepare(ask, ledger)
        else:
            before, prepared = prepared, framework.prepare_again(prepared, ask, ledger)
            is_stale = not before.lasts_by_row or before.elsewhere != prepared.elsewhere
        table.prepared = prepared
        table.uncover()
        is_stale = is_stale or seen < ledger.changes.start
        is_whole = bool(table.pod_class.quota) and self.bind(table)
        with_reasons = with_reasons or not self._can_screen(table, prepared)
        self._refresh_rows(
            table, -1 if is_stale else seen, whole=is_whole, with_reasons=with_reasons
        )
        if with_reasons:
            self.explain(table)
        if not table.is_scored:
            self._score_anew(table)
        if prepared.cluster_checks:
            self._cover(table, prepared)

    def explain(self, table: ClassTable) -> None:
        """Find the reasons for the `UNEXPLAINED` rows of an up-to-date table."""
        if table.has_unexplained:
            table.has_unexplained = False
            rows = np.flatnonzero(table.code[: self._ledger.count] == UNEXPLAINED)
            framework = self._context.framework_of(table.pod_class)
            self._evaluate(table, rows, evaluate=framework.evaluate_usage)

    def bind(self, table: ClassTable) -> bool:
        """Apply the remaining quota to the table's requests; return whether they changed."""
        asks = self._context.asks_of(table.pod_class)
        if asks == table.asks and len(table.screens) == len(asks):
            return False
        table.asks, table.screens = asks, tuple(map(self._screen, asks))
        return True

    def _screen(self, ask: PodDeviceRequest) -> FastFilter | None:
        if ask not in self._screens:
            if len(self._screens) >= _SCREENS_MAX:
                self._screens.clear()
            family = self._families.get(ask.family)
            self._screens[ask] = None if family is None else family.screen(ask)
        return self._screens[ask]

    def _score_anew(self, table: ClassTable) -> None:
        """Rescore all feasible rows after the policy's version changed."""
        assert table.policy is not None
        table.scored_by = table.policy.version
        rows = np.flatnonzero(table.code[: self._ledger.count] == FITS)
        if len(rows):
            table.rank[rows] = self._scores(table, rows)

    def _refresh_rows(
        self, table: ClassTable, seen: int, *, whole: bool, with_reasons: bool
    ) -> None:
        """Reevaluate the rows changed since log position `seen`, or all rows."""
        ledger, framework = self._ledger, self._context.framework_of(table.pod_class)
        if seen < 0:
            table.agreed[:] = False
            self._evaluate_nodes(table, np.arange(ledger.count))
            return
        rows = np.arange(ledger.count) if whole else ledger.changes.since(seen)
        if not len(rows):
            return
        if rows[-1] >= ledger.count:
            rows = rows[rows < ledger.count]
        if ledger.last_born >= seen:
            is_known = ledger.born[rows] < seen
            table.agreed[rows[~is_known]] = False
            self._evaluate_nodes(table, rows[~is_known])
            rows = rows[is_known]
        if table.has_settled:
            rows = rows[~table.settled.take(rows)]
        if with_reasons:
            self._evaluate(table, rows, evaluate=framework.evaluate_usage)
        elif len(rows):
            self._screen_rows(table, rows, framework)

    def _can_screen(self, table: ClassTable, prepared: PreFilterState) -> bool:
        """Return whether one fast filter and the usage filters decide which rows are feasible."""
        pod_class = table.pod_class
        if prepared.cluster_checks or prepared.outside is not None or pod_class.refusal is not None:
            return False
        if table.has_families or None in table.screens or pod_class.allows_plain_nodes:
            return False
        if not table.asks:
            return True
        columns = self._ledger.devices.get(table.asks[0].family)
        return columns is not None and bool(columns.kinds) and not columns.closed

    def _screen_rows(self, table: ClassTable, rows: Rows, framework: Framework) -> None:
        """Find and score the feasible rows. Devices come first, because they reject the most."""
        assert table.prepared is not None
        table.reject_unexplained(rows)
        if table.screens and (fast_filter := table.screens[0]):
            columns = self._ledger.devices[table.asks[0].family]
            rows = rows[fast_filter.fits(columns, rows, kinds=columns.kind.take(rows))]
        rows = framework.passing_usage(table.prepared, self._ledger, rows)
        if len(rows):
            table.code[rows] = FITS
            if table.is_scored:
                table.rank[rows] = self._device_scores(table, rows)

    def _evaluate_nodes(self, table: ClassTable, rows: Rows) -> None:
        """Evaluate new rows, and mark the rejections that no placement can change."""
        framework = self._context.framework_of(table.pod_class)
        self._evaluate(table, rows, evaluate=framework.evaluate_node)
        table.settled[rows] = framework.is_settled(table.code.take(rows))
        table.has_settled = bool(table.settled[: self._ledger.count].any())

    def _cover(self, table: ClassTable, prepared: PreFilterState) -> None:
        """Apply cluster-scoped plugins, overriding the results of later plugins."""
        code = table.code[: self._ledger.count]
        rows = np.flatnonzero((code == FITS) | (code > prepared.cluster_checks[0][0]))
        if not len(rows):
            return
        framework = self._context.framework_of(table.pod_class)
        results = framework.evaluate_cluster(prepared, self._ledger, rows)
        own = table.code[rows]
        overruled = (results.rule != PASSES) & ((own == FITS) | (own > results.rule))
        if overruled.any():
            table.cover(rows[overruled], mask_results(results, overruled))

    def _evaluate(self, table: ClassTable, rows: Rows, *, evaluate: Evaluate) -> None:
        if not len(rows):
            return
        assert table.prepared is not None
        table.forget_exact(rows)
        left = table.judge(rows, evaluate(table.prepared, self._ledger, rows))
        if table.pod_class.refusal is not None:
            table.code[left] = INVALID_REQUEST
            return
        allows_plain = table.pod_class.allows_plain_nodes
        for index, ask in enumerate(table.asks):
            if allows_plain:
                self._fitting(table, index, ask, left[~is_plain(self._ledger, ask.family, left)])
                left = left[table.code[left] == FITS]
            elif len(left):
                left = self._fitting(table, index, ask, left)
        if len(left) and table.is_scored:
            table.rank[left] = self._scores(table, left)

    def _fitting(self, table: ClassTable, index: int, ask: PodDeviceRequest, rows: Rows) -> Rows:
        """Run one family's device checks and return the rows that pass."""
        if table.has_families:
            table.family[rows] = index
        columns = self._ledger.devices.get(ask.family)
        if columns is None:
            table.code[rows] = UNREGISTERED
            return rows[:0]
        if columns.closed:
            is_closed = np.fromiter((row in columns.closed for row in rows), np.bool_, len(rows))
            table.code[rows[is_closed]] = CLOSED
            rows = rows[~is_closed]
        kinds = columns.kind.take(rows)
        is_registered = kinds >= 0
        if np.count_nonzero(is_registered) < len(rows):
            table.code[rows[~is_registered]] = UNREGISTERED
            rows, kinds = rows[is_registered], kinds[is_registered]
        if not len(rows):
            return rows
        fast_filter = table.screens[index]
        if fast_filter is None:
            fits = self._evaluate_fully(table, ask, rows)
        else:
            fits = fast_filter.fits(columns, rows, kinds=kinds)
            table.forget_told(rows)
            if np.count_nonzero(fits) == len(rows):
                return rows
            table.code[rows[~fits]] = DEVICES
        return rows[fits]

    def _evaluate_fully(self, table: ClassTable, ask: PodDeviceRequest, rows: Rows) -> Bool:
        columns = self._ledger.devices[ask.family]
        results = self._families[ask.family].evaluate(ask, columns, rows)
        table.tell(rows, results.codes)
        rejected = ~results.fits
        table.code[rows[rejected & results.is_exact]] = DEVICES
        table.code[rows[rejected & ~results.is_exact]] = DEVICES_INEXACT
        return results.fits

    def _scores(self, table: ClassTable, rows: Rows) -> Float32:
        if not table.pod_class.allows_plain_nodes:
            return self._device_scores(table, rows)
        scores = np.full(len(rows), _PLAIN_SCORE, np.float32)
        registered = has_all_families(table.pod_class, self._ledger, rows)
        if registered.any():
            scores[registered] = self._device_scores(table, rows[registered])
        return scores

    def _device_scores(self, table: ClassTable, rows: Rows) -> Float32:
        """Score feasible rows with the policy, or else with the last family."""
        ledger, asks = self._ledger, table.asks
        if table.policy is not None:
            return table.policy.scores(table.pod_class, ledger, rows)
        if not asks:
            return np.zeros(len(rows), np.float32)
        if self._context.is_strict:
            return self._strict_scores(asks, rows)
        columns = ledger.devices[asks[-1].family]
        family = self._families[columns.family]
        return family.scores(asks[-1], columns, rows, loads=columns.load.take(rows))

    def _strict_scores(self, asks: Sequence[PodDeviceRequest], rows: Rows) -> Float32:
        """Score as HAMi does: each family starts from the previous family's score."""
        scores = combined_loads(self._ledger.devices.values(), rows)
        for ask in asks:
            columns = self._ledger.devices[ask.family]
            loads = np.abs(scores)
            scores = self._families[ask.family].scores(ask, columns, rows, loads=loads)
        return scores

    def tell(self, table: ClassTable) -> None:
        """Compute the per-device codes that the fast filter skipped."""
        if not table.asks:
            return
        count = self._ledger.count
        code = table.code[:count]
        by_devices = (code == FITS) | (code == DEVICES) | (code == EXACT)
        rows = np.flatnonzero(~table.told[:count] & by_devices)
        for index, ask in enumerate(table.asks):
            own = rows[(table.family[rows] == index) & self._ledger.is_registered(ask.family, rows)]
            if len(own):
                self._update_family(table, ask, own)

    def _update_family(self, table: ClassTable, ask: PodDeviceRequest, rows: Rows) -> None:
        columns = self._ledger.devices[ask.family]
        results = self._families[ask.family].evaluate(ask, columns, rows)
        is_short = table.code[rows] == DEVICES
        assert (results.fits != is_short).all(), "the fast filter disagrees with evaluate"
        table.tell(rows, results.codes)
        table.code[rows[is_short & ~results.is_exact]] = DEVICES_INEXACT


def combined_loads(families: Iterable[DeviceColumns], rows: Rows) -> Float32:
    """Return each row's load over all families, or 0 if any capacity is 0.

    HAMi sums all devices of a node, whichever family the pod requests.
    """
    used: Int64 = np.zeros((3, len(rows)), np.int64)
    # Integers are exact in double precision.
    total = np.zeros((3, len(rows)))
    for columns in families:
        used += columns.used_sums.take(rows, axis=1)
        cells = (columns.memory_total, columns.cores_total, columns.slots_total)
        total += np.array([each.take(rows, axis=0).sum(axis=1) for each in cells])
    total[:, (total == 0).any(axis=0)] = np.inf
    return node_load_scores(used, total.astype(np.float32))
