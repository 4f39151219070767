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
    """A stage's replica count and explanation (`words`)."""

    stage: EvaluationStage
    replicas: int
    words: str


class ReplicaCounts(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The desired (`expect`) and current counts, the floor, and any override (`ordered`)."""

    expect: int
    current: int
    floor: int = 0
    ordered: int | None = None
    is_forced: bool = False


class ReplicaEvaluation(msgspec.Struct, frozen=True, kw_only=True):
    """`raw` is the count before stabilization; `windows` is the updated state."""

    replicas: int
    raw: int
    stages: tuple[StageResult, ...]
    windows: StabilizationWindows

    @property
    def why(self) -> str:
        return " ".join(each.words for each in self.stages)


def evaluate(
    suggestion: ReplicaSuggestion,
    standing: ReplicaCounts,
    *,
    limits: ReplicaLimits,
    windows: StabilizationWindows,
    now_ms: int,
) -> ReplicaEvaluation:
    """Evaluate with HPA-style stabilization windows."""
    demand = _demand(clamp_scale_down(suggestion), standing)
    step = _step(demand.replicas, standing, limits)
    bounds = _bounds(step.replicas, standing.floor, limits)
    stabilized = stabilize(windows, bounds.replicas, now_ms=now_ms, expect=standing.expect)
    skips_windows = standing.is_forced and standing.ordered is not None
    reached = bounds.replicas if skips_windows else stabilized.replicas
    kept = apply_bounds(reached, floor=standing.floor, limits=limits)
    last = StageResult(
        EvaluationStage.WINDOWS, kept, _explain_windows(bounds.replicas, kept, windows)
    )
    return ReplicaEvaluation(
        replicas=kept,
        raw=bounds.replicas,
        stages=(demand, step, bounds, last),
        windows=stabilized.windows,
    )


def _demand(suggestion: ReplicaSuggestion, counts: ReplicaCounts) -> StageResult:
    if counts.ordered is not None:
        message = f"A manual override requests {counts.ordered}."
        return StageResult(EvaluationStage.DEMAND, counts.ordered, message)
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
    reached = limit_step(raw, current=counts.current, limits=limits)
    if reached == raw:
        return StageResult(EvaluationStage.STEP, raw, "Within the step limit.")
    step = abs(reached - counts.current)
    return StageResult(
        EvaluationStage.STEP,
        reached,
        f"The step limit of {step} allows going from {counts.current} to {reached}.",
    )


def _bounds(raw: int, floor: int, limits: ReplicaLimits) -> StageResult:
    reached = apply_bounds(raw, floor=floor, limits=limits)
    if reached == raw:
        message = "Within the bounds."
    elif reached < raw:
        message = f"Capped at the maximum of {limits.most}."
    elif reached == floor:
        message = f"Raised to the floor of {floor}."
    else:
        message = f"Raised to the minimum of {limits.least}."
    return StageResult(EvaluationStage.BOUNDS, reached, message)


def _explain_windows(raw: int, kept: int, windows: StabilizationWindows) -> str:
    if kept == raw:
        return f"Result: {kept}."
    window_ms = windows.up_ms if raw > kept else windows.down_ms
    return f"The {window_ms / 1000:g} s stabilization window holds the count at {kept}."


def limit_step(raw: int, *, current: int, limits: ReplicaLimits) -> int:
    if raw > current and limits.step_up_max > 0:
        return min(raw, current + limits.step_up_max)
    if raw < current and limits.step_down_max > 0:
        return max(raw, current - limits.step_down_max)
    return raw


def apply_bounds(raw: int, *, floor: int, limits: ReplicaLimits) -> int:
    """Clamp to the floor and the bounds. The configured maximum overrides the floor."""
    return min(max(raw, floor, limits.least), limits.most)
