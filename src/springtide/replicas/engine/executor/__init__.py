"""Brings the members outside Kubernetes to the number that is wanted, and spares those who must serve.

`records` are what an executor knows, learns and does. `machine` folds events, `seeing` an observation,
`deciding` starts what is missing and stops what is too much, one member after the other from the highest
down. Nothing is ordered but after an observation that began when the last order had ended, so nothing is
tried again blindly. What is unknown stops nobody.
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
    Refuse,
    Remember,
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
    "Refuse",
    "Remember",
    "ScaleTo",
    "Scaled",
    "Start",
    "Started",
    "StopGracefully",
    "Stopped",
    "Tick",
    "step",
]
