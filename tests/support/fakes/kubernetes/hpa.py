"""A pure model of the autoscaling/v2 HPA controller for external metrics.

Used in virtual time. End-to-end tests compare it with the real controller.
"""

from collections.abc import Sequence
from typing import Final

import msgspec

from tests.support.fakes.kubernetes.hpa_behavior import (
    DOWN_WINDOW_S,
    Behavior,
    Bounds,
    HpaHistory,
    LimitedReplicas,
    apply_default_limits,
    apply_policies,
    highest_recommendation,
    record_recommendation,
    record_scale_event,
    stabilize,
)
from tests.support.fakes.kubernetes.hpa_calculator import (
    Items,
    Metric,
    Scale,
    Tolerance,
    combine_proposals,
    proposal,
)

VALID: Final = "ValidMetricFound"
AMBIGUOUS: Final = "AmbiguousSelector"
DISABLED: Final = "ScalingDisabled"


class Autoscaler(msgspec.Struct, frozen=True, kw_only=True):
    """An HPA spec, plus the controller's default tolerance and stabilization window."""

    metrics: tuple[Metric, ...]
    bounds: Bounds
    behavior: Behavior | None = None
    tolerance: Tolerance = Tolerance()
    down_window_s: float = DOWN_WINDOW_S


class ReconcileResult(msgspec.Struct, frozen=True, kw_only=True):
    """The desired replicas, the ScalingActive condition and the limit that applied.

    `reason` is empty if the condition was not updated.
    """

    replicas: int
    is_active: bool = True
    reason: str = ""
    limit: str = ""
    is_failed: bool = False


def reconcile(
    autoscaler: Autoscaler,
    history: HpaHistory,
    *,
    scale: Scale,
    metric_values: Sequence[Items | None],
    now_s: float,
) -> tuple[HpaHistory, ReconcileResult]:
    """Run one sync and return its result and the new history. `metric_values` are per metric."""
    current, bounds = scale.desired, autoscaler.bounds
    if not history.recommendations:
        history = record_recommendation(history, current, now_s=now_s)
    if scale.autoscalers > 1:
        return history, ReconcileResult(
            replicas=current, is_active=False, reason=AMBIGUOUS, is_failed=True
        )
    if current == 0 and bounds.minimum != 0:
        return history, ReconcileResult(replicas=0, is_active=False, reason=DISABLED)
    if not bounds.minimum <= current <= bounds.maximum:
        # Bounds apply immediately, without reading metrics.
        bound = bounds.maximum if current > bounds.maximum else bounds.minimum
        return _record_if_scaled(
            autoscaler, history, ReconcileResult(replicas=bound), current=current, now_s=now_s
        )
    proposals = [
        proposal(metric, items, scale=scale, tolerance=autoscaler.tolerance)
        for metric, items in zip(autoscaler.metrics, metric_values, strict=True)
    ]
    proposed = combine_proposals(proposals, current=current)
    if proposed.replicas is None:
        return history, ReconcileResult(
            replicas=current, is_active=False, reason=proposed.reason, is_failed=True
        )
    history, (replicas, limit) = _normalize(
        autoscaler, history, proposed.replicas, current=current, now_s=now_s
    )
    outcome = ReconcileResult(
        replicas=replicas, reason=VALID, limit=limit, is_failed=bool(proposed.reason)
    )
    return _record_if_scaled(autoscaler, history, outcome, current=current, now_s=now_s)


def _normalize(
    autoscaler: Autoscaler, history: HpaHistory, replicas: int, *, current: int, now_s: float
) -> tuple[HpaHistory, LimitedReplicas]:
    """Record a recommendation, then apply stabilization, policies and bounds."""
    after, behavior = record_recommendation(history, replicas, now_s=now_s), autoscaler.behavior
    if behavior is None:
        window_s = autoscaler.down_window_s
        stabilized = highest_recommendation(history, replicas, window_s=window_s, now_s=now_s)
        return after, apply_default_limits(stabilized, current=current, bounds=autoscaler.bounds)
    stabilized = stabilize(history, replicas, current=current, behavior=behavior, now_s=now_s)
    limited = apply_policies(
        history,
        stabilized,
        current=current,
        behavior=behavior,
        bounds=autoscaler.bounds,
        now_s=now_s,
    )
    return after, limited


def _record_if_scaled(
    autoscaler: Autoscaler,
    history: HpaHistory,
    outcome: ReconcileResult,
    *,
    current: int,
    now_s: float,
) -> tuple[HpaHistory, ReconcileResult]:
    """Record a scale event if the count changed and a behavior is set."""
    change = outcome.replicas - current
    if change and autoscaler.behavior is not None:
        history = record_scale_event(history, change, now_s=now_s)
    return history, outcome


def reconcile_repeatedly(
    autoscaler: Autoscaler,
    scale: Scale,
    metric_values: Sequence[Items | None],
    *,
    seconds: int = 120,
) -> list[int]:
    """Sync once per second with constant input, and return the counts written."""
    history, written = HpaHistory(), [scale.desired]
    for now_s in range(seconds):
        current_scale = msgspec.structs.replace(scale, desired=written[-1])
        history, outcome = reconcile(
            autoscaler,
            history,
            scale=current_scale,
            metric_values=metric_values,
            now_s=float(now_s),
        )
        if outcome.replicas != written[-1]:
            written.append(outcome.replicas)
    return written
