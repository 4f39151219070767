"""Injectable sources of time and randomness.

Simulations and tests pass virtual clocks and seeded generators, so replays are deterministic.
"""

from typing import Protocol


class Clock(Protocol):
    """A monotonic clock; only differences between readings are meaningful."""

    def monotonic_s(self) -> float: ...


class WallClock(Protocol):
    def unix_s(self) -> float:
        """Return Unix time in seconds, which may jump in either direction."""
        ...


class Rng(Protocol):
    """A source of randomness for breaking ties."""

    def choice_index(self, count: int) -> int:
        """Return an index in `range(count)`; `count` is at least 1."""
        ...
