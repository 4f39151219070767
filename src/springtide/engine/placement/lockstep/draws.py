"""Random numbers that are looked up by key, since a generator's depend on what was drawn before."""

from enum import IntEnum, auto
from typing import Final

import numpy as np

from springtide.model.columns import Float64, Rows

_STEP: Final = np.uint64(0x9E3779B97F4A7C15)
_ROUNDS: Final = ((30, np.uint64(0xBF58476D1CE4E5B9)), (27, np.uint64(0x94D049BB133111EB)))
"""The constants of SplitMix64."""


class Draw(IntEnum):
    """What a number is drawn for. The draws for one purpose say nothing about another."""

    WORKLOADS = auto()
    PODS = auto()
    NODES = auto()
    JOINS = auto()
    CYCLES = auto()
    TIES = auto()
    RETRIES = auto()


def uniform(purpose: Draw, rows: Rows, columns: Rows) -> Float64:
    """Return a number in [0, 1) for each pair of a row and a column. Both are keys below 2**32."""
    keys = (rows.astype(np.uint64)[:, None] << 32) + columns.astype(np.uint64)
    bits = (keys * len(Draw) + int(purpose)) * _STEP
    for shift, factor in _ROUNDS:
        bits = (bits ^ (bits >> shift)) * factor
    numbers: Float64 = (bits >> 11).view(np.int64).astype(np.float64) * 2.0**-53
    return numbers
