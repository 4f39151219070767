"""Finds a cheap packing by column generation.

A dive solves the linear program over patterns, fixes the nodes that it uses wholly, and repeats for
the remaining pods. An integer program then recombines the patterns that the dive has met.

The search ends after a fixed amount of work, so one problem has one answer on any machine. Only if
the caller's time limit comes first does the answer depend on the clock.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from typing import Final

import numpy as np
from msgspec.structs import replace

from springtide.base.clock import Clock
from springtide.engine.cost.patterns import PatternSampler
from springtide.engine.cost.problem import Floats, Packing, PackingProblem, Pattern
from springtide.engine.cost.program import GAP, FleetProgram
from springtide.model.columns import Int32

_ROOT_ROUNDS: Final = 30
_DIVE_ROUNDS: Final = 3
_DIVES: Final = 12
_COLUMNS_MAX: Final = 400
_INTEGER_SHAPES_MAX: Final = 16
"""With more shapes, the integer program seldom improves on a dive within seconds."""
_UNPLACED_COST: Final = 100.0
_TOLERANCE: Final = 1e-6
_FINISH_S: Final = 1.0
"""The limit of each small linear program that runs after the deadline to finish a dive."""
WORK_MAX: Final = 6000
"""Each round of sampling costs one unit for each shape that still has pods, or about a millisecond."""


def countdown(clock: Clock, timeout_s: float) -> Callable[[], float]:
    """Return a function that gives the seconds left from now."""
    deadline_s = clock.monotonic_s() + timeout_s
    return lambda: deadline_s - clock.monotonic_s()


def find_packing(
    problem: PackingProblem, bound: float, remaining_s: Callable[[], float]
) -> Packing | None:
    """Return the cheapest packing found, or None. Stops early if it comes close to `bound`."""
    return _Search(problem, remaining_s).run(bound * (1 + GAP)) if remaining_s() > 0 else None


class _Search:
    """`_pool` has every pattern met so far, by type and counts."""

    def __init__(self, problem: PackingProblem, remaining_s: Callable[[], float]) -> None:
        self._problem = problem
        self._remaining_s = remaining_s
        self._work_left = WORK_MAX
        self._sampler = PatternSampler(problem.types)
        self._pool: dict[tuple[int, bytes], Pattern] = {}
        self._duals = np.zeros(len(problem.demand)), np.zeros(len(problem.types))

    def run(self, good_enough: float) -> Packing | None:
        root = self._relax(self._residual([]), [], _ROOT_ROUNDS)
        root_duals = self._duals
        best = self._dive([], root)
        rng = np.random.default_rng(0)
        for _ in range(_DIVES):
            if best is None or best.price <= good_enough or not self._may_go_on():
                break
            # Repack the most wasteful nodes together with a few others.
            self._duals = root_duals
            nodes = self._by_waste(best.nodes)[:-2]
            dropped = set(rng.permutation(len(nodes))[:4].tolist())
            retained = [pattern for index, pattern in enumerate(nodes) if index not in dropped]
            best = _cheaper(self._dive(retained, {}), best)
        if best and (best.price <= good_enough or len(self._problem.demand) > _INTEGER_SHAPES_MAX):
            return best
        self._duals = root_duals
        return _cheaper(best, self._recombine(best.nodes if best else ()))

    def _may_go_on(self, reserve: int = 0) -> bool:
        return self._work_left > reserve and self._remaining_s() > 0

    def _dive(self, nodes: list[Pattern], used: dict[Pattern, float]) -> Packing | None:
        """Complete these nodes to a packing, starting from the fractional solution `used`."""
        while True:
            whole = [
                pattern for pattern, count in used.items() for _ in range(int(count + _TOLERANCE))
            ]
            rounded_up = 1 + len(used) // (8 if self._may_go_on() else 2)
            before = len(nodes)
            nodes += whole
            for pattern in (
                () if whole else sorted(used, key=lambda pattern: -used[pattern])[:rounded_up]
            ):
                if self._packing([*nodes, pattern]):
                    nodes.append(pattern)
            if used and len(nodes) == before:
                return None
            rest = self._residual(nodes)
            if not rest.demand.any():
                return self._packing(nodes)
            used = self._relax(rest, list(used), _DIVE_ROUNDS)
            if not used:
                return None

    def _relax(
        self, problem: PackingProblem, parents: list[Pattern], rounds: int
    ) -> dict[Pattern, float]:
        """Solve the linear program, adding patterns for some rounds. Return those that it uses."""
        program = FleetProgram(problem, is_integer=False)
        penalty = _UNPLACED_COST * max(1.0, *program.costs)
        program.add_columns(program.demand, np.eye(len(problem.demand)), cost=penalty)
        fresh = [
            *parents,
            *self._by_waste(list(self._pool.values()), problem.demand)[:_COLUMNS_MAX],
        ]
        patterns: list[Pattern] = []
        # Half of the work is left to the later steps.
        reserve = max(0, self._work_left // 2)
        while True:
            _add_patterns(program, fresh, problem.demand)
            patterns += fresh
            solution = program.solve(max(_FINISH_S, self._remaining_s()))
            if solution.values is None:
                return {}
            counts = solution.values[len(solution.values) - len(patterns) :]
            used = {patterns[index]: counts[index] for index in np.flatnonzero(counts > _TOLERANCE)}
            self._duals = solution.duals[program.demand], -solution.duals[program.supply]
            if not rounds or (used and not self._may_go_on(reserve)):
                return used
            rounds -= 1
            self._work_left -= int(np.count_nonzero(problem.demand))
            fresh = self._sampler.sample(*self._duals, problem.demand, list(used))
            if not fresh:
                return used
            self._pool |= {(pattern.type, pattern.counts.tobytes()): pattern for pattern in fresh}

    def _recombine(self, start: Sequence[Pattern]) -> Packing | None:
        start_counts = Counter(start)
        promising = self._by_waste(list(self._pool.values()))[:_COLUMNS_MAX]
        patterns = list(dict.fromkeys([*start_counts, *promising]))
        program = FleetProgram(self._problem, is_integer=True)
        program.branch_plainly()
        columns = _add_patterns(program, patterns, self._problem.demand)
        if start:
            program.suggest(columns, [start_counts[pattern] for pattern in patterns])
        values = program.solve(self._remaining_s()).values
        if values is None:
            return None
        counts = zip(patterns, values[columns], strict=True)
        return self._packing([pattern for pattern, count in counts for _ in range(round(count))])

    def _by_waste(
        self, patterns: Sequence[Pattern], demand: Floats | float = np.inf
    ) -> list[Pattern]:
        """Sort by reduced cost under the last duals, lowest first."""
        values, prices = self._duals
        counts = np.reshape([pattern.counts for pattern in patterns], (-1, len(values)))
        waste = prices[[pattern.type for pattern in patterns]] - np.minimum(counts, demand) @ values
        return [patterns[index] for index in np.argsort(waste, kind="stable")]

    def _residual(self, nodes: Sequence[Pattern]) -> PackingProblem:
        """Return the problem that remains once these nodes are used."""
        problem, used = self._problem, Counter(node.type for node in nodes)
        supplies = []
        for index, supply in enumerate(problem.supplies):
            needed = used[index] - supply.prepaid
            min_count = max(supply.min_count, needed, supply.batch if needed > 0 else 0)
            supplies.append(replace(supply, prepaid=-needed, min_count=min_count))
        # Without this, the linear program would use a fraction of a node that a limit has no room for.
        for weights, limit in problem.limits:
            slack = limit - np.dot(weights, [supply.min_count for supply in supplies])
            supplies = [
                replace(
                    supply, max_count=min(supply.max_count, supply.min_count + int(slack // weight))
                )
                if weight
                else supply
                for supply, weight in zip(supplies, weights, strict=True)
            ]
        demand = np.maximum(problem.demand - sum(node.counts for node in nodes), 0)
        return replace(problem, demand=demand, supplies=supplies)

    def _packing(self, nodes: Sequence[Pattern]) -> Packing | None:
        """Return the nodes with their price, or None if they exceed a limit."""
        supplies = self._residual(nodes).supplies
        added = [supply.min_count for supply in supplies]
        if any(supply.min_count > supply.max_count for supply in supplies):
            return None
        return Packing(
            nodes=nodes,
            added=added,
            price=sum(supply.price * supply.min_count for supply in supplies),
        )


def _add_patterns(program: FleetProgram, patterns: Sequence[Pattern], demand: Floats) -> Int32:
    counts = np.reshape([pattern.counts for pattern in patterns], (-1, len(demand)))
    types = np.equal.outer([pattern.type for pattern in patterns], range(len(program.supply)))
    entries = np.hstack((np.minimum(counts, demand), types))
    # The tiny cost keeps nodes that are free of charge from being used needlessly.
    return program.add_columns(np.r_[program.demand, program.supply], entries, cost=_TOLERANCE)


def _cheaper(*packings: Packing | None) -> Packing | None:
    return min(filter(None, packings), key=lambda packing: packing.price, default=None)
