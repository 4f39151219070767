"""Turns a suggestion into the desired replica count, with an explanation per stage.

The order is fixed: demand, step limit, floor and bounds, stabilization, and bounds again.
"""

from enum import StrEnum

import msgspec

from springtide.replicas.engine.stabilization import StabilizationWindows, stabilize
from springtide.replicas.engine.suggestions import (
    ReplicaSuggestion,
    choose_replicas,
    clamp_scale_down,
)
from springtide.replicas.model.limits import ReplicaLimits


class EvaluationStage(StrEnum):
    DEMAND = "Demand"
    STEP = "Step"
    BOUNDS = "Bounds"
    WINDOWS = "Windows"


class StageResult(msgspec.Struct, frozen=True):
    stage: EvaluationStage
    replicas: int
    message: str


class ReplicaCounts(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The desired (`expect`) and current counts, the floor, and any manual override."""

    expect: int
    current: int
    floor: int = 0
    override: int | None = None
    is_forced: bool = False


class ReplicaEvaluation(msgspec.Struct, frozen=True, kw_only=True):
    """`raw` is the count before stabilization; `windows` is the updated state."""

    replicas: int
    raw: int
    stages: tuple[StageResult, ...]
    windows: StabilizationWindows

    @property
    def why(self) -> str:
        return " ".join(stage.message for stage in self.stages)


def evaluate(
    suggestion: ReplicaSuggestion,
    counts: ReplicaCounts,
    *,
    limits: ReplicaLimits,
    windows: StabilizationWindows,
    now_ms: int,
) -> ReplicaEvaluation:
    """Evaluate with HPA-style stabilization windows."""
    demand = _demand(clamp_scale_down(suggestion), counts)
    step = _step(demand.replicas, counts, limits)
    bounds = _bounds(step.replicas, counts.floor, limits)
    known_part = None
    if suggestion.down is None and counts.override is None:
        known_part = apply_bounds(suggestion.up or 0, floor=counts.floor, limits=limits)
    stabilized = stabilize(
        windows, bounds.replicas, now_ms=now_ms, expect=counts.expect, known_part=known_part
    )
    skips_windows = counts.is_forced and counts.override is not None
    unbounded = bounds.replicas if skips_windows else stabilized.replicas
    replicas = apply_bounds(unbounded, floor=counts.floor, limits=limits)
    last = StageResult(
        EvaluationStage.WINDOWS, replicas, _explain_windows(bounds.replicas, replicas, windows)
    )
    return ReplicaEvaluation(
        replicas=replicas,
        raw=bounds.replicas,
        stages=(demand, step, bounds, last),
        windows=stabilized.windows,
    )


def _demand(suggestion: ReplicaSuggestion, counts: ReplicaCounts) -> StageResult:
    if counts.override is not None:
        message = f"A manual override requests {counts.override}."
        return StageResult(EvaluationStage.DEMAND, counts.override, message)
    replicas = choose_replicas(suggestion, counts.expect)
    return StageResult(EvaluationStage.DEMAND, replicas, _explain_demand(suggestion, counts.expect))


def _explain_demand(suggestion: ReplicaSuggestion, expect: int) -> str:
    up, down = suggestion.up, suggestion.down
    if up is not None and up > expect:
        return f"The load needs {up} replicas; the desired count was {expect}."
    if down is None:
        return f"Scale-down inputs are unknown; keeping {expect}."
    if down < expect:
        return f"The load needs {down} replicas; the desired count was {expect}."
    return f"The load is between the thresholds; keeping {expect}."


def _step(raw: int, counts: ReplicaCounts, limits: ReplicaLimits) -> StageResult:
    limited = step_toward(raw, expect=counts.expect, current=counts.current, limits=limits)
    if limited == raw:
        return StageResult(EvaluationStage.STEP, raw, "Within the step limit.")
    step = limits.step_up_max if raw > counts.current else limits.step_down_max
    return StageResult(
        EvaluationStage.STEP,
        limited,
        f"The step limit of {step} allows going from {counts.current} to {limited}.",
    )


def _bounds(raw: int, floor: int, limits: ReplicaLimits) -> StageResult:
    bounded = apply_bounds(raw, floor=floor, limits=limits)
    if bounded == raw:
        message = "Within the bounds."
    elif bounded < raw:
        message = f"Capped at the maximum of {limits.maximum}."
    elif bounded == floor:
        message = f"Raised to the floor of {floor}."
    else:
        message = f"Raised to the minimum of {limits.minimum}."
    return StageResult(EvaluationStage.BOUNDS, bounded, message)


def _explain_windows(raw: int, stabilized: int, windows: StabilizationWindows) -> str:
    if stabilized == raw:
        return f"Result: {stabilized}."
    window_ms = windows.up_ms if raw > stabilized else windows.down_ms
    return f"The {window_ms / 1000:g} s stabilization window keeps the count at {stabilized}."


def step_toward(raw: int, *, expect: int, current: int, limits: ReplicaLimits) -> int:
    """Apply the step limit without crossing the desired count, which may be several steps ahead."""
    limited = limit_step(raw, current=current, limits=limits)
    if raw > expect:
        return max(expect, limited)
    return min(expect, limited)


def limit_step(raw: int, *, current: int, limits: ReplicaLimits) -> int:
    if raw > current and limits.step_up_max > 0:
        return min(raw, current + limits.step_up_max)
    if raw < current and limits.step_down_max > 0:
        return max(raw, current - limits.step_down_max)
    return raw


def apply_bounds(raw: int, *, floor: int, limits: ReplicaLimits) -> int:
    """Clamp to the floor and the bounds. The configured maximum overrides the floor."""
    return min(max(raw, floor, limits.minimum), limits.maximum)
