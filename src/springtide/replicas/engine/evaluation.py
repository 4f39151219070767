"""One evaluation: from a suggestion to the number of replicas to expect, with every stage in words.

The order is fixed: what is asked for, the step, floor and bounds, the windows, and bounds once
more. `Evaluation.stages` says what each of them did, so that the number can be told to somebody.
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
    """What a number goes through, in this order."""

    DEMAND = "Demand"
    STEP = "Step"
    BOUNDS = "Bounds"
    WINDOWS = "Windows"


class StageResult(msgspec.Struct, frozen=True):
    """What one stage made of a number, and why."""

    stage: EvaluationStage
    replicas: int
    words: str


class ReplicaCounts(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """What holds when an evaluation begins: what is expected, what runs, and what must stay."""

    expect: int
    current: int
    floor: int = 0
    ordered: int | None = None
    is_forced: bool = False


class ReplicaEvaluation(msgspec.Struct, frozen=True, kw_only=True):
    """The number of replicas to expect, how it came about, and the windows after it."""

    replicas: int
    raw: int
    stages: tuple[StageResult, ...]
    windows: StabilizationWindows

    @property
    def why(self) -> str:
        """Return every stage as one text."""
        return " ".join(each.words for each in self.stages)


def evaluate(
    suggestion: ReplicaSuggestion,
    standing: ReplicaCounts,
    *,
    limits: ReplicaLimits,
    windows: StabilizationWindows,
    now_ms: int,
) -> ReplicaEvaluation:
    """Return what to expect from now on, in Kubernetes' way of calming."""
    demand = _demand(clamp_scale_down(suggestion), standing)
    step = _step(demand.replicas, standing, limits)
    bounds = _bounds(step.replicas, standing.floor, limits)
    calmed = stabilize(windows, bounds.replicas, now_ms=now_ms, expect=standing.expect)
    is_calm = standing.is_forced and standing.ordered is not None
    reached = bounds.replicas if is_calm else calmed.replicas
    kept = apply_bounds(reached, floor=standing.floor, limits=limits)
    last = StageResult(
        EvaluationStage.WINDOWS, kept, _explain_windows(bounds.replicas, kept, windows)
    )
    return ReplicaEvaluation(
        replicas=kept,
        raw=bounds.replicas,
        stages=(demand, step, bounds, last),
        windows=calmed.windows,
    )


def _demand(suggestion: ReplicaSuggestion, standing: ReplicaCounts) -> StageResult:
    if standing.ordered is not None:
        words = f"An operator ordered {standing.ordered}."
        return StageResult(EvaluationStage.DEMAND, standing.ordered, words)
    replicas = choose_replicas(suggestion, standing.expect)
    return StageResult(
        EvaluationStage.DEMAND, replicas, _explain_demand(suggestion, standing.expect)
    )


def _explain_demand(suggestion: ReplicaSuggestion, expect: int) -> str:
    up, down = suggestion.up, suggestion.down
    if up is not None and up > expect:
        return f"The load needs {up}, and {expect} are expected."
    if down is None:
        return f"Nobody can tell whether fewer would do, so {expect} stay."
    if down < expect:
        return f"The load needs {down}, and {expect} are expected."
    return f"The load lies between both thresholds of {expect}, so they stay."


def _step(raw: int, standing: ReplicaCounts, limits: ReplicaLimits) -> StageResult:
    reached = limit_step(raw, current=standing.current, limits=limits)
    if reached == raw:
        return StageResult(EvaluationStage.STEP, raw, "One step reaches it.")
    step = abs(reached - standing.current)
    return StageResult(
        EvaluationStage.STEP,
        reached,
        f"One step is {step}, which from {standing.current} is {reached}.",
    )


def _bounds(raw: int, floor: int, limits: ReplicaLimits) -> StageResult:
    reached = apply_bounds(raw, floor=floor, limits=limits)
    if reached == raw:
        words = "That is within the bounds."
    elif reached < raw:
        words = f"At most {limits.most} are allowed."
    elif reached == floor:
        words = f"At least {floor} must stay, because something stands on them."
    else:
        words = f"At least {limits.least} must be."
    return StageResult(EvaluationStage.BOUNDS, reached, words)


def _explain_windows(raw: int, kept: int, windows: StabilizationWindows) -> str:
    if kept == raw:
        return f"So it is {kept}."
    window_ms = windows.up_ms if raw > kept else windows.down_ms
    return f"It was not asked for through a window of {window_ms / 1000:g} s, so {kept} it is."


def limit_step(raw: int, *, current: int, limits: ReplicaLimits) -> int:
    """Return the number that one step from the current one reaches."""
    if raw > current and limits.step_up_max > 0:
        return min(raw, current + limits.step_up_max)
    if raw < current and limits.step_down_max > 0:
        return max(raw, current - limits.step_down_max)
    return raw


def apply_bounds(raw: int, *, floor: int, limits: ReplicaLimits) -> int:
    """Return the number inside the bounds, and not below the floor where they allow it."""
    return min(max(raw, floor, limits.least), limits.most)
