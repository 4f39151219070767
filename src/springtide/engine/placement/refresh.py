"""Incremental refresh of a class table.

Changed rows go through the filter plugins, the device families and the kubelet's check, and are then
scored. Results of cluster-scoped plugins can change on any row, so they are recomputed each time and
layered over the rest.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Final

import numpy as np

from springtide.engine.devices.family import PodDeviceRequest
from springtide.engine.devices.fast_filter import FastFilter
from springtide.engine.devices.stock_plugins import stock_resources
from springtide.engine.placement.context import PlacementContext
from springtide.engine.placement.kubelet import exhausted_rows
from springtide.engine.placement.plain_nodes import (
    counts_only,
    has_all_families,
    is_plain,
    is_stock,
)
from springtide.engine.placement.table import (
    CLOSED,
    DEVICES,
    DEVICES_INEXACT,
    EXACT,
    FITS,
    INVALID_REQUEST,
    KUBELET,
    UNEXPLAINED,
    UNREGISTERED,
    ClassTable,
)
from springtide.engine.scheduler.framework.filter_results import (
    PASSES,
    FilterResults,
    mask_results,
    uniform_results,
)
from springtide.engine.scheduler.framework.framework import Framework, PreFilterState
from springtide.engine.scheduler.scoring.sampling import nodes_to_find
from springtide.model.columns import Bool, Float32, Int64, Rows
from springtide.model.device_columns import DeviceColumns
from springtide.model.device_load import node_load_scores
from springtide.model.ledger import Ledger

Evaluate = Callable[[PreFilterState, Ledger, Rows], FilterResults]

_FAST_FILTERS_MAX: Final = 1_024
PLAIN_SCORE: Final = np.finfo(np.float32).max
"""Plain nodes are preferred, which leaves HAMi's devices to the pods that can run nowhere else."""


