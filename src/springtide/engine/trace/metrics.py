"""Curves over cumulative demand, in percent of GPU capacity, as in the published results."""

from typing import Final

import numpy as np

from springtide.engine.trace.run import TraceRun
from springtide.model.columns import Float64, Int64

ARRIVED_PCT_MAX: Final = 130


def allocation_pct(run: TraceRun, *, last_pct: int = ARRIVED_PCT_MAX) -> Float64:
    """Return allocated GPU capacity in percent, for demand from 0 to `last_pct`.

    The published experiments round each value to two decimals before averaging.
    """
    used_pct = (100 * run.used_milli / run.capacity.gpu_milli).round(2)
    return by_arrival(run, used_pct, last_pct=last_pct)


def frag_pct(run: TraceRun, *, last_pct: int = ARRIVED_PCT_MAX) -> Float64:
    """Return fragmented GPU capacity in percent, by demand."""
    return by_arrival(run, 100 * run.frag_milli / run.capacity.gpu_milli, last_pct=last_pct)


def by_arrival(
    run: TraceRun, values: Int64 | Float64, *, last_pct: int = ARRIVED_PCT_MAX
) -> Float64:
    """Average values per whole percent of demand.

    An empty bucket gets the mean of its two neighbours, or NaN if they are empty too.
    """
    arrived_pct = np.rint(100 * run.arrived_milli / run.capacity.gpu_milli).astype(np.int64)
    size = last_pct + 2
    is_counted = arrived_pct < size
    buckets = arrived_pct[is_counted]
    counts = np.bincount(buckets, minlength=size).astype(np.float64)
    sums = np.bincount(buckets, values[is_counted], minlength=size).astype(np.float64)
    means = _divide(sums, counts)
    missing = counts == 0
    means[missing] = _divide(_neighbour_sums(sums), _neighbour_sums(counts))[missing]
    return means[: last_pct + 1]


def _neighbour_sums(values: Float64) -> Float64:
    """Return the sum of each element's neighbours."""
    padded = np.pad(values, 1)
    return padded[:-2] + padded[2:]


def _divide(sums: Float64, counts: Float64) -> Float64:
    quotients = np.full_like(sums, np.nan)
    return np.divide(sums, counts, out=quotients, where=counts > 0)
