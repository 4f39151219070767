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
from springtide.engine.placement.lockstep.usage import Usage
from springtide.engine.scheduler.scoring.sampling import NODES_MIN
from springtide.model.columns import Bool, Float64, Rows

PENDING: Final = -1
_LOOK_AHEAD: Final = np.arange(1, 25)
"""An order that skips pods usually finds its next one within these steps."""
_FEW_CELLS: Final = 10_000
"""So many queue positions are searched sooner than a look ahead would be over."""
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
        self._shape_offsets = np.arange(len(start)) * nodes
        by_shape = np.bincount(resources.shape_of[problem.workload_of])
        self._usage = Usage(resources, problem.node_states, by_shape, count)
        # The queue has the workload of each pod that still waits, and then one that never does.
        self._pods = orders.pods.copy()
        self._queue = np.full((count, self._end + 1), self._nobody)
        self._has_room = np.zeros((count, self._nobody + 1), np.bool_)
        self._update_room(np.arange(count))
        self._is_open = self._has_room.copy()
        self._unblocks = np.pad(problem.filters.unblocks, ((0, 0), (0, 1)))
        self._may_unblock = self._unblocks.any()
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
        self._is_sampled = nodes > max(int(problem.samples.min()), NODES_MIN)
        self._is_random = orders.numbers != LIKELY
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
        if len(skipping) * self._end > _FEW_CELLS:
            some = orders[skipping, None]
            ahead = np.minimum(positions[skipping, None] + _LOOK_AHEAD, self._end)
            workloads = self._queue.take(some * (self._end + 1) + ahead)
            is_open = self._is_open.take(some * (self._nobody + 1) + workloads)
            first, is_found = is_open.argmax(axis=1), is_open.any(axis=1)
            positions[skipping] += (first + 1) * is_found
            skipping = skipping[~is_found]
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
        ties, joined = draws.astype(np.intp), self._joined[orders]
        if self._is_sampled:
            samples = problem.samples[problem.config_of[workloads], joined]
            keep_sample(feasible, samples, draws - ties, self._is_random[orders])
        # A tie is worth less than any score, so a node that is not feasible never wins.
        totals = problem.ties.take(ties, axis=0)
        totals += scores * feasible
        problem.scores.add(totals, orders, workloads, joined, feasible)
        nodes = totals.argmax(axis=1)
        if not (fits := feasible[np.arange(len(nodes)), nodes]).all():
            kinds = problem.kind_of[workloads[~fits]]
            self._is_open[orders[~fits], :-1] &= kinds[:, None] != problem.kind_of
            orders, positions, pods = orders[fits], positions[fits], pods[fits]
            workloads, nodes = workloads[fits], nodes[fits]
        self._nodes[orders, pods], self._placed_at[orders, pods] = nodes, self._step
        self._queue[orders, positions] = self._nobody
        self._place(orders, workloads, nodes)

    def _place(self, orders: Rows, workloads: Rows, nodes: Rows) -> None:
        self._problem.counters.add(orders, workloads, nodes)
        scores = self._usage.place(orders, self._problem.resources.shape_of[workloads], nodes)
        cells = (orders * self._scores[0].size + nodes)[:, None] + self._shape_offsets
        is_filled = (self._scores.take(cells) != NO_FIT) & (scores == NO_FIT)
        self._scores.put(cells, scores)
        self._room[orders] = room = self._room.take(orders, axis=0) - is_filled
        if len(full := orders[true_cells(is_filled & (room == 0))[0]]):
            self._is_open[full] &= self._update_room(full)
        if self._may_unblock:
            unblocked = self._unblocks.take(workloads, axis=0) & self._has_room.take(orders, axis=0)
            self._is_open[orders] |= unblocked


def keep_sample(feasible: Bool, samples: Rows, starts: Float64, is_random: Bool) -> None:
    """In a large cluster, keep only the nodes [O, N] that each search finds from its start in [0, 1)."""
    cells = feasible.ravel().nonzero()[0]
    bounds = cells.searchsorted(np.arange(0, feasible.size + 1, feasible.shape[1]))
    counts = bounds[1:] - bounds[:-1]
    if not len(some := ((counts > samples) & is_random).nonzero()[0]):
        return
    counts, bounds = counts[some], bounds[some]
    skipped = (starts[some] * counts).astype(np.intp)
    first = cells[bounds + skipped]
    last = cells[bounds + (skipped + samples[some] - 1) % counts]
    # Unsigned numbers wrap around, as the search does after the last node.
    width = feasible.shape[1]
    unsigned = np.min_scalar_type(width)
    distances = np.arange(width, dtype=unsigned) - (first % width).astype(unsigned)[:, None]
    feasible[some] &= distances <= (last - first).astype(unsigned)[:, None]
