"""Verbose logging with kubectl's `-v` levels.

Callers pass a snake_case event name and key-value fields, never secrets. The command decides how to
print them.
"""

from enum import IntEnum
from typing import Protocol


class LogLevel(IntEnum):
    """The minimum verbosity at which an event is logged."""

    DECISION = 2
    DEBUG = 4
    REQUEST = 6
    BODY = 8


class VerboseLogger(Protocol):
    def __call__(self, level: LogLevel, event: str, **fields: str | float) -> None:
        """Log an event if its level is enabled."""
        ...

    def hears(self, level: LogLevel) -> bool:
        """Return whether a level is enabled, so that callers can skip expensive fields."""
        ...


class NullLogger:
    """A logger that discards all events."""

    def __call__(self, level: LogLevel, event: str, **fields: str | float) -> None:
        """Do nothing."""

    def hears(self, level: LogLevel) -> bool:
        del level
        return False
