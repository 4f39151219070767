"""The kinds of causes are public API, so renaming a class must not change them."""

from springtide.apps.why.causes import half_started, never, quota, room, starting, workload
from springtide.apps.why.causes.base import Cause

ABSTRACT = {Cause, never.Never, room.LacksRoom, half_started.HalfStartedCause}
RELEASED = """
    AssignedNodes BufferNotReady ChipHoldersUnknown Constraint Deadlock Deleted Failed Finished
    HalfStarted HasRoom LaterStep ManagedElsewhere NamespaceQuota NodeRequested NodesHeld
    NodesInUse NodesStarting NodesUnusable NotEvaluated NotLaunched OldTemplate OwnPods Paused
    PodBlocked PodDenied PodFitsNowhere PodNotEvaluated Preemption Queue Rejected RequestEnded
    Rollout ScaleUp ScaleUpFailed Scheduled Suspended TooLarge UncountedPods
"""


def test_each_cause_declares_a_kind_of_its_own():
    modules = (half_started, never, quota, room, starting, workload)
    values = (value for module in modules for value in vars(module).values())
    causes = {value for value in values if isinstance(value, type) and issubclass(value, Cause)}

    assert sorted(vars(cause)["kind"] for cause in causes - ABSTRACT) == RELEASED.split()
