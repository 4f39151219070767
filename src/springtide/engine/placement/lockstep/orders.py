"""Draws the orders in which pods and new nodes arrive: first those that tend to fail, then any.

Every random choice is a function of the order's number, and of the pod or the node's name. So an
order goes the same way whatever is replayed beside it, and much the same way on a similar plan.
"""

from enum import IntEnum
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from springtide.engine.placement.lockstep.draws import Draw, uniform
from springtide.engine.placement.lockstep.problem import JOINS_MAX, Problem
from springtide.model.columns import Bool, Int64, Rows


class JoinTiming(IntEnum):
    """When the new nodes join."""

    BEFORE = 0
    AFTER = 1
    """All at once, when no more pods fit the existing nodes."""
    GRADUALLY = 2
    """Each one when no more pods fit."""
    MEANWHILE = 3
    """At random times while the pods arrive."""


FIXED_ORDERS: Final = 2 * len(JoinTiming)
"""The smallest pods first, and the largest first, with each timing."""
LIKELY: Final = JoinTiming.AFTER - len(JoinTiming)
"""The order without chance: workloads in turn, all nodes scored, and the first of tied nodes wins."""
_KINDS: Final = 3
ORDER_KINDS: Final = len(JoinTiming) * _KINDS
"""Orders whose numbers differ by a multiple of this differ only in their draws."""
SAMPLE_ORDERS: Final = 256 * ORDER_KINDS
"""After this many numbers a new sample starts, with the same mix of orders and other draws."""


class Orders(msgspec.Struct, frozen=True, kw_only=True):
    """`pods` [O, P] is each order's queue, and `turns` [O, new nodes] the join that brings a node.

    An order has `joins` of them, and the turn of a node that is not in its plan never comes. A join
    is due at the queue position in `due` [O, joins + 1], or else when no pod fits. A retry in
    another order still goes by the pods' `ranks` [P], the highest first.
    """

    numbers: Rows
    pods: Rows
    timings: Rows
    turns: Rows
    joins: Rows
    due: Rows
    ranks: Int64


def draw_orders(
    problem: Problem, numbers: Rows, planned: Bool, *, sizes: Rows, ranks: Int64
) -> Orders:
    """Return the orders with these numbers, each with its `planned` [O, new nodes] nodes.

    `sizes` and `ranks` sort and prioritize the workloads.
    """
    of, pods, added = problem.workload_of, len(problem.pods), planned.sum(axis=1)
    timings = numbers % len(JoinTiming) * (added > 0)
    # Alternate: workloads in any order, pods in any order, one workload after all others.
    shuffled = uniform(Draw.WORKLOADS, numbers, np.arange(len(sizes)))
    kinds = numbers[:, None] % _KINDS
    one_last = sizes + len(sizes) * (shuffled == shuffled.max(axis=1, keepdims=True))
    keys = np.where(kinds == 0, shuffled, one_last)[:, of]
    keys = np.where(kinds == 1, uniform(Draw.PODS, numbers, np.arange(pods)), keys)
    keys[numbers % SAMPLE_ORDERS < FIXED_ORDERS] = -sizes[of]
    keys[numbers % SAMPLE_ORDERS < len(JoinTiming)] = sizes[of]
    keys[numbers == LIKELY] = of

    is_at_once = timings <= JoinTiming.AFTER
    join_sizes = np.where(is_at_once, added, -(-added // JOINS_MAX)).clip(min=1)
    joins, slots = -(-added // join_sizes), np.arange(JOINS_MAX + 1)
    arrivals = uniform(Draw.NODES, numbers, problem.node_keys[problem.first_new :]) + ~planned
    turns = arrivals.argsort(axis=1).argsort(axis=1) // join_sizes[:, None]
    is_meanwhile = (timings == JoinTiming.MEANWHILE)[:, None]
    due = (uniform(Draw.JOINS, numbers, slots) * pods * is_meanwhile).astype(np.intp)
    is_timed = is_meanwhile | (timings == JoinTiming.BEFORE)[:, None]
    return Orders(
        numbers=numbers,
        pods=np.lexsort((keys, np.broadcast_to(-ranks[of], keys.shape))),
        timings=timings,
        turns=np.where(planned, turns, JOINS_MAX),
        joins=joins,
        due=np.sort(np.where(is_timed & (slots < joins[:, None]), due, pods + 1), axis=1),
        ranks=ranks[of],
    )


def draw_sequences(problem: Problem, numbers: Rows, *, turns: Rows, ranks: Int64) -> Orders:
    """Return orders without new nodes, in which pods come by their `turns` [P], and else at random."""
    of, planned = problem.workload_of, np.zeros((len(numbers), 0), np.bool_)
    orders = draw_orders(problem, numbers, planned, sizes=np.zeros_like(ranks), ranks=ranks)
    keys = turns + uniform(Draw.PODS, numbers, np.arange(len(of)))
    return replace(orders, pods=np.lexsort((keys, np.broadcast_to(-ranks[of], keys.shape))))
