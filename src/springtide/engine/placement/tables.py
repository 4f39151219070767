"""Class tables: one cached result per pod class and node.

Reading a table reevaluates only the rows in the ledger's change log since the last read. Where a
vectorized result is optimistic, `place` decides and writes its rejection back. Scheduler extenders
run last, on rows that pass everything else.

Tables are a bounded cache: dropping them never changes a result.
"""

from collections import OrderedDict
from collections.abc import Callable, Iterable, Mapping
from types import MappingProxyType
from typing import TYPE_CHECKING, Final

import numpy as np

from springtide.engine.devices.family import DeviceFamily, PodDeviceRequest
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.context import PlacementContext
from springtide.engine.placement.exact import CACHED_FITS_MAX, ExactFit
from springtide.engine.placement.extenders import ExtenderChain
from springtide.engine.placement.policy import PolicyTable
from springtide.engine.placement.quota import may_exceed
from springtide.engine.placement.refresh import TableRefresher
from springtide.engine.placement.rejections import RejectionBuilder
from springtide.engine.placement.result import Placement
from springtide.engine.placement.shared_classes import SharedClasses
from springtide.engine.placement.table import DEVICES, EXACT, FITS, ClassTable
from springtide.engine.scheduler.framework.framework import Framework
from springtide.model.columns import Bool, Float32, Rows
from springtide.model.device import Allocation, DeviceShare, DeviceView
from springtide.model.ledger import Ledger
from springtide.model.rejection import Rejection
from springtide.model.resource_claims import HeldClaim
from springtide.model.resources import AmountList

if TYPE_CHECKING:
    from springtide.engine.scheduler.framework.claims_check import ClaimsCheck

CELLS_MAX: Final = 8_000_000
"""Total rows of all tables, at about 20 bytes each. Eviction is least recently used."""
TABLES_MIN: Final = 64
_PLACED_ROWS_MAX: Final = 32
"""More rows than this are confirmed faster by the vectorized checks."""