class TableRefresher:
    """Evaluates the rows of class tables."""

    def __init__(self, context: PlacementContext) -> None:
        self._context = context
        self._ledger = context.ledger
        self._families = context.families
        self._fast_filters: dict[PodDeviceRequest, FastFilter | None] = {}

    def refresh(self, table: ClassTable, *, with_reasons: bool = True) -> None:
        """Bring a table up to date with the ledger. Without reasons, rows may be `UNEXPLAINED`."""
        ledger = self._ledger
        since, table.position = table.position, ledger.changes.position
        if since == table.position and table.is_scored:
            return
        framework = self._context.framework_of(table.pod_class)
        if len(table.code) < len(ledger.added_at):
            table.grow(len(ledger.added_at))
        info, prepared = table.pod_class.info, table.prepared
        if prepared is None:
            is_stale, prepared = True, framework.prepare(info, ledger)
        else:
            before, prepared = prepared, framework.refresh(prepared, info, ledger)
            is_stale = (
                not before.is_row_local or before.cross_node_state != prepared.cross_node_state
            )
        table.prepared = prepared
        table.restore()
        is_stale = is_stale or since < ledger.changes.start
        requests_changed = bool(table.pod_class.quota_namespace) and self.apply_quota(table)
        with_reasons = with_reasons or not self._can_fast_filter(table, prepared)
        self._refresh_rows(
            table, -1 if is_stale else since, all_rows=requests_changed, with_reasons=with_reasons
        )
        if with_reasons:
            self.explain(table)
        if not table.is_scored:
            self._rescore(table)
        if prepared.cluster_checks:
            self._apply_cluster_checks(table, prepared)
        if framework.devices is not None:
            self._apply_errors(table, prepared, framework)

    def explain(self, table: ClassTable) -> None:
        """Find the reasons for the `UNEXPLAINED` rows of an up-to-date table."""
        if table.has_unexplained:
            table.has_unexplained = False
            rows = np.flatnonzero(table.code[: self._ledger.count] == UNEXPLAINED)
            framework = self._context.framework_of(table.pod_class)
            self._evaluate(table, rows, evaluate=framework.evaluate_usage)

    def apply_quota(self, table: ClassTable) -> bool:
        """Apply the remaining quota to the table's requests; return whether they changed."""
        requests = self._context.capped_requests(table.pod_class)
        if requests == table.requests and len(table.fast_filters) == len(requests):
            return False
        table.requests, table.fast_filters = requests, tuple(map(self._fast_filter, requests))
        return True

    def _fast_filter(self, request: PodDeviceRequest) -> FastFilter | None:
        if request not in self._fast_filters:
            if len(self._fast_filters) >= _FAST_FILTERS_MAX:
                self._fast_filters.clear()
            family = self._families.get(request.family)
            self._fast_filters[request] = None if family is None else family.fast_filter(request)
        return self._fast_filters[request]

    def _rescore(self, table: ClassTable) -> None:
        """Rescore all feasible rows after the policy's version changed."""
        assert table.policy is not None
        table.policy_version = table.policy.version
        rows = np.flatnonzero(table.code[: self._ledger.count] == FITS)
        if len(rows):
            table.score[rows] = self._scores(table, rows)

    def _refresh_rows(
        self, table: ClassTable, since: int, *, all_rows: bool, with_reasons: bool
    ) -> None:
        """Reevaluate the rows changed since log position `since`, or all rows."""
        ledger, framework = self._ledger, self._context.framework_of(table.pod_class)
        if since < 0:
            table.extender_passed[:] = False
            self._evaluate_nodes(table, np.arange(ledger.count))
            return
        rows = np.arange(ledger.count) if all_rows else ledger.changes.since(since)
        if not len(rows):
            return
        if rows[-1] >= ledger.count:
            rows = rows[rows < ledger.count]
        if ledger.last_added_at >= since:
            is_known = ledger.added_at[rows] < since
            table.extender_passed[rows[~is_known]] = False
            self._evaluate_nodes(table, rows[~is_known])
            rows = rows[is_known]
        if table.has_permanent:
            rows = rows[~table.permanent.take(rows)]
        if with_reasons:
            self._evaluate(table, rows, evaluate=framework.evaluate_usage)
        elif len(rows):
            self._fast_filter_rows(table, rows, framework)

    def _can_fast_filter(self, table: ClassTable, prepared: PreFilterState) -> bool:
        """Return whether one fast filter and the usage filters decide which rows are feasible."""
        pod_class = table.pod_class
        if (
            prepared.cluster_checks
            or prepared.outside is not None
            or pod_class.rejection is not None
        ):
            return False
        if table.is_multi_family or None in table.fast_filters or pod_class.allows_plain_nodes:
            return False
        if not table.requests:
            return True
        columns = self._ledger.devices.get(table.requests[0].family)
        return columns is not None and bool(columns.kinds) and not columns.closed

    def _fast_filter_rows(self, table: ClassTable, rows: Rows, framework: Framework) -> None:
        """Find and score the feasible rows. Devices come first, because they reject the most."""
        assert table.prepared is not None
        table.reject_unexplained(rows)
        if table.fast_filters and (fast_filter := table.fast_filters[0]):
            columns = self._ledger.devices[table.requests[0].family]
            rows = rows[fast_filter.fits(columns, rows, kinds=columns.kind.take(rows))]
        rows = framework.passing_usage(table.prepared, self._ledger, rows)
        rows = self._filter_kubelet(table, rows)
        if len(rows):
            table.code[rows] = FITS
            if table.is_scored:
                table.score[rows] = self._device_scores(table, rows)

    def _evaluate_nodes(self, table: ClassTable, rows: Rows) -> None:
        """Evaluate new rows, and mark the rejections that no placement can change."""
        framework = self._context.framework_of(table.pod_class)
        self._evaluate(table, rows, evaluate=framework.evaluate_node)
        table.permanent[rows] = framework.is_permanent(table.code.take(rows))
        for family in table.pod_class.info.device_model.foreign:
            foreign = rows[~(table.permanent.take(rows) | is_plain(self._ledger, family, rows))]
            table.reject_foreign(foreign)
        table.has_permanent = bool(table.permanent[: self._ledger.count].any())

    def _apply_cluster_checks(self, table: ClassTable, prepared: PreFilterState) -> None:
        """Apply cluster-scoped plugins, overriding the results of later plugins."""
        code = table.code[: self._ledger.count]
        rows = np.flatnonzero((code == FITS) | (code > prepared.cluster_checks[0][0]))
        if not len(rows):
            return
        framework = self._context.framework_of(table.pod_class)
        results = framework.evaluate_cluster(prepared, self._ledger, rows)
        codes = table.code[rows]
        overruled = (results.rule != PASSES) & ((codes == FITS) | (codes > results.rule))
        if overruled.any():
            table.override(rows[overruled], mask_results(results, overruled))

    def _apply_errors(
        self, table: ClassTable, prepared: PreFilterState, framework: Framework
    ) -> None:
        """Reject all rows if allocating the claims fails with an error on an existing node."""
        (plugin, check), count = framework.claims_check(prepared), self._ledger.count
        table.aborting = ()
        if not (check and check.errors and self._context.is_for_kube_scheduler(table.pod_class)):
            return
        self.explain(table)
        # Only a node that does not exist yet carries its own slices.
        is_real = np.array(
            [not node.device_slices for node in self._ledger.nodes[:count]], np.bool_
        )
        is_real &= ~self._ledger.is_template[:count]
        is_failing = is_real & (table.code[:count] == plugin)
        is_failing &= np.isin(table.detail[:count], check.errors)
        fits = table.code[:count] == FITS
        # Among enough feasible nodes, some attempt stops its search before it reaches the error.
        if not is_failing.any() or (fits & is_real).sum() >= nodes_to_find(int(is_real.sum())):
            return
        table.aborting = np.flatnonzero(is_failing).tolist()
        rows = np.flatnonzero(fits)
        results = uniform_results(len(rows), plugin, unresolvable=True)
        results.detail[:] = table.detail[is_failing.argmax()]
        table.override(rows, results)

    def _evaluate(self, table: ClassTable, rows: Rows, *, evaluate: Evaluate) -> None:
        if not len(rows):
            return
        assert table.prepared is not None
        table.invalidate_exact(rows)
        passing = table.store_results(rows, evaluate(table.prepared, self._ledger, rows))
        if table.pod_class.rejection is not None:
            table.code[passing] = INVALID_REQUEST
            return
        allows_plain = table.pod_class.allows_plain_nodes
        for index, request in enumerate(table.requests):
            if allows_plain:
                plain = counts_only(table.pod_class, self._ledger, request.family, passing)
                self._filter_devices(table, index, request, passing[~plain])
                passing = passing[table.code[passing] == FITS]
            elif len(passing):
                passing = self._filter_devices(table, index, request, passing)
        passing = self._filter_kubelet(table, passing)
        if len(passing) and table.is_scored:
            table.score[passing] = self._scores(table, passing)

    def _filter_kubelet(self, table: ClassTable, rows: Rows) -> Rows:
        """Return the rows whose kubelet would admit the pod's device requests."""
        for index, (name, amount) in enumerate(table.pod_class.kubelet_amounts):
            short = exhausted_rows(self._ledger, name, amount, rows) if len(rows) else None
            if short is not None:
                table.code[short], table.detail[short] = KUBELET, index
                table.unresolvable[short] = False
                rows = rows[~np.isin(rows, short)]
        return rows

    def _reject_unregistered(self, table: ClassTable, family: str, rows: Rows) -> None:
        ledger = self._ledger
        requested = (name for name, _ in table.pod_class.kubelet_amounts)
        names = [name for name in requested if name in stock_resources(self._families[family])]
        stock = is_stock(ledger, family, names, rows)
        table.code[rows], table.detail[rows] = UNREGISTERED, stock & ~ledger.is_template.take(rows)

    def _filter_devices(
        self, table: ClassTable, index: int, request: PodDeviceRequest, rows: Rows
    ) -> Rows:
        """Run one family's device checks and return the rows that pass."""
        if table.is_multi_family:
            table.family[rows] = index
        columns = self._ledger.devices.get(request.family)
        if columns is None:
            self._reject_unregistered(table, request.family, rows)
            return rows[:0]
        if columns.closed:
            is_closed = np.fromiter((row in columns.closed for row in rows), np.bool_, len(rows))
            table.code[rows[is_closed]] = CLOSED
            rows = rows[~is_closed]
        kinds = columns.kind.take(rows)
        is_registered = kinds >= 0
        if np.count_nonzero(is_registered) < len(rows):
            self._reject_unregistered(table, request.family, rows[~is_registered])
            rows, kinds = rows[is_registered], kinds[is_registered]
        if not len(rows):
            return rows
        fast_filter = table.fast_filters[index]
        if fast_filter is None:
            fits = self._evaluate_fully(table, request, rows)
        else:
            fits = fast_filter.fits(columns, rows, kinds=kinds)
            table.invalidate_device_codes(rows)
            if np.count_nonzero(fits) == len(rows):
                return rows
            table.code[rows[~fits]] = DEVICES
        return rows[fits]

    def _evaluate_fully(self, table: ClassTable, request: PodDeviceRequest, rows: Rows) -> Bool:
        columns = self._ledger.devices[request.family]
        results = self._families[request.family].evaluate(request, columns, rows)
        table.store_device_codes(rows, results.codes)
        rejected = ~results.fits
        table.code[rows[rejected & results.is_exact]] = DEVICES
        table.code[rows[rejected & ~results.is_exact]] = DEVICES_INEXACT
        return results.fits

    def _scores(self, table: ClassTable, rows: Rows) -> Float32:
        if not table.pod_class.allows_plain_nodes:
            return self._device_scores(table, rows)
        scores = np.full(len(rows), PLAIN_SCORE, np.float32)
        registered = has_all_families(table.pod_class, self._ledger, rows)
        if registered.any():
            scores[registered] = self._device_scores(table, rows[registered])
        return scores

    def _device_scores(self, table: ClassTable, rows: Rows) -> Float32:
        """Score feasible rows with the policy, or else with the last family."""
        ledger, requests = self._ledger, table.requests
        if table.policy is not None:
            return table.policy.scores(table.pod_class, ledger, rows)
        if not requests:
            return np.zeros(len(rows), np.float32)
        if self._context.is_strict:
            return self._strict_scores(requests, rows)
        columns = ledger.devices[requests[-1].family]
        family = self._families[columns.family]
        return family.scores(requests[-1], columns, rows, loads=columns.load.take(rows))

    def _strict_scores(self, requests: Sequence[PodDeviceRequest], rows: Rows) -> Float32:
        """Score as HAMi does: each family starts from the previous family's score."""
        scores = combined_loads(self._ledger.devices.values(), rows)
        for request in requests:
            columns = self._ledger.devices[request.family]
            loads = np.abs(scores)
            scores = self._families[request.family].scores(request, columns, rows, loads=loads)
        return scores

    def fill_device_codes(self, table: ClassTable) -> None:
        """Compute the per-device codes that the fast filter skipped."""
        if not table.requests:
            return
        count = self._ledger.count
        code = table.code[:count]
        by_devices = (code == FITS) | (code == DEVICES) | (code == EXACT)
        rows = np.flatnonzero(~table.device_codes_valid[:count] & by_devices)
        for index, request in enumerate(table.requests):
            family_rows = rows[
                (table.family[rows] == index) & self._ledger.is_registered(request.family, rows)
            ]
            if len(family_rows):
                self._update_family(table, request, family_rows)

    def _update_family(self, table: ClassTable, request: PodDeviceRequest, rows: Rows) -> None:
        columns = self._ledger.devices[request.family]
        results = self._families[request.family].evaluate(request, columns, rows)
        is_rejected = table.code[rows] == DEVICES
        assert (results.fits != is_rejected).all(), "the fast filter disagrees with evaluate"
        table.store_device_codes(rows, results.codes)
        table.code[rows[is_rejected & ~results.is_exact]] = DEVICES_INEXACT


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
        total += np.array([column.take(rows, axis=0).sum(axis=1) for column in cells])
    total[:, (total == 0).any(axis=0)] = np.inf
    return node_load_scores(used, total.astype(np.float32))
