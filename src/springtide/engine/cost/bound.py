"""A lower bound on the price, from a relaxation that pools the nodes of each type.

Pods must fit the summed resources of those nodes. Where all ways to fill one card (or a node with at
most one) can be listed, they must also fit card by card. Every real packing satisfies both, so HiGHS's
dual bound is valid even if its search is cut short.
"""

from collections.abc import Callable
from typing import Final

import numpy as np

from springtide.engine.cost.patterns import maximal_fillings
from springtide.engine.cost.problem import Floats, NodeType, PackingProblem
from springtide.engine.cost.program import FleetProgram

_ROUNDINGS: Final = 3
_INTEGER_CELLS_MAX: Final = 200
"""Beyond this many pairs of shape and type, rounding to whole nodes hardly raises the bound."""


def lower_bound(problem: PackingProblem, remaining_s: Callable[[], float]) -> float:
    """Return a price that no packing can beat; 0 if there was no time to prove more."""
    is_small = len(problem.demand) * len(problem.types) <= _INTEGER_CELLS_MAX
    program = FleetProgram(problem, is_integer=is_small)
    for index, node_type in enumerate(problem.types):
        if remaining_s() <= 0:
            return 0.0
        _add_pool(program, index, node_type, np.minimum(node_type.pods_max, problem.demand))
    return program.solve(remaining_s()).bound


def _add_pool(program: FleetProgram, index: int, node: NodeType, pods_max: Floats) -> None:
    shapes = np.flatnonzero(pods_max)
    pods_max, sizes, shares = pods_max[shapes], node.sizes[shapes], node.shares[shapes]
    bins = max(1, node.cards)
    widths = node.widths[shapes] if bins > 1 else np.ones(len(shapes))
    # Each column of `loads` sums to at most 1 over the pods of a node.
    loads = np.hstack(
        (
            np.diag(1 / pods_max),
            _loads(sizes, node.capacity),
            _loads(shares, node.card_capacity) * widths[:, None] / bins,
        )
    )
    fillings = maximal_fillings(
        np.hstack((node.capacity, node.card_capacity)),
        np.hstack((sizes, shares)),
        pods_max * (widths > 0),
    )
    load_rows = program.add_rows(loads.shape[1], upper=0)
    bin_row = program.add_rows(1, upper=0)
    share_rows = program.add_rows(len(shapes), upper=np.inf if fillings is None else 0)
    # The columns count used nodes, pods by shape, and bins by filling.
    program.add_columns(
        np.r_[program.supply[index], bin_row, load_rows], [[1, -bins, *[-1] * len(load_rows)]]
    )
    program.add_columns(
        np.r_[program.demand[shapes], load_rows, share_rows],
        np.hstack((np.eye(len(shapes)), loads, np.diag(widths))),
        is_continuous=True,
    )
    if fillings is not None:
        entries = np.hstack((np.ones((len(fillings), 1)), -fillings))
        program.add_columns(np.r_[bin_row, share_rows], entries, is_continuous=True)


def _loads(sizes: Floats, capacity: Floats) -> Floats:
    """Return each size's fraction of the capacity, and roundings of it that also sum to at most 1.

    These are dual feasible functions: at most k pods that each take more than 1/(k+1) fit together.
    """
    fractions = sizes / np.maximum(capacity, 1)
    rounded = (
        np.maximum(np.ceil(fractions * (k + 1) - 1e-9) - 1, 0) / k for k in range(1, _ROUNDINGS + 1)
    )
    return np.hstack((fractions, *rounded))