class ClassTables:
    """The tables of all pod classes over one ledger."""

    def __init__(
        self,
        ledger: Ledger,
        framework: Framework,
        families: Mapping[str, DeviceFamily],
        *,
        by_scheduler: Mapping[str, Framework] = MappingProxyType({}),
        extenders: ExtenderChain | None = None,
        policies: PolicyTable | None = None,
        is_incremental: bool = True,
        is_strict: bool = False,
        is_kube_scheduler: Callable[[str], bool] | None = None,
        cells_max: int = CELLS_MAX,
        cached_fits_max: int = CACHED_FITS_MAX,
    ) -> None:
        """Use `by_scheduler` for a pod's schedulerName, falling back to `framework`.

        `cells_max` bounds the total rows, but at least `TABLES_MIN` tables are kept. Without
        `is_incremental`, every ledger change rebuilds the tables. `PlacementContext` explains
        `is_strict` and `is_kube_scheduler`.
        """
        self.ledger = ledger
        self.framework = framework
        self.families = families
        self._extenders = extenders
        self._is_incremental = is_incremental
        self._cells_max = cells_max
        self._tables: OrderedDict[PodClass, ClassTable] = OrderedDict()
        self._context = PlacementContext(
            ledger=ledger,
            framework=framework,
            families=families,
            by_scheduler=by_scheduler,
            policies=PolicyTable({}) if policies is None else policies,
            is_strict=is_strict,
            is_kube_scheduler=is_kube_scheduler,
        )
        self._shared = SharedClasses(self._context)
        self._refresher = TableRefresher(self._context)
        self._exact = ExactFit(self._context, cached_fits_max=cached_fits_max)
        self._rejections = RejectionBuilder(self._context, self._exact)

    def framework_of(self, pod_class: PodClass) -> Framework:
        return self._context.framework_of(pod_class)

    def shared_class(self, pod_class: PodClass) -> PodClass:
        """Return a key that classes share if they have the same requests and results."""
        return self._shared.of(pod_class)

    def local_class(self, pod_class: PodClass) -> PodClass:
        """Like `shared_class`, but leave out inter-pod rules where that lets classes share."""
        return self._shared.local(pod_class)

    def capped_requests(self, pod_class: PodClass) -> tuple[PodDeviceRequest, ...]:
        """Return the class's device requests, constrained by the remaining quota."""
        return self._context.capped_requests(pod_class)

    def claims_devices(self, pod_class: PodClass) -> bool:
        """Return whether the class gets devices through DRA on some nodes."""
        return self.framework_of(pod_class).dra_plugin.uses_claims(pod_class.info)

    @property
    def has_shared_devices(self) -> bool:
        """Return whether any DRA device is accessible from several nodes."""
        return self.framework.dra_plugin.has_shared_devices

    def reads_other_nodes(self, pod_class: PodClass) -> bool:
        """Return whether a DRA allocation can affect the class on other nodes."""
        return self.framework_of(pod_class).dra_plugin.reads_other_nodes(pod_class.info)

    # Queries

    def table(self, pod_class: PodClass) -> ClassTable:
        """Return the class's table, up to date with the ledger."""
        table = self._feasible(pod_class, with_reasons=True)
        self._refresher.explain(table)
        return table

    def scores(self, pod_class: PodClass) -> Float32:
        """Return the table's `score`, without finding out why the other rows are rejected."""
        return self._feasible(pod_class).score

    def _feasible(self, pod_class: PodClass, *, with_reasons: bool = False) -> ClassTable:
        table = self._refreshed(pod_class, with_reasons=with_reasons)
        if self._extenders is not None and pod_class.extender_key:
            self._run_extenders(table, self._extenders)
        return table

    def prefetch(self, classes: Iterable[PodClass]) -> None:
        """Prefetch extender results for these classes in one batch."""
        if self._extenders is None:
            return
        tables = [
            self._refreshed(pod_class)
            for pod_class in dict.fromkeys(classes)
            if pod_class.extender_key
        ]
        self._extenders.prefetch(
            [(table.pod_class, self._nodes(self._unchecked_rows(table))) for table in tables]
        )

    def _refreshed(self, pod_class: PodClass, *, with_reasons: bool = True) -> ClassTable:
        """Return the refreshed table without calling extenders."""
        if self._is_incremental:
            pod_class = self._shared.of(pod_class)
        table = self._tables.get(pod_class)
        position = self.ledger.changes.position
        if table is not None and table.position == position and table.is_scored:
            return table
        if table is None or not self._is_incremental:
            table = self._new(pod_class)
        else:
            self._tables.move_to_end(pod_class)
        self._refresher.refresh(table, with_reasons=with_reasons)
        return table

    def _new(self, pod_class: PodClass) -> ClassTable:
        policy = self._context.policies.for_nodes(pod_class)
        table = ClassTable(pod_class, len(self.ledger.added_at), policy=policy)
        self._tables[pod_class] = table
        self._refresher.apply_quota(table)
        while len(self._tables) > max(self._cells_max // len(self.ledger.added_at), TABLES_MIN):
            self._tables.popitem(last=False)
        return table

    def with_device_codes(self, pod_class: PodClass) -> ClassTable:
        """Return the class's table with its per-device codes filled in."""
        table = self.table(pod_class)
        self._refresher.fill_device_codes(table)
        return table

    def candidates(self, pod_class: PodClass, *, with_reasons: bool = True) -> Rows:
        """Return the rows that pass the vectorized filters, in ascending order.

        Leaving out the reasons for the others is faster, unless they are needed next.
        """
        table = self.table(pod_class) if with_reasons else self._feasible(pod_class)
        fits: Bool = table.code[: self.ledger.count] == FITS
        return fits.nonzero()[0]

    def candidates_among(self, pod_class: PodClass, allowed: Bool) -> tuple[PodClass, Rows]:
        """Return the allowed candidates, and a class with the same scores and placements on them.

        Inter-pod rules are applied to a shared table, which is faster for a class that is seldom read.
        """
        local = self._shared.local(pod_class)
        rows = self.candidates(local, with_reasons=False)
        rows = rows[allowed[rows]]
        if local is not self._shared.of(pod_class):
            rows = self.framework_of(pod_class).passing_cluster(pod_class.info, self.ledger, rows)
        return local, rows

    def first_fit(self, pod_class: PodClass, rows: Iterable[int]) -> Placement | None:
        """Return the placement on the first feasible of these rows, or None."""
        for row in rows:
            if placement := self.fit(pod_class, int(row)):
                return placement
        return None

    def fit(self, pod_class: PodClass, row: int) -> Placement | None:
        """Like `place`, without finding out why a row is rejected."""
        if self._feasible(pod_class).code[row] != FITS:
            return None
        result = self.place(pod_class, row)
        return result if isinstance(result, Placement) else None

    def place(self, pod_class: PodClass, row: int) -> Placement | Rejection:
        """Return the exact placement on a row, or the rejection."""
        table = self._feasible(pod_class)
        if table.code[row] != FITS:
            return self.rejection(pod_class, row)
        result = self.allocate(pod_class, row)
        if isinstance(result, Rejection):
            table.reject(row, result)
        return result

    def place_preferring(
        self, pod_class: PodClass, row: int, devices: tuple[int, ...]
    ) -> Placement | Rejection:
        """Like `place`, but try the devices at these positions first. All checks still apply."""
        if devices and self.table(pod_class).code[row] == FITS:
            result = self.allocate(pod_class, row, devices)
            if isinstance(result, Placement):
                return result
        return self.place(pod_class, row)

    def confirm(self, pod_class: PodClass, rows: Rows) -> None:
        """Confirm or reject these rows by exact placement, and cache the results."""
        table = self.table(pod_class)
        rows = rows[~table.confirmed[rows]]
        if len(rows) > _PLACED_ROWS_MAX:
            is_certain = self._is_certain(table, rows)
            table.confirm(rows[is_certain])
            rows = rows[~is_certain]
        for row in rows.tolist():
            if isinstance(self.place(pod_class, row), Placement):
                table.confirm(row)

    def _is_certain(self, table: ClassTable, rows: Rows) -> Bool:
        """Return which rows are feasible by a vectorized result that is not optimistic."""
        is_certain: Bool = table.code[rows] == FITS
        for request in table.requests:
            is_certain &= self.ledger.is_registered(request.family, rows)
            if is_certain.any():
                columns, family = self.ledger.devices[request.family], self.families[request.family]
                results = family.evaluate(request, columns, rows[is_certain])
                is_certain[is_certain.nonzero()] = results.fits & results.is_exact
        return is_certain

    def allocate(
        self, pod_class: PodClass, row: int, preferred: tuple[int, ...] = ()
    ) -> Placement | Rejection:
        """Allocate devices on a row without running the other filters."""
        claims = self._allocate_claims(pod_class, row)
        if isinstance(claims, Rejection):
            return claims
        allocations: list[Allocation] = []
        shares: list[tuple[str, tuple[DeviceShare, ...]]] = []
        for request in self.capped_requests(pod_class):
            if pod_class.allows_plain_nodes and request.family not in self.ledger.inventories_at(
                row
            ):
                continue
            result = self._exact.on_row(request, row, preferred)
            if isinstance(result, Rejection):
                return result
            inventory = self.ledger.devices[request.family].inventory_at(row)
            assert inventory is not None
            allocations.append(result)
            shares.append((request.family, self.families[request.family].shares(result, inventory)))
        return Placement(
            row=row,
            allocations=tuple(allocations),
            shares=tuple(shares),
            device_claims=claims,
            charges=self.charges(allocations) if pod_class.quota_namespace else (),
            volumes=self.framework_of(pod_class).choose_volumes(pod_class.info, self.ledger, row)
            if pod_class.claims
            else (),
        )

    def may_exceed_quota(self, demand: Iterable[tuple[PodClass, int]]) -> bool:
        """Return whether these (class, pod count) pairs may exceed a namespace quota."""
        pods = [
            (pod_class.quota_namespace, pod_class.device_requests, count)
            for pod_class, count in demand
            if pod_class.quota_namespace
        ]
        return bool(pods) and may_exceed(pods, ledger=self.ledger, families=self.families)

    def charges(self, allocations: Iterable[Allocation]) -> AmountList:
        """Return the quota charges of these allocations."""
        return tuple(
            pair
            for allocation in allocations
            for pair in self.families[allocation.family].charges(allocation)
        )

    def _allocate_claims(self, pod_class: PodClass, row: int) -> tuple[HeldClaim, ...] | Rejection:
        plugin = self.framework_of(pod_class).dra_plugin
        if not plugin.uses_claims(pod_class.info):
            return ()
        table = self.table(pod_class)
        assert table.prepared is not None
        claims = self.framework_of(pod_class).allocate_claims(table.prepared, self.ledger, row)
        return plugin.rejection if claims is None else claims

    def claims_check(self, pod_class: PodClass) -> ClaimsCheck | None:
        """Return what evaluates the class's DRA claims, or None if it has none that are valid."""
        prepared = self.table(pod_class).prepared if self.claims_devices(pod_class) else None
        return None if prepared is None else self.framework_of(pod_class).claims_check(prepared)[1]

    def claims_shortfall(self, pod_class: PodClass, row: int) -> str:
        """Describe the DRA request that a row cannot satisfy."""
        check = self.claims_check(pod_class)
        return "" if check is None else check.describe_shortfall(self.ledger, row)

    def rejected_for_claims(self, pod_class: PodClass) -> Rows:
        """Return the rows that the filter for DRA claims rejects. The class must have a check."""
        table = self.table(pod_class)
        assert table.prepared is not None
        code, _ = self.framework_of(pod_class).claims_check(table.prepared)
        return np.flatnonzero(table.code[: self.ledger.count] == code)

    def is_for_kube_scheduler(self, pod_class: PodClass) -> bool:
        return self._context.is_for_kube_scheduler(pod_class)

    def with_code(self, pod_class: PodClass, code: int, *, below: int) -> list[int]:
        """Return which of the first `below` rows the plugin with this code rejects."""
        return np.flatnonzero(self.table(pod_class).code[:below] == code).tolist()

    def rejection(self, pod_class: PodClass, row: int) -> Rejection:
        """Return the rejection of an infeasible row."""
        table = self.table(pod_class)
        if table.code[row] == DEVICES and not table.device_codes_valid[row]:
            self._refresher.fill_device_codes(table)
        return self._rejections.build(table, row)

    def histogram(self, pod_class: PodClass, *, below: int) -> list[tuple[Rejection, int]]:
        """Count the first `below` rows by rejection, most frequent first."""
        grouped = self._rejections.grouped(self.with_device_codes(pod_class), below=below).items()
        counts = [(rejection, sum(map(len, groups))) for rejection, groups in grouped]
        return sorted(counts, key=lambda item: (-item[1], item[0].text))

    def rejections(self, pod_class: PodClass, *, below: int) -> dict[Rejection, list[int]]:
        """Group the first `below` rows by rejection, each group in ascending order."""
        grouped = self._rejections.grouped(self.with_device_codes(pod_class), below=below).items()
        return {
            rejection: np.sort(np.concatenate(groups)).tolist() for rejection, groups in grouped
        }

    def preemption_candidates(self, pod_class: PodClass, *, below: int) -> Rows:
        """Return the rejected rows before `below` on which preemption might help."""
        table = self.table(pod_class)
        resolvable = (table.code[:below] != FITS) & ~table.unresolvable_mask(below)
        for row, rejection in table.exact.items():
            if rejection.is_unresolvable and row < below and table.code[row] == EXACT:
                resolvable[row] = False
        return np.flatnonzero(resolvable)

    # Scheduler extenders

    def _run_extenders(self, table: ClassTable, extenders: ExtenderChain) -> None:
        """Run the extenders on feasible rows that they have not accepted yet."""
        if table.extenders_position == table.position:
            return
        table.extenders_position = table.position
        rows = self._unchecked_rows(table)
        if not len(rows):
            return
        results = extenders.filter(table.pod_class, self._nodes(rows))
        for row, result in zip(rows.tolist(), results, strict=True):
            if result is None:
                table.extender_passed[row] = True
            else:
                table.reject(row, result)

    def _unchecked_rows(self, table: ClassTable) -> Rows:
        count = self.ledger.count
        return np.flatnonzero((table.code[:count] == FITS) & ~table.extender_passed[:count])

    def _nodes(self, rows: Rows) -> list[str]:
        """Return the node names sent to extenders; copies of a template share one."""
        return [self.ledger.nodes[row].name for row in rows.tolist()]

    # Devices

    def place_on(self, request: PodDeviceRequest, view: DeviceView) -> Allocation | Rejection:
        return self._exact.on_view(request, view)
