"""System clocks, limits and random numbers, for injection into pure code."""

import os
import sys
import time
from typing import Final

_MASK_64: Final = (1 << 64) - 1
_NS: Final = 1_000_000_000
_STEP: Final = 0x9E3779B97F4A7C15


class MachineClock:
    """The system's monotonic clock."""

    def monotonic_s(self) -> float:
        return time.monotonic()

    def processor_s(self) -> float:
        """Return the CPU time of this process."""
        return time.process_time()


def cores() -> int:
    """Return the number of CPUs available to this process."""
    return len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1


def allow_open_files(wanted: int) -> int:
    """Raise the open file limit towards `wanted`, and return the effective limit."""
    if sys.platform == "win32":
        return wanted
    import resource  # noqa: PLC0415 - there is none on Windows

    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard != resource.RLIM_INFINITY:
        wanted = min(wanted, hard)
    if soft == resource.RLIM_INFINITY or soft >= wanted:
        return soft
    resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
    return wanted


class MachineWallClock:
    def unix_s(self) -> float:
        return time.time_ns() / _NS


def utc_offset_s() -> int:
    """Return the local time zone's offset east of UTC."""
    return time.localtime().tm_gmtoff


def random_bytes(size: int) -> bytes:
    """Return cryptographically secure random bytes."""
    return os.urandom(size)


def random_seed() -> int:
    return int.from_bytes(random_bytes(8))


class SeededRng:
    """A SplitMix64 generator, which is reproducible across Python versions."""

    def __init__(self, seed: int) -> None:
        self._state = seed & _MASK_64

    def choice_index(self, count: int) -> int:
        """Return a random index below `count`."""
        return self._next() * count >> 64

    def _next(self) -> int:
        self._state = (self._state + _STEP) & _MASK_64
        mixed = self._state
        mixed = ((mixed ^ (mixed >> 30)) * 0xBF58476D1CE4E5B9) & _MASK_64
        mixed = ((mixed ^ (mixed >> 27)) * 0x94D049BB133111EB) & _MASK_64
        return mixed ^ (mixed >> 31)
