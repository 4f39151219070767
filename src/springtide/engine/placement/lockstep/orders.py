"""Draws the orders in which pods and new nodes arrive: first those that tend to fail, then any."""

from enum import IntEnum
from typing import Final

import msgspec
import numpy as np

from springtide.engine.placement.lockstep.problem import Problem
from springtide.model.columns import Int64, Rows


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
_KINDS: Final = 3


class Orders(msgspec.Struct, frozen=True, kw_only=True):
    """`pods` [O, P] is each order's queue, and `turns` [O, new nodes] the join that brings a node.

    A join is due at the queue position in `due` [O, joins + 1], or else when no pod fits. A retry
    in another order still goes by the pods' `ranks` [P], the highest first.
    """

    pods: Rows
    timings: Rows
    turns: Rows
    due: Rows
    ranks: Int64


def draw_orders(
    problem: Problem, numbers: Rows, *, sizes: Rows, ranks: Int64, rng: "np.random.RandomState"
) -> Orders:
    """Return the orders with these numbers. `sizes` and `ranks` sort and prioritize the workloads."""
    of, count, pods = problem.workload_of, len(numbers), len(problem.pods)
    timings = numbers % len(JoinTiming) if problem.new_nodes else np.zeros_like(numbers)
    # Alternate: workloads in any order, pods in any order, one workload after all others.
    shuffled, kinds = rng.rand(count, len(sizes)), numbers[:, None] % _KINDS
    one_last = sizes + len(sizes) * (shuffled == shuffled.max(axis=1, keepdims=True))
    keys = np.where(kinds == 0, shuffled, one_last)[:, of]
    keys = np.where(kinds == 1, rng.rand(count, pods), keys)
    keys[numbers < FIXED_ORDERS] = -sizes[of]
    keys[numbers < len(JoinTiming)] = sizes[of]
    due = np.full((count, problem.joins + 1), pods + 1)
    due[timings == JoinTiming.BEFORE, :-1] = 0
    meanwhile = np.flatnonzero(timings == JoinTiming.MEANWHILE)
    due[meanwhile, :-1] = np.sort(rng.randint(pods, size=(len(meanwhile), problem.joins)), axis=1)
    return Orders(
        pods=np.lexsort((keys, np.broadcast_to(-ranks[of], keys.shape))),
        timings=timings,
        turns=rng.rand(count, problem.new_nodes).argsort(axis=1) // problem.join_size,
        due=due,
        ranks=ranks[of],
    )
