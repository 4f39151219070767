"""A linear or mixed-integer program for HiGHS that minimizes the price of the added nodes."""

from statistics import median_low
from typing import Final

import highspy
import msgspec
import numpy as np
from numpy.typing import ArrayLike

from springtide.engine.cost.problem import Floats, PackingProblem
from springtide.model.columns import Int32

GAP: Final = 0.002
"""A solution this close to its bound is not improved any further."""
_BRANCHES_MAX: Final = 500
"""Ends an integer search after the same work on every machine."""
_COST_MAX: Final = 1e4
"""Keeps a prohibitive price from ruining the precision. A lowered cost leaves the bound valid."""


class Solution(msgspec.Struct, frozen=True, kw_only=True, eq=False):
    """Column values, which are None without a feasible point, row duals, and a bound on the price."""

    values: Floats | None
    duals: Floats
    bound: float


class FleetProgram:
    """Starts with the rows `demand` and `supply`, and the columns `added`, with all their limits.

    The caller adds columns that count pods in `demand` and used nodes in `supply`. Costs are in units
    of the median price.
    """

    def __init__(self, problem: PackingProblem, *, is_integer: bool) -> None:
        self._highs = highspy.Highs()  # type: ignore[no-untyped-call]  # its constructor has no annotations
        self._is_integer = is_integer
        self._highs.setOptionValue("output_flag", False)  # noqa: FBT003
        self._highs.setOptionValue("threads", 1)
        self._highs.setOptionValue("mip_rel_gap", GAP)
        self._highs.setOptionValue("mip_max_nodes", _BRANCHES_MAX)
        self._highs.setOptionValue("presolve", "on" if is_integer else "off")
        supplies = problem.supplies
        self._unit = median_low([supply.price for supply in supplies if supply.price] or [1.0])
        self.costs = [min(supply.price / self._unit, _COST_MAX) for supply in supplies]
        self.demand = self.add_rows(len(problem.demand), lower=problem.demand)
        self.supply = self.add_rows(len(supplies), upper=[supply.prepaid for supply in supplies])
        self.added = self.add_columns(
            self.supply,
            -np.eye(len(supplies)),
            cost=self.costs,
            lower=[supply.min_count for supply in supplies],
            upper=[supply.max_count for supply in supplies],
        )
        for weights, limit in problem.limits:
            scale = max(1.0, *weights)
            self._highs.addRow(
                -np.inf, limit / scale, len(supplies), self.added, np.divide(weights, scale)
            )
        for column, supply in zip(self.added.tolist(), supplies, strict=True):
            if supply.batch > 1:
                rows = self.add_rows(2, lower=[0, -np.inf], upper=[np.inf, 0])
                self.add_columns(rows, [[-supply.batch, -supply.max_count]], upper=1)
                for row in rows.tolist():
                    self._highs.changeCoeff(row, column, 1)

    def add_rows(
        self, count: int, *, lower: ArrayLike = -np.inf, upper: ArrayLike = np.inf
    ) -> Int32:
        """Add empty rows and return their indices."""
        first, starts = self._highs.getNumRow(), np.zeros(count, np.int32)
        bounds = np.full(count, lower, float), np.full(count, upper, float)
        self._highs.addRows(count, *bounds, 0, starts, starts[:0], np.zeros(0))
        return np.arange(first, first + count, dtype=np.int32)

    def add_columns(
        self,
        rows: Int32,
        entries: ArrayLike,
        *,
        cost: ArrayLike = 0,
        lower: ArrayLike = 0,
        upper: ArrayLike = np.inf,
        is_continuous: bool = False,
    ) -> Int32:
        """Add one column for each row of `entries` [columns, rows], and return their indices."""
        matrix = np.asarray(entries, float)
        first, count = self._highs.getNumCol(), len(matrix)
        column_ids, row_ids = matrix.nonzero()
        self._highs.addCols(
            count,
            np.full(count, cost, float),
            np.full(count, lower, float),
            np.full(count, upper, float),
            len(column_ids),
            column_ids.searchsorted(np.arange(count)).astype(np.int32),
            rows[row_ids],
            matrix[column_ids, row_ids],
        )
        columns = np.arange(first, first + count, dtype=np.int32)
        if self._is_integer and not is_continuous:
            self._highs.changeColsIntegrality(count, columns, np.ones(count, np.uint8))
        return columns

    def suggest(self, columns: Int32, values: ArrayLike) -> None:
        """Give the integer search a solution to start from."""
        self._highs.setSolution(len(columns), columns, np.asarray(values, float))

    def branch_plainly(self) -> None:
        """Leave out the parts of the integer search whose work the limit on branches does not bound."""
        for heuristic in ("rins", "rens", "root_reduced_cost"):
            self._highs.setOptionValue(f"mip_heuristic_run_{heuristic}", False)  # noqa: FBT003
        self._highs.setOptionValue("mip_allow_restart", False)  # noqa: FBT003
        self._highs.setOptionValue("mip_pscost_minreliable", 0)

    def solve(self, timeout_s: float) -> Solution:
        """Return the best that HiGHS finds in this time."""
        highs = self._highs
        highs.setOptionValue("time_limit", highs.getRunTime() + max(0.0, timeout_s))
        highs.run()
        info, solution = highs.getInfo(), highs.getSolution()
        is_optimal = highs.getModelStatus() == highspy.HighsModelStatus.kOptimal
        is_usable, bound = is_optimal, info.objective_function_value * is_optimal
        if self._is_integer:
            is_usable = info.primal_solution_status == highspy.kSolutionStatusFeasible
            bound = info.mip_dual_bound
        return Solution(
            values=np.array(solution.col_value) if is_usable else None,
            duals=np.array(solution.row_dual),
            bound=bound * self._unit if 0 < bound < np.inf else 0.0,
        )
