"""Evaluates a pod by exact placement, vectorized fit and class tables.

Exact placement is compared with HAMi; the other two must agree with it.
"""

from collections.abc import Iterable, Mapping
from typing import Final

import msgspec
import numpy as np

from springtide.engine.devices.family import DeviceFamily, PodDeviceRequest
from springtide.engine.devices.reasons import NODE_UNREGISTERED, DeviceReason
from springtide.engine.devices.rejections import unregistered
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.result import Placement
from springtide.engine.placement.tables import ClassTables
from springtide.model.device import Allocation
from springtide.model.rejection import Rejection
from tools.replay.hami_nodes import Expect
from tools.replay.hami_report import ScenarioReport

TOO_FEW: Final = DeviceReason.NODE_INSUFFICIENT_DEVICE.value

FitResult = Allocation | Rejection


class NodePlacements(msgspec.Struct, frozen=True):
    """Allocations of feasible nodes and rejection reasons of the others."""

    allocations: Mapping[str, tuple[Allocation, ...]]
    failed: Mapping[str, tuple[str, ...]]


class PlacementChecker:
    """Decisions over one ledger and its tables."""

    def __init__(
        self,
        tables: ClassTables,
        families: Mapping[str, DeviceFamily],
        *,
        report: ScenarioReport,
        expect: Expect,
    ) -> None:
        self._tables = tables
        self._ledger = tables.ledger
        self._families = families
        self._report = report
        self._expect = expect

    def place(self, pod_class: PodClass, names: Iterable[str]) -> NodePlacements:
        allocations: dict[str, tuple[Allocation, ...]] = {}
        failed: dict[str, tuple[str, ...]] = {}
        for name in dict.fromkeys(names):
            row = self._ledger.rows.get(name)
            if row is None:
                failed[name] = (NODE_UNREGISTERED,)
                continue
            results = [
                self._place_exact(request, row)
                for request in self._tables.capped_requests(pod_class)
            ]
            self._check_tables(pod_class, row, results)
            rejections = [result for result in results if isinstance(result, Rejection)]
            if rejections:
                failed[name] = tuple(result.text for result in rejections)
            else:
                allocations[name] = tuple(e for e in results if isinstance(e, Allocation))
        return NodePlacements(allocations, failed)

    def scores(self, pod_class: PodClass, names: Iterable[str]) -> dict[str, float]:
        """Return the score of each of these nodes, which all fit."""
        table = self._tables.table(pod_class)
        return {name: float(table.score[self._ledger.rows[name]]) for name in names}

    def families_on(self, name: str) -> int:
        """Return how many families have devices on a node."""
        row = self._ledger.rows[name]
        return sum(self._ledger.view(row, family) is not None for family in self._families)

    def _place_exact(self, request: PodDeviceRequest, row: int) -> FitResult:
        view = self._ledger.view(row, request.family)
        if view is None:
            return unregistered(request.family)
        family = self._families[request.family]
        result = family.place(request, view)
        self._check_vector(request, row, result)
        if isinstance(result, Rejection):
            assert isinstance(family.detail(request, view.inventory, result), str)
        return result

    def _check_vector(self, request: PodDeviceRequest, row: int, result: FitResult) -> None:
        family = self._families[request.family]
        verdicts = family.evaluate(request, self._ledger.devices[request.family], np.array([row]))
        fits, is_exact = bool(verdicts.fits[0]), bool(verdicts.is_exact[0])
        if isinstance(result, Allocation):
            self._expect("vector verdict", "fits", "fits" if fits else "refused")
        elif is_exact:
            self._expect("vector verdict", "refused", "fits" if fits else "refused")
            self._expect("vector refusal", result, family.rejection(request, verdicts.codes[0]))

    def _check_tables(self, pod_class: PodClass, row: int, results: list[FitResult]) -> None:
        """Record any disagreement between the class tables and exact placement."""
        result = self._tables.place(pod_class, row)
        cached = list(result.allocations) if isinstance(result, Placement) else result
        exact = next((item for item in results if isinstance(item, Rejection)), results)
        self._report.evaluations += 1
        if cached != exact and cached not in results:
            name = self._ledger.names[row]
            self._report.table_mismatches.append(
                f"{name}: {exact!r} without tables, {cached!r} with them"
            )
