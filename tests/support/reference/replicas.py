"""A naive reference for replica recommendations, by counting instead of dividing."""

from collections.abc import Sequence
from decimal import Decimal
from typing import NamedTuple

INT32_MAX = 2**31 - 1


class Metric(NamedTuple):
    """Scale-up and scale-down totals (None if unknown) and thresholds (zero if unused)."""

    up_total: Decimal | None
    down_total: Decimal | None
    up_per_replica: int
    down_per_replica: int
    is_required: bool


def replicas_for(total: Decimal, per_replica: int) -> int:
    """Return the smallest positive count that covers the total."""
    count = 1
    while count * per_replica < total:
        count += 1
    return count


def recommend(metrics: Sequence[Metric], expect: int) -> int:
    """Return the recommendation before step limits, bounds and stabilization."""
    ups = [
        replicas_for(metric.up_total, metric.up_per_replica)
        for metric in metrics
        if metric.up_per_replica and metric.up_total is not None
    ]
    if ups and max(ups) > expect:
        return max(ups)
    down_metrics = [metric for metric in metrics if metric.down_per_replica]
    known = [metric for metric in down_metrics if metric.down_total is not None]
    if not known or any(
        metric.is_required and metric.down_total is None for metric in down_metrics
    ):
        return expect
    downs = [
        replicas_for(metric.down_total, metric.down_per_replica)
        for metric in known
        if metric.down_total is not None
    ]
    return min(expect, max(ups + downs))


def stabilize(history: Sequence[tuple[int, int]], expect: int, up_ms: int, down_ms: int) -> int:
    """Apply stabilization windows to (time, count) pairs; the last pair is current."""
    now_ms, raw = history[-1]
    in_up = [number for at_ms, number in history if now_ms - at_ms < up_ms] or [raw]
    in_down = [number for at_ms, number in history if now_ms - at_ms < down_ms] or [raw]
    if expect < min(in_up):
        return min(in_up)
    return min(expect, max(in_down))
