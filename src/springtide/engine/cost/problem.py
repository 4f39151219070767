"""The packing problem in numbers: C pod shapes, R node resources and up to D cards per node."""

from collections.abc import Sequence

import msgspec
import numpy as np
import numpy.typing as npt

Floats = npt.NDArray[np.float64]
"""Amounts and counts, all of which double precision holds exactly."""


class NodeSupply(msgspec.Struct, frozen=True, kw_only=True):
    """How many nodes of a type may be added: either none, or `batch` or more.

    `prepaid` nodes are available in addition, at no cost.
    """

    price: float
    max_count: int
    min_count: int = 0
    batch: int = 0
    prepaid: int = 0


class NodeType(msgspec.Struct, frozen=True, kw_only=True, eq=False):
    """A kind of node with identical cards, and what each shape takes from it.

    A pod takes `sizes` [C, R] of `capacity` [R]. On `widths` [C] distinct cards it takes `shares`
    [C, 3] of `card_capacity` [3]: memory, cores and slots. At most `pods_max` [C] fit one node.
    """

    capacity: Floats
    sizes: Floats
    pods_max: Floats
    cards: int
    card_capacity: Floats
    shares: Floats
    widths: Floats


class PackingProblem(msgspec.Struct, frozen=True, kw_only=True, eq=False):
    """`demand` [C] pods to place. Each limit caps a weighted sum of the added nodes by type."""

    demand: Floats
    types: Sequence[NodeType]
    supplies: Sequence[NodeSupply]
    limits: Sequence[tuple[Sequence[float], float]] = ()


class Pattern(msgspec.Struct, frozen=True, eq=False):
    """A way to fill one node of a type: pod `counts` [C], and their shares on the `cards` [D, C]."""

    type: int
    counts: Floats
    cards: npt.NDArray[np.int16]


class Packing(msgspec.Struct, frozen=True, kw_only=True, eq=False):
    """A pattern for each used node, which together cover the demand, and the added nodes by type."""

    nodes: Sequence[Pattern]
    added: Sequence[int]
    price: float


def fit_count(free: Floats, size: Floats, axis: int = -1) -> Floats:
    """Return how often `size` fits into `free` in every dimension; infinite if it is all zero."""
    with np.errstate(divide="ignore", invalid="ignore"):
        counts: Floats = np.floor(np.fmin.reduce(free / size, axis=axis, initial=np.inf))
    return counts
