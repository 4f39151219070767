"""Mean and standard deviation of the arrival curves across arrival orders."""

from collections.abc import Sequence

import msgspec
import numpy as np

from springtide.apps.bench.jobs import BenchJobResult
from springtide.model.columns import Float64, Int64


class Band(msgspec.Struct, frozen=True, kw_only=True):
    """Values at 0, 1, 2, ... % arrival. `mean` is NaN without samples; `sd` is 0 with one."""

    mean: Float64
    sd: Float64


class PolicyBands(msgspec.Struct, frozen=True, kw_only=True):
    """The bands of one policy on one trace, in % of GPU capacity."""

    trace: str
    policy: str
    alloc_pct: Band
    frag_pct: Band


def bands(results: Sequence[BenchJobResult]) -> tuple[PolicyBands, ...]:
    """Return the bands of every trace and policy, in the order of the runs."""
    grouped: dict[tuple[str, str], list[BenchJobResult]] = {}
    for result in results:
        grouped.setdefault((result.report.trace, result.report.policy), []).append(result)
    return tuple(
        PolicyBands(
            trace=trace,
            policy=policy,
            alloc_pct=band([result.curve.alloc_pct for result in runs]),
            frag_pct=band([result.curve.frag_pct for result in runs]),
        )
        for (trace, policy), runs in grouped.items()
    )


def band(curves: Sequence[Float64]) -> Band:
    """Aggregate the curves, ignoring missing values."""
    rows = np.full((len(curves), max(map(len, curves))), np.nan)
    for row, curve in zip(rows, curves, strict=True):
        row[: len(curve)] = curve
    counts = np.isfinite(rows).sum(axis=0)
    mean = _divide(np.nansum(rows, axis=0), counts)
    squares = np.nansum((rows - mean) ** 2, axis=0)
    return Band(mean=mean, sd=np.sqrt(_divide(squares, counts - 1, otherwise=0.0)))


def _divide(sums: Float64, counts: Int64, *, otherwise: float = np.nan) -> Float64:
    quotients = np.full(len(sums), otherwise)
    np.divide(sums, counts, out=quotients, where=counts > 0)
    return quotients
