"""The names that the package exports."""

from springtide.engine.scaledown.drainability import DrainCheck, check_drain
from springtide.engine.scaledown.inputs import ScaleDownInput, ScaleDownOptions
from springtide.engine.scaledown.planner import ScaleDownPlanner
from springtide.engine.scaledown.rescheduler import as_pending
from springtide.engine.scaledown.results import NodeRemoval, Unremovable, UnremovableReason

__all__ = [
    "DrainCheck",
    "NodeRemoval",
    "ScaleDownInput",
    "ScaleDownOptions",
    "ScaleDownPlanner",
    "Unremovable",
    "UnremovableReason",
    "as_pending",
    "check_drain",
]
