"""The HPA's replica calculation for external metrics.

Values are milli-units and ratios are floats, as upstream, so that boundaries match.
"""

import math
from collections.abc import Sequence
from typing import Final, Literal

import msgspec

MILLI: Final = 1000
INT32_MAX: Final = (1 << 31) - 1
TOLERANCE: Final = 0.1
"""The default tolerance."""

Items = Sequence[int]
"""A metric's items in milli-units; they are summed."""


class Scale(msgspec.Struct, frozen=True, kw_only=True):
    """Desired, current and ready replicas, and the number of HPAs that select the pods."""

    desired: int
    current: int
    ready: int = 0
    autoscalers: int = 1


class Metric(msgspec.Struct, frozen=True, kw_only=True):
    """An external metric and its target."""

    name: str
    kind: Literal["AverageValue", "Value"] = "AverageValue"
    target_milli: int = MILLI


class Tolerance(msgspec.Struct, frozen=True, kw_only=True):
    """The distance of a usage ratio from 1 that causes no scaling."""

    up: float = TOLERANCE
    down: float = TOLERANCE

    def covers(self, ratio: float) -> bool:
        return 1.0 - self.down <= ratio <= 1.0 + self.up


EXACT: Final = Tolerance(up=0.0, down=0.0)


class Proposal(msgspec.Struct, frozen=True, kw_only=True):
    """The combined recommendation, None on failure, and the first error's reason."""

    replicas: int | None
    reason: str = ""


FAILED: Final = "FailedGetExternalMetric"


def proposal(
    metric: Metric, items: Items | None, *, scale: Scale, tolerance: Tolerance
) -> int | None:
    """Return one metric's recommendation, or None if it is missing or empty."""
    if not items:
        return None
    total = sum(items)
    if metric.kind == "Value":
        return _by_value(total / metric.target_milli, scale, tolerance)
    if tolerance.covers(_divide(total, metric.target_milli * scale.current)):
        return scale.current
    return _capped(total / metric.target_milli)


def combine_proposals(proposals: Sequence[int | None], *, current: int) -> Proposal:
    """Return the largest recommendation; a failed metric blocks scale-down."""
    valid = [replicas for replicas in proposals if replicas is not None]
    reason = FAILED if len(valid) < len(proposals) else ""
    best = max(valid, default=None)
    if best is None or (reason and best < current):
        return Proposal(replicas=None, reason=reason)
    return Proposal(replicas=best, reason=reason)


def _by_value(ratio: float, scale: Scale, tolerance: Tolerance) -> int:
    if scale.desired == 0:
        return _capped(ratio)
    return scale.desired if tolerance.covers(ratio) else _capped(ratio * scale.ready)


def _divide(total: int, divisor: int) -> float:
    """Divide with IEEE semantics for a zero divisor."""
    if divisor:
        return total / divisor
    return math.inf if total else math.nan


def _capped(replicas: float) -> int:
    return min(math.ceil(replicas), INT32_MAX)
