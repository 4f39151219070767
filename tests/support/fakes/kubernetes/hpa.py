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
    highest,
    record_recommendation,
    record_scale_event,
    stabilize,
)
from tests.support.fakes.kubernetes.hpa_calculator import (
    Items,
    Metric,
    Scale,
    Tolerance,
    combined,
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
    memory: HpaHistory,
    *,
    scale: Scale,
    answers: Sequence[Items | None],
    now_s: float,
) -> tuple[HpaHistory, ReconcileResult]:
    """Run one sync and return its result and the new history. `answers` are per metric."""
    wanted, bounds = scale.wanted, autoscaler.bounds
    if not memory.proposed:
        memory = record_recommendation(memory, wanted, now_s=now_s)
    if scale.autoscalers > 1:
        return memory, ReconcileResult(
            replicas=wanted, is_active=False, reason=AMBIGUOUS, is_failed=True
        )
    if wanted == 0 and bounds.least != 0:
        return memory, ReconcileResult(replicas=0, is_active=False, reason=DISABLED)
    if not bounds.least <= wanted <= bounds.most:
        # Bounds apply immediately, without reading metrics.
        bound = bounds.most if wanted > bounds.most else bounds.least
        return _changed(
            autoscaler, memory, ReconcileResult(replicas=bound), wanted=wanted, now_s=now_s
        )
    proposals = [
        proposal(metric, items, scale=scale, tolerance=autoscaler.tolerance)
        for metric, items in zip(autoscaler.metrics, answers, strict=True)
    ]
    found = combined(proposals, wanted=wanted)
    if found.replicas is None:
        return memory, ReconcileResult(
            replicas=wanted, is_active=False, reason=found.reason, is_failed=True
        )
    memory, (replicas, limit) = _normalize(
        autoscaler, memory, found.replicas, wanted=wanted, now_s=now_s
    )
    outcome = ReconcileResult(
        replicas=replicas, reason=VALID, limit=limit, is_failed=bool(found.reason)
    )
    return _changed(autoscaler, memory, outcome, wanted=wanted, now_s=now_s)


def _normalize(
    autoscaler: Autoscaler, memory: HpaHistory, replicas: int, *, wanted: int, now_s: float
) -> tuple[HpaHistory, LimitedReplicas]:
    """Record a recommendation, then apply stabilization, policies and bounds."""
    after, behavior = record_recommendation(memory, replicas, now_s=now_s), autoscaler.behavior
    if behavior is None:
        window_s = autoscaler.down_window_s
        steady = highest(memory, replicas, window_s=window_s, now_s=now_s)
        return after, apply_default_limits(steady, wanted=wanted, bounds=autoscaler.bounds)
    steady = stabilize(memory, replicas, wanted=wanted, behavior=behavior, now_s=now_s)
    held = apply_policies(
        memory,
        steady,
        wanted=wanted,
        behavior=behavior,
        bounds=autoscaler.bounds,
        now_s=now_s,
    )
    return after, held


def _changed(
    autoscaler: Autoscaler,
    memory: HpaHistory,
    outcome: ReconcileResult,
    *,
    wanted: int,
    now_s: float,
) -> tuple[HpaHistory, ReconcileResult]:
    """Record a scale event if the count changed and a behavior is set."""
    change = outcome.replicas - wanted
    if change and autoscaler.behavior is not None:
        memory = record_scale_event(memory, change, now_s=now_s)
    return memory, outcome


def reconcile_repeatedly(
    autoscaler: Autoscaler,
    scale: Scale,
    answers: Sequence[Items | None],
    *,
    seconds: int = 120,
) -> list[int]:
    """Sync once per second with constant input, and return the counts written."""
    memory, written = HpaHistory(), [scale.wanted]
    for now_s in range(seconds):
        now = msgspec.structs.replace(scale, wanted=written[-1])
        memory, outcome = reconcile(
            autoscaler, memory, scale=now, answers=answers, now_s=float(now_s)
        )
        if outcome.replicas != written[-1]:
            written.append(outcome.replicas)
    return written
