"""Runs many orders in lockstep: each step is one scheduling cycle in every order.

An order goes through its queue again and again. It skips the workloads that have no room, or that
found no node and that nothing has unblocked since. It ends when no pod and no join is left to try.
"""

from typing import Final

import msgspec
import numpy as np

from springtide.engine.placement.lockstep.counters import pick, true_cells
from springtide.engine.placement.lockstep.draws import Draw, uniform
from springtide.engine.placement.lockstep.orders import LIKELY, JoinTiming, Orders
from springtide.engine.placement.lockstep.problem import RANDOM_TIES, Problem
from springtide.engine.placement.lockstep.resources import NO_FIT
from springtide.engine.scheduler.scoring.sampling import NODES_MIN
from springtide.model.columns import Bool, Float64, Rows

PENDING: Final = -1
_FEW_SHAPES: Final = 32
_EARLY: Final = (JoinTiming.BEFORE, JoinTiming.MEANWHILE)


class Outcomes(msgspec.Struct, frozen=True, kw_only=True):
    """The node [O, P] of each pod or `PENDING`, and the steps of the placements and the joins."""

    nodes: Rows
    placed_at: Rows
    joined_at: Rows
    steps: int


def replay_orders(problem: Problem, orders: Orders) -> Outcomes:
    return _Lockstep(problem, orders).run()


