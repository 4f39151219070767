"""Exponential backoff. Callers do the waiting, so that state machines can use it too."""

from collections.abc import Iterator
from itertools import count
from math import inf
from typing import Final

from springtide.base.clock import Rng

_EXPONENT_MAX: Final = 64
"""Prevents a float overflow during a long outage."""
_JITTER_STEPS: Final = 1 << 16


def backoff_delay(
    retry: int, first: float, maximum: float = inf, *, jitter: Rng | None = None
) -> float:
    """Return the delay before a retry, counted from 0, in the unit of `first`.

    The delay doubles up to `maximum`. With `jitter`, it is shortened at random by up to half.
    """
    delay = min(maximum, first * (1 << min(retry, _EXPONENT_MAX)))
    if jitter is None:
        return delay
    return delay * (1 + jitter.choice_index(_JITTER_STEPS) / _JITTER_STEPS) / 2


def backoff_delays(first: float, maximum: float) -> Iterator[float]:
    """Return the endless sequence of delays for a retry loop."""
    return (backoff_delay(retry, first, maximum) for retry in count())
