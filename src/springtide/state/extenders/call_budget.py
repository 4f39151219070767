"""Limits on extender calls: a shared budget and a circuit breaker per extender."""

import math
from typing import Final

import msgspec

from springtide.base.clock import Clock

FAILURES_MAX: Final = 3
COOLDOWN_S: Final = 30.0


class ExtenderCallOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Enables extender calls, within these limits; 0 is unlimited.

    `is_strict_tls` forbids servers whose certificate would not be verified.
    """

    budget_s: float = 60.0
    calls_max: int = 10_000
    is_strict_tls: bool = False


class CallBudget:
    """The time and call budget that all extenders share."""

    def __init__(self, options: ExtenderCallOptions) -> None:
        self._options = options
        self._spent_s = 0.0
        self._calls = 0

    @property
    def seconds_left(self) -> float:
        if not self._options.budget_s:
            return math.inf
        return max(0.0, self._options.budget_s - self._spent_s)

    def calls_left(self, requested: int) -> int:
        """Return how many of `requested` calls the budget allows."""
        if not self._options.calls_max:
            return requested
        return min(requested, self._options.calls_max - self._calls)

    def spend(self, *, seconds: float, calls: int) -> None:
        self._spent_s += seconds
        self._calls += calls

    @property
    def rejection(self) -> str:
        """Return why the budget is exhausted, or an empty string."""
        if not self.seconds_left:
            return self.time_exhausted_message
        if not self.calls_left(1):
            return (
                f"extender budget exhausted: {self._options.calls_max} calls were made; raise "
                "--extender-max-calls"
            )
        return ""

    @property
    def time_exhausted_message(self) -> str:
        """Return the message for an exhausted time budget."""
        return (
            f"extender budget exhausted: calls took {self._options.budget_s:g} s; raise "
            "--extender-budget"
        )


class CircuitBreaker:
    """Suspends calls to an extender after consecutive connection failures."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._failures = 0
        self._closed_at_s = -math.inf

    def record(self, *, is_reached: bool) -> None:
        """Record the result of a call."""
        self._failures = 0 if is_reached else self._failures + 1
        if self._failures >= FAILURES_MAX:
            self._closed_at_s = self._clock.monotonic_s() + COOLDOWN_S

    @property
    def rejection(self) -> str:
        """Return why calls are suspended, or an empty string."""
        if self._failures < FAILURES_MAX or self._clock.monotonic_s() >= self._closed_at_s:
            return ""
        return f"it was not called, because the last {self._failures} calls did not reach it"
