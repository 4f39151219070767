"""Polling assertions."""

import time
from collections.abc import Callable
from typing import Final

TIMEOUT_S: Final = 60.0
POLL_S: Final = 0.1


def eventually[T](
    poll: Callable[[], T], condition: Callable[[T], bool] = bool, *, timeout_s: float = TIMEOUT_S
) -> T:
    """Poll until the value satisfies the condition and return it, or fail at the timeout."""
    end_s = time.monotonic() + timeout_s
    while not condition(value := poll()):
        assert time.monotonic() < end_s, f"after {timeout_s:g} s there is still only {value!r}"
        time.sleep(POLL_S)
    return value


def consistently[T](
    poll: Callable[[], T], condition: Callable[[T], bool] = bool, *, for_s: float
) -> T:
    """Assert that the condition holds for `for_s` seconds, and return the last value."""
    end_s = time.monotonic() + for_s
    while True:
        value = poll()
        assert condition(value), f"it has become {value!r}"
        if time.monotonic() >= end_s:
            return value
        time.sleep(POLL_S)
