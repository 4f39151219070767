"""One scheduling cycle: filters, nominated pods, preemption and the event message."""

from springtide.engine.scheduler.attempt.attempt import (
    AttemptContext,
    AttemptOutcome,
    SchedulingAttempt,
    truncate_event,
    try_schedule,
)
from springtide.engine.scheduler.attempt.diagnosis import diagnose
from springtide.engine.scheduler.attempt.post_filter import PostFilterCode

__all__ = [
    "AttemptContext",
    "AttemptOutcome",
    "PostFilterCode",
    "SchedulingAttempt",
    "diagnose",
    "truncate_event",
    "try_schedule",
]
