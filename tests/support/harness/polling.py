"""Polling assertions."""

import time
from collections.abc import Callable
from typing import Final, TypeVar

T = TypeVar("T")

LIMIT_S: Final = 60.0
POLL_S: Final = 0.1


def eventually(
    look: Callable[[], T], is_enough: Callable[[T], bool], *, limit_s: float = LIMIT_S
) -> T:
    """Poll until the value satisfies the condition and return it, or fail at the timeout."""
    end_s = time.monotonic() + limit_s
    while not is_enough(seen := look()):
        assert time.monotonic() < end_s, f"after {limit_s:g} s there is still only {seen!r}"
        time.sleep(POLL_S)
    return seen


def consistently(look: Callable[[], T], is_so: Callable[[T], bool], *, for_s: float) -> T:
    """Assert that the condition holds for `for_s` seconds, and return the last value."""
    end_s = time.monotonic() + for_s
    while True:
        seen = look()
        assert is_so(seen), f"it has become {seen!r}"
        if time.monotonic() >= end_s:
            return seen
        time.sleep(POLL_S)