class _Lockstep:
    def __init__(self, problem: Problem, orders: Orders) -> None:
        self._problem, self._orders = problem, orders
        resources, (count, self._end) = problem.resources, orders.pods.shape
        nodes, self._nobody = len(problem.names), len(resources.shape_of)
        problem.filters.reset(count)
        problem.counters.reset(count)
        start = resources.empty.T.copy()
        start[:, problem.first_new :] = NO_FIT
        self._scores = np.tile(start, (count, 1, 1))
        self._room = np.tile((start != NO_FIT).sum(axis=1, dtype=np.int32), (count, 1))
        self._used = np.tile(resources.used.T, (count, 1))
        by_shape = np.bincount(resources.shape_of[problem.workload_of]).astype(np.int32)
        self._left = np.tile(by_shape, (count, 1)) if len(by_shape) > _FEW_SHAPES else None
        # The queue has the workload of each pod that still waits, and then one that never does.
        self._pods = orders.pods.copy()
        self._queue = np.full((count, self._end + 1), self._nobody)
        self._has_room = np.zeros((count, self._nobody + 1), np.bool_)
        self._update_room(np.arange(count))
        self._is_open = self._has_room.copy()
        self._unblocks = np.pad(problem.filters.unblocks, ((0, 0), (0, 1)))
        self._cursor, self._joins, self._joined, self._passes = np.zeros((4, count), np.intp)
        # A node takes minutes to join, so the pods that already exist are tried first.
        self._is_early = np.isin(orders.timings, _EARLY) & (orders.joins > 0)
        self._is_done = np.zeros(count, np.bool_)
        self._stops = np.full(count, self._end)
        """The queue position at which each order has something to do other than a cycle."""
        self._draws = uniform(Draw.CYCLES, orders.numbers, np.arange(self._end)) * RANDOM_TIES
        self._draws[orders.numbers == LIKELY] = RANDOM_TIES
        self._nodes = np.full((count, self._end), PENDING)
        self._placed_at = np.zeros((count, self._end), np.intp)
        self._joined_at = np.full((count, problem.new_nodes), np.iinfo(np.intp).max)
        self._is_sampled = nodes > max(problem.samples.min(), NODES_MIN)
        self._step = 0

    def run(self) -> Outcomes:
        active = np.arange(len(self._pods))
        self._fill_queues(active)
        while len(active):
            active = self._advance(active)
        return Outcomes(
            nodes=self._nodes,
            placed_at=self._placed_at,
            joined_at=self._joined_at,
            steps=self._step,
        )

    def _fill_queues(self, orders: Rows) -> None:
        problem, pods = self._problem, self._pods[orders]
        waits = self._nodes[orders[:, None], pods] == PENDING
        waits &= problem.is_created[pods] | ~self._is_early[orders, None]
        self._queue[orders, :-1] = np.where(waits, problem.workload_of[pods], self._nobody)
        self._cursor[orders] = 0

    def _advance(self, orders: Rows) -> Rows:
        """Take one step, and return the orders that go on."""
        positions = self._next_positions(orders)
        stopped = (positions >= self._stops[orders]).nonzero()[0]
        if not len(stopped):
            self._schedule(orders, positions)
            return orders
        self._resume(orders[stopped], positions[stopped])
        positions[stopped] = self._next_positions(orders[stopped])
        is_ready = positions < self._stops[orders]
        self._schedule(orders[is_ready], positions[is_ready])
        going_on: Rows = orders[~self._is_done[orders]]
        return going_on

    def _resume(self, orders: Rows, positions: Rows) -> None:
        """Let the nodes join that are due. At the end of a queue, retry its pods, or else add nodes."""
        if (is_early := self._is_early[orders]).any():
            self._is_early[orders] = False
            self._fill_queues(orders[is_early])
            positions = np.where(is_early, 0, positions)
        joins = self._joins[orders]
        due = self._orders.due[orders, joins]
        is_joining = due <= positions
        self._cursor[orders] = np.maximum(self._cursor[orders], due) * is_joining
        if len(through := (~(is_joining | is_early)).nonzero()[0]):
            some = orders[through]
            is_waiting = self._open_positions(some).any(axis=1)
            has_join = joins[through] < self._orders.joins[some]
            is_joining[through] = has_join & ~is_waiting
            self._is_done[some] = ~(has_join | is_waiting)
            self._reorder(some[is_waiting & (self._orders.timings[some] == JoinTiming.MEANWHILE)])
        self._join(orders[is_joining])
        self._stops[orders] = np.minimum(self._orders.due[orders, joins + is_joining], self._end)

    def _open_positions(self, orders: Rows) -> Bool:
        cells = self._queue.take(orders, axis=0)
        cells += (orders * (self._nobody + 1))[:, None]
        is_open: Bool = self._is_open.take(cells)
        return is_open

    def _next_positions(self, orders: Rows) -> Rows:
        """Return the position of each order's next pod to try, or the end of the queue."""
        positions: Rows = self._cursor[orders]
        skipping = (~self._is_open[orders, self._queue[orders, positions]]).nonzero()[0]
        if len(skipping):
            is_open = self._open_positions(orders[skipping])
            is_open &= np.arange(self._end + 1) >= positions[skipping, None]
            is_open[:, -1] = True
            positions[skipping] = is_open.argmax(axis=1)
        return positions

    def _reorder(self, orders: Rows) -> None:
        """Backoff changes the order of the retries."""
        if len(orders):
            self._passes[orders] += 1
            passes = self._orders.numbers[orders] + (self._passes[orders] << 20)
            keys = uniform(Draw.RETRIES, passes, np.arange(self._end)) - self._orders.ranks
            self._pods[orders] = keys.argsort(axis=1)
            self._fill_queues(orders)

    def _join(self, orders: Rows) -> None:
        if not len(orders):
            return
        problem = self._problem
        is_joining = self._orders.turns.take(orders, axis=0) == self._joins[orders][:, None]
        at, new = true_cells(is_joining)
        joining, nodes = orders[at], problem.first_new + new
        self._joins[orders] += 1
        self._joined[orders] += np.bincount(at)
        self._joined_at[joining, new] = self._step
        self._scores[joining, :, nodes] = scores = problem.resources.empty.take(nodes, axis=0)
        firsts = at.searchsorted(np.arange(len(orders)))
        self._room[orders] += np.add.reduceat(scores != NO_FIT, firsts, dtype=np.int32)
        self._is_open[orders] = self._update_room(orders)
        problem.filters.join(joining, nodes)

    def _update_room(self, orders: Rows) -> Bool:
        """Return for which workloads some node has the resources in each order."""
        has_room = self._room.take(orders, axis=0) > 0
        self._has_room[orders, :-1] = has_room.take(self._problem.resources.shape_of, axis=1)
        return self._has_room.take(orders, axis=0)

    def _schedule(self, orders: Rows, positions: Rows) -> None:
        """Run one scheduling cycle in each order, for the pod at its position."""
        problem, self._step = self._problem, self._step + 1
        if not len(orders):
            return
        workloads, pods = self._queue[orders, positions], self._pods[orders, positions]
        self._cursor[orders] = positions + 1
        scores = pick(self._scores, orders, problem.resources.shape_of[workloads])
        feasible, draws = scores != NO_FIT, self._draws[orders, pods]
        problem.filters.apply(orders, workloads, feasible)
        if self._is_sampled:
            self._sample(orders, feasible, draws % 1)
        totals = problem.ties.take(draws.astype(np.intp), axis=0)
        totals += scores
        problem.scores.add(totals, orders, workloads, self._joined[orders], feasible)
        nodes = totals.argmax(axis=1)
        if not (fits := feasible[np.arange(len(nodes)), nodes]).all():
            kinds = problem.kind_of[workloads[~fits]]
            self._is_open[orders[~fits], :-1] &= kinds[:, None] != problem.kind_of
            orders, positions, pods = orders[fits], positions[fits], pods[fits]
            workloads, nodes = workloads[fits], nodes[fits]
        self._nodes[orders, pods], self._placed_at[orders, pods] = nodes, self._step
        self._queue[orders, positions] = self._nobody
        self._place(orders, workloads, nodes)

    def _sample(self, orders: Rows, feasible: Bool, starts: Float64) -> None:
        """In a large cluster, keep only the nodes that one search finds from a start in [0, 1)."""
        samples = self._problem.samples[self._joined[orders]]
        counts = feasible.sum(axis=1, dtype=np.int32)
        is_sampled = (counts > samples) & (self._orders.numbers[orders] != LIKELY)
        if not len(some := is_sampled.nonzero()[0]):
            return
        skipped = (starts * counts).astype(np.int32)[some, None]
        found = feasible[some].cumsum(axis=1, dtype=np.int32) - skipped - 1
        wrapped = (samples - counts)[some, None]
        feasible[some] &= (found < wrapped) | ((found >= 0) & (found < samples[some, None]))

    def _place(self, orders: Rows, workloads: Rows, nodes: Rows) -> None:
        resources = self._problem.resources
        self._problem.counters.add(orders, workloads, nodes)
        cells = orders * len(self._problem.names) + nodes
        used = resources.with_pods(self._used.take(cells, axis=0), workloads, nodes)
        self._used[cells] = used
        shapes_left = None
        if self._left is not None:
            self._left[orders, resources.shape_of[workloads]] -= 1
            shapes_left = self._left.take(orders, axis=0) > 0
        scores = resources.evaluate(nodes, used.T.copy(), shapes_left)
        is_filled = (self._scores[orders, :, nodes] != NO_FIT) & (scores == NO_FIT)
        self._scores[orders, :, nodes] = scores
        self._room[orders] = room = self._room.take(orders, axis=0) - is_filled
        if len(full := orders[(is_filled & (room == 0)).any(axis=1)]):
            self._update_room(full)
        is_open = self._is_open.take(orders, axis=0) | self._unblocks.take(workloads, axis=0)
        self._is_open[orders] = is_open & self._has_room.take(orders, axis=0)
