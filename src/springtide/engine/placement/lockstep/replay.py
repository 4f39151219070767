"""Runs many orders in lockstep: each step is one scheduling cycle or one join in every order.

An order goes through its queue again and again. It skips the workloads that have no room, or that
found no node and that nothing has unblocked since. It ends when no pod and no join is left to try.
"""

from typing import Final

import msgspec
import numpy as np

from springtide.engine.placement.lockstep.orders import JoinTiming, Orders
from springtide.engine.placement.lockstep.problem import Problem
from springtide.engine.placement.lockstep.resources import NO_FIT
from springtide.engine.scheduler.scoring.sampling import NODES_MIN
from springtide.model.columns import Bool, Rows

PENDING: Final = -1
_TIE_SHIFTS: Final = 128
"""Each step breaks its ties with another window of one random table."""
_EARLY: Final = (JoinTiming.BEFORE, JoinTiming.MEANWHILE)


class Outcomes(msgspec.Struct, frozen=True, kw_only=True):
    """The node [O, P] of each pod or `PENDING`, and the steps of the placements and the joins."""

    nodes: Rows
    placed_at: Rows
    joined_at: Rows
    steps: int


def replay_orders(problem: Problem, orders: Orders, rng: "np.random.RandomState") -> Outcomes:
    return _Lockstep(problem, orders, rng).run()


