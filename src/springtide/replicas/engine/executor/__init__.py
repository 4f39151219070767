"""State machine that reconciles running members with the desired count.

Every action follows an observation that started after the previous action ended, so nothing is
retried blindly. Members stop one at a time from the highest index, and never on unknown data.
"""

from springtide.replicas.engine.executor.machine import step
from springtide.replicas.engine.executor.records import (
    ActionFailed,
    ActionTimedOut,
    Command,
    DesiredState,
    DesiredStateRead,
    Event,
    ExecutionRules,
    ExecutorAction,
    ExecutorPhase,
    ExecutorState,
    Kill,
    MembersObserved,
    ObservationFailed,
    Observe,
    ReportRejection,
    SaveGeneration,
    Scaled,
    ScaleTo,
    Start,
    Started,
    StopGracefully,
    Stopped,
    Tick,
)

__all__ = [
    "ActionFailed",
    "ActionTimedOut",
    "Command",
    "DesiredState",
    "DesiredStateRead",
    "Event",
    "ExecutionRules",
    "ExecutorAction",
    "ExecutorPhase",
    "ExecutorState",
    "Kill",
    "MembersObserved",
    "ObservationFailed",
    "Observe",
    "ReportRejection",
    "SaveGeneration",
    "ScaleTo",
    "Scaled",
    "Start",
    "Started",
    "StopGracefully",
    "Stopped",
    "Tick",
    "step",
]
