"""Numbers the states of nodes' DRA devices, so that claims are evaluated on arrays of nodes.

A state is a node's devices together with their use. Most nodes are in one of a few states, and the
search is deterministic. So it runs once for each state and each set of claims.
"""

from collections.abc import Hashable, Iterable
from typing import Final, TypeAlias

import numpy as np

from springtide.engine.scheduler.dra.evaluator import ClaimsEvaluator, ClaimsResult, DeviceSupply
from springtide.engine.scheduler.dra.pool_index import NodePools, PoolIndex
from springtide.engine.scheduler.dra.results import claim_allocations
from springtide.model.claim_usage import ClaimUsage, DevicePoolUsage, merge_pool_usage
from springtide.model.columns import Int64, Interner, Rows
from springtide.model.ledger import Ledger
from springtide.model.resource_slices import PoolName

STATES_MAX: Final = 1 << 15
NO_ROOM: Final = -1
"""Stands for the next state if the claims cannot be allocated."""
_UNKNOWN: Final = -2
_NO_COUNTS: Final[Int64] = np.zeros((2, 0), np.int64)

AttributeNames: TypeAlias = frozenset[str] | None
"""The attributes that claims read; None means all."""


class DeviceStates:
    """The states of a ledger's rows. Devices are equal if they agree in the attributes `names`."""

    def __init__(self, ledger: Ledger, pool_index: PoolIndex, names: AttributeNames) -> None:
        self.ledger = ledger
        self.names = names
        self._pool_index = pool_index
        self._numbers: dict[Hashable, int] = {}
        # For each state, the pools of the first node that was in it, and their use.
        self._examples: list[tuple[NodePools, dict[PoolName, DevicePoolUsage]]] = []
        self._by_row: Rows = np.zeros(0, np.intp)
        self._position = ledger.changes.position
        self._shared_usage: list[DevicePoolUsage] = []
        self._evaluators: Interner[ClaimsEvaluator | None] = Interner((None,))
        self._next: Rows = np.zeros((0, 0), np.intp)
        self._supplies: dict[tuple[ClaimsEvaluator, int], DeviceSupply] = {}
        self._counts: dict[ClaimsEvaluator, Int64] = {}
        self.searches = 0
        """How often the next state was not known."""

    @property
    def is_full(self) -> bool:
        return max(len(self._examples), len(self._supplies), self.searches) >= STATES_MAX

    def distinguishes(self, names: AttributeNames) -> bool:
        """Return whether claims that read these attributes get one result in each state."""
        return self.names is None or (names is not None and names <= self.names)

    def of(self, rows: Rows) -> Rows:
        """Return the current state of each row."""
        ledger = self.ledger
        if self._position != ledger.changes.position or len(self._by_row) < ledger.count:
            self._forget_changed_rows()
        states: Rows = self._by_row.take(rows)
        if states.min(initial=0) == _UNKNOWN:
            usage = ledger.held_claims.usage.for_pool
            for row in rows[states == _UNKNOWN].tolist():
                pools = self._pool_index.for_node(ledger.nodes[row], ledger.names[row])
                self._by_row[row] = self._number(pools, [usage(v.pool.name) for v in pools.views])
            states = self._by_row.take(rows)
        return states

    def result(self, evaluator: ClaimsEvaluator, state: int) -> ClaimsResult:
        pools, usage = self._examples[state]
        return evaluator.evaluate(pools, usage.__getitem__)

    def supply(self, evaluator: ClaimsEvaluator, state: int) -> DeviceSupply:
        if (evaluator, state) not in self._supplies:
            pools, usage = self._examples[state]
            self._supplies[evaluator, state] = evaluator.supply(pools, usage.__getitem__)
        return self._supplies[evaluator, state]

    def counts(self, evaluator: ClaimsEvaluator, states: Rows) -> Int64:
        """Return two rows with the evaluator's `count` in each state: allocatable, and free."""
        counts = self._counts.get(evaluator, _NO_COUNTS)
        if counts.shape[1] < len(self._examples):
            counts = self._counts[evaluator] = _grown(counts, (2, 2 * len(self._examples)))
        for state in set(states[counts[0].take(states) == _UNKNOWN].tolist()):
            pools, usage = self._examples[state]
            counts[:, state] = evaluator.count(pools, usage.__getitem__)
        return counts.take(states, axis=1)

    def demand(self, evaluator: ClaimsEvaluator) -> int:
        """Return the number by which `after` knows an evaluator's claims. No claims have 0."""
        return self._evaluators.code(evaluator)

    def after(self, demands: Rows | int, states: Rows) -> Rows:
        """Return the state that follows from allocating each demand in its state, or `NO_ROOM`."""
        counts = len(self._evaluators.values), len(self._examples)
        if counts[0] > self._next.shape[0] or counts[1] > self._next.shape[1]:
            self._next = _grown(self._next, (counts[0], 2 * counts[1]))
        following: Rows = self._next[demands, states]
        if following.min(initial=0) == _UNKNOWN:
            cells = (demands * self._next.shape[1] + states)[following == _UNKNOWN]
            for cell in set(cells.tolist()):
                demand, state = divmod(cell, self._next.shape[1])
                self._next[demand, state] = self._allocate(self._evaluators.values[demand], state)
            following = self._next[demands, states]
        return following

    def _allocate(self, evaluator: ClaimsEvaluator | None, state: int) -> int:
        if evaluator is None:
            return state
        self.searches += 1
        pools, usage = self._examples[state]
        solution = evaluator.allocate(pools, usage.__getitem__)
        if solution is None:
            return NO_ROOM
        added = ClaimUsage(claim_allocations(solution, node="")).for_pool
        return self._number(pools, [merge_pool_usage(usage[pool], added(pool)) for pool in usage])

    def _number(self, pools: NodePools, usage: list[DevicePoolUsage]) -> int:
        key = pools.content_code(self.names), *usage
        number = self._numbers.setdefault(key, len(self._examples))
        if number == len(self._examples):
            names = (view.pool.name for view in pools.views)
            self._examples.append((pools, dict(zip(names, usage, strict=True))))
        return number

    def _forget_changed_rows(self) -> None:
        ledger, changes = self.ledger, self.ledger.changes
        if len(self._by_row) < len(ledger.added_at):
            self._by_row = _grown(self._by_row, (len(ledger.added_at),))
        usage = ledger.held_claims.usage.for_pool
        shared_usage = [usage(pool.name) for pool in self._pool_index.shared]
        if self._position < changes.start or shared_usage != self._shared_usage:
            self._by_row[:] = _UNKNOWN
        else:
            self._by_row[changes.since(self._position)] = _UNKNOWN
        self._position, self._shared_usage = changes.position, shared_usage


def union_of_names(parts: Iterable[AttributeNames]) -> AttributeNames:
    union: frozenset[str] = frozenset()
    for names in parts:
        if names is None:
            return None
        union |= names
    return union


def _grown(numbers: Rows, shape: tuple[int, ...]) -> Rows:
    padding = [(0, max(0, new - old)) for new, old in zip(shape, numbers.shape, strict=True)]
    return np.pad(numbers, padding, constant_values=_UNKNOWN)