class _Lockstep:
    def __init__(self, problem: Problem, orders: Orders, rng: "np.random.RandomState") -> None:
        self._problem, self._orders, self._rng = problem, orders, rng
        resources, (count, self._end) = problem.resources, orders.pods.shape
        nodes, self._nobody = len(problem.names), len(resources.shape_of)
        self._first_new = nodes - problem.new_nodes
        problem.filters.reset(count)
        problem.counters.reset(count)
        self._empty = resources.evaluate(np.arange(nodes), resources.used, shapes_left=True)
        start = self._empty.T.copy()
        start[:, self._first_new :] = NO_FIT
        self._scores = np.tile(start, (count, 1, 1))
        self._room = np.tile((start != NO_FIT).sum(axis=1), (count, 1))
        self._used = np.tile(resources.used.T, (count, 1, 1))
        self._left = np.tile(np.bincount(resources.shape_of[problem.workload_of]), (count, 1))
        # The queue has the workload of each pod that still waits, and then one that never does.
        self._pods = orders.pods.copy()
        self._queue = np.full((count, self._end + 1), self._nobody)
        self._is_open = np.zeros((count, self._nobody + 1), np.bool_)
        self._is_open[:, :-1] = self._room[:, resources.shape_of] > 0
        self._cursor = np.zeros(count, np.intp)
        self._joins = np.zeros(count, np.intp)
        self._ties = (rng.rand(count + _TIE_SHIFTS, nodes + _TIE_SHIFTS) / 2).astype(np.float32)
        self._nodes = np.full((count, self._end), PENDING)
        self._placed_at = np.zeros((count, self._end), np.intp)
        self._joined_at = np.full((count, problem.new_nodes), np.iinfo(np.intp).max)
        self._is_sampled = nodes > max(problem.samples.min(), NODES_MIN)
        self._step = 0

    def run(self) -> Outcomes:
        problem = self._problem
        # 1. A node takes minutes to join, so the pods that already exist are tried first.
        is_created = np.array([bool(pod.created) for pod in problem.pods])
        if problem.new_nodes and is_created.any():
            active = np.flatnonzero(np.isin(self._orders.timings, _EARLY))
            self._fill_queues(active, is_created)
            while len(active):
                positions = self._next_positions(active)
                active, positions = active[positions < self._end], positions[positions < self._end]
                self._schedule(active, positions)
        # 2. All pods are tried, and tried again, while the nodes join.
        active = np.arange(len(self._pods))
        self._fill_queues(active, np.ones_like(is_created))
        while len(active):
            active = self._advance(active)
        return Outcomes(
            nodes=self._nodes,
            placed_at=self._placed_at,
            joined_at=self._joined_at,
            steps=self._step,
        )

    def _fill_queues(self, orders: Rows, is_included: Bool) -> None:
        pods = self._pods[orders]
        waits = is_included[pods] & (self._nodes[orders[:, None], pods] == PENDING)
        self._queue[orders, :-1] = np.where(waits, self._problem.workload_of[pods], self._nobody)
        self._cursor[orders] = 0

    def _advance(self, orders: Rows) -> Rows:
        """Take one step, and return the orders that go on."""
        positions = self._next_positions(orders)
        due = self._orders.due[orders, self._joins[orders]]
        is_due, is_through = due <= positions, positions == self._end
        if not (is_special := is_due | is_through).any():
            self._schedule(orders, positions)
            return orders
        is_idle = is_through & ~is_due & ~self._is_waiting(orders, is_through)
        has_join = self._joins[orders] < self._problem.joins
        self._cursor[orders[is_due]] = np.maximum(self._cursor[orders[is_due]], due[is_due])
        self._start_over(orders[is_through & ~is_due])
        self._join(orders[is_due | (is_idle & has_join)])
        self._schedule(orders[~is_special], positions[~is_special])
        going_on: Rows = orders[~is_idle | has_join]
        return going_on

    def _is_waiting(self, orders: Rows, among: Bool) -> Bool:
        """Return which of some orders have a pod to try, anywhere in their queue."""
        is_waiting = np.zeros_like(among)
        is_waiting[among] = self._open_positions(orders[among]).any(axis=1)
        return is_waiting

    def _open_positions(self, orders: Rows) -> Bool:
        cells = self._queue[orders] + (orders * (self._nobody + 1))[:, None]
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

    def _start_over(self, orders: Rows) -> None:
        self._cursor[orders] = 0
        # Backoff changes the order of the retries.
        if len(some := orders[self._orders.timings[orders] == JoinTiming.MEANWHILE]):
            keys = self._rng.rand(len(some), self._end) - self._orders.ranks
            self._pods[some] = keys.argsort(axis=1)
            self._fill_queues(some, np.ones(self._end, np.bool_))

    def _join(self, orders: Rows) -> None:
        if not len(orders):
            return
        problem, before = self._problem, self._joins[orders]
        is_at_once = self._orders.timings[orders] <= JoinTiming.AFTER
        self._joins[orders] = after = np.where(is_at_once, problem.joins, before + 1)
        turns = self._orders.turns[orders]
        at, new = ((turns >= before[:, None]) & (turns < after[:, None])).nonzero()
        joining, nodes = orders[at], self._first_new + new
        self._joined_at[joining, new] = self._step
        self._scores[joining, :, nodes] = self._empty[nodes]
        new_room = (self._empty[nodes] != NO_FIT).astype(np.int64)
        self._room[orders] += np.add.reduceat(new_room, np.searchsorted(at, np.arange(len(orders))))
        self._is_open[orders, :-1] = self._room[orders][:, problem.resources.shape_of] > 0
        problem.filters.join(joining, nodes)

    def _schedule(self, orders: Rows, positions: Rows) -> None:
        """Run one scheduling cycle in each order, for the pod at its position."""
        problem, self._step = self._problem, self._step + 1
        if not len(orders):
            return
        workloads = self._queue[orders, positions]
        self._cursor[orders] = positions + 1
        scores = self._scores[orders, problem.resources.shape_of[workloads]]
        feasible = scores != NO_FIT
        problem.filters.apply(orders, workloads, feasible)
        if not (fits := feasible.any(axis=1)).all():
            self._is_open[orders[~fits], workloads[~fits]] = False
            orders, positions, workloads = orders[fits], positions[fits], workloads[fits]
            scores, feasible = scores[fits], feasible[fits]
        if self._is_sampled:
            self._sample(orders, feasible)
        down, right = self._rng.randint(_TIE_SHIFTS, size=2)
        totals = scores + self._ties[down : down + len(orders), right : right + scores.shape[1]]
        problem.scores.add(totals, orders, workloads, self._joins[orders], feasible)
        self._place(orders, positions, workloads, totals.argmax(axis=1))

    def _sample(self, orders: Rows, feasible: Bool) -> None:
        """In a large cluster, keep only the nodes that one search finds from a random start."""
        samples = self._problem.samples[self._joins[orders]]
        counts = feasible.sum(axis=1)
        some = (counts > samples).nonzero()[0]
        starts = (self._rng.rand(len(some)) * counts[some]).astype(np.int32)[:, None]
        found = feasible[some].cumsum(axis=1, dtype=np.int32) - starts - 1
        wrapped = (samples - counts)[some, None]
        feasible[some] &= (found < wrapped) | ((found >= 0) & (found < samples[some, None]))

    def _place(self, orders: Rows, positions: Rows, workloads: Rows, nodes: Rows) -> None:
        resources, pods = self._problem.resources, self._pods[orders, positions]
        self._nodes[orders, pods], self._placed_at[orders, pods] = nodes, self._step
        self._queue[orders, positions] = self._nobody
        self._problem.counters.add(orders, workloads, nodes)
        shapes = resources.shape_of[workloads]
        self._left[orders, shapes] -= 1
        used = self._used[orders, nodes] + resources.added.T[shapes]
        self._used[orders, nodes] = used
        scores = resources.evaluate(nodes, used.T.copy(), shapes_left=self._left[orders] > 0)
        is_filled = (self._scores[orders, :, nodes] != NO_FIT) & (scores == NO_FIT)
        room = self._room[orders] - is_filled
        self._scores[orders, :, nodes], self._room[orders] = scores, room
        is_open = self._is_open[orders, :-1] | self._problem.filters.unblocks[workloads]
        self._is_open[orders, :-1] = is_open & (room > 0)[:, resources.shape_of]
