"""A whole scheduling attempt: filters, nominated pods, what evictions would change, the text.

`attempt` makes one, `explained` is the form for programs, `event_text` what fits into an event.
"""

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
