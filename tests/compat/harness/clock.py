"""Real time: timestamps, and bounded waits for other processes."""

import http.client
import os
import time
from contextlib import suppress

WAIT_S = float(os.environ.get("COMPAT_WAIT_S", "60"))
COMMAND_TIMEOUT_S = 2 * WAIT_S
POLL_S = 0.2
DAY_S = 86400


def now_s() -> float:
    return time.time_ns() / 1e9


def timestamp(age_s: float = 0) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(now_s() - age_s))


def until(condition, process=None, *, extra_s=0) -> bool:
    """Wait for a condition, at most while `process` runs; return whether it came.

    A timeout raises nothing, so that the check reports what it saw instead.
    """
    deadline = time.monotonic() + WAIT_S + extra_s
    while time.monotonic() < deadline and (process is None or process.poll() is None):
        with suppress(OSError, http.client.HTTPException):
            if condition():
                return True
        time.sleep(POLL_S)
    return False
