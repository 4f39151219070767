"""CPU time and resident memory of this process.

Event loop usage is the CPU time of its thread, so any loop can be measured from any thread without
instrumentation. A loop that sleeps in a blocking call counts as idle.
"""

import contextlib
import os
import sys
import threading
import time
from pathlib import Path
from typing import Final, Protocol

_STATM: Final = Path("/proc/self/statm")
_RESIDENT: Final = 1


class ProcessUsage(Protocol):
    """Resource usage. Each method returns None where the platform lacks the value."""

    def processor_s(self) -> float | None:
        """Return the user and system CPU time of the process."""
        ...

    def loop_s(self) -> float | None:
        """Return the CPU time of the event loop's thread."""
        ...

    def resident_bytes(self) -> int | None:
        """Return the current RSS."""
        ...


class MachineUsage:
    """`ProcessUsage` from the operating system. Create it in the event loop's thread."""

    def __init__(self) -> None:
        self._clock = _thread_clock()

    def processor_s(self) -> float | None:
        return time.process_time()

    def loop_s(self) -> float | None:
        """Return the creating thread's CPU time, or None once it has exited."""
        if self._clock is None or sys.platform == "win32":
            return None
        with contextlib.suppress(OSError):
            return time.clock_gettime(self._clock)
        return None

    def resident_bytes(self) -> int | None:
        """Return the current RSS, or None without /proc."""
        with contextlib.suppress(OSError, ValueError, IndexError):
            pages = int(_STATM.read_text(encoding="ascii").split()[_RESIDENT])
            return pages * os.sysconf("SC_PAGE_SIZE")
        return None


def _thread_clock() -> int | None:
    # Get the clock ID now: doing so after the thread has exited is undefined behaviour.
    if sys.platform == "win32" or not hasattr(time, "pthread_getcpuclockid"):
        return None
    return time.pthread_getcpuclockid(threading.get_ident())
