"""Built-in load observers: CPU, event loop CPU, memory and tasks.

CPU usage is in millicores. It is recomputed once per export interval, so that several scrapers see
the same value, and is unknown during the first interval.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from threading import Lock
from typing import Final

from springtide.base.clock import Clock
from springtide.edge.usage import ProcessUsage

EARLY_S: Final = 1.0
"""Tolerance for an early scrape."""
FAKE_S: Final = 600.0
FAKE_S_MAX: Final = 3600.0
"""Limit on simulated load, so that a forgotten drill ends by itself."""
FAKE_PERMILLE_MAX: Final = 1_000_000
_PERMILLE: Final = 1000


class ProcessLoad:
    """CPU and memory usage of this process. Thread-safe."""

    def __init__(self, usage: ProcessUsage, clock: Clock, *, export_interval_s: float) -> None:
        self._usage = usage
        self._clock = clock
        self.export_interval_s = export_interval_s
        self._lock = Lock()
        self._at_s = clock.monotonic_s()
        self._used_s = (usage.processor_s(), usage.loop_s())
        self._resident_bytes = usage.resident_bytes()
        self._permille: tuple[int | None, int | None] = (None, None)
        self._fake: tuple[int, float] = (0, self._at_s)

    def cpu_permillage(self) -> int | None:
        """Return the process's CPU usage, which may exceed 1000 with several threads."""
        measured = self._measure()[0][0]
        added, until_s = self._fake
        if self._clock.monotonic_s() >= until_s:
            return measured
        return max(0, (measured or 0) + added)

    def fake_cpu(self, permillage: int, *, for_s: float = FAKE_S) -> None:
        """Offset the reported CPU usage for a scaling drill; `for_s=0` ends it."""
        if abs(permillage) > FAKE_PERMILLE_MAX:
            raise ValueError(
                f"permillage: {permillage} is out of range; use at most {FAKE_PERMILLE_MAX} (1000 "
                "per core)."
            )
        if not 0 <= for_s <= FAKE_S_MAX:
            raise ValueError(f"for_s: {for_s:g} is out of range; use 0 to {FAKE_S_MAX:g} seconds.")
        self._fake = (permillage, self._clock.monotonic_s() + for_s)

    def main_thread_permillage(self) -> int | None:
        """Return the CPU usage of the event loop's thread."""
        return self._measure()[0][1]

    def memory_bytes(self) -> int | None:
        """Return the resident memory."""
        return self._measure()[1]

    def _measure(self) -> tuple[tuple[int | None, int | None], int | None]:
        with self._lock:
            now_s = self._clock.monotonic_s()
            wall_s = now_s - self._at_s
            if wall_s > 0 and wall_s >= self.export_interval_s - EARLY_S:
                used_s = (self._usage.processor_s(), self._usage.loop_s())
                before = self._used_s
                self._permille = (
                    _share(before[0], used_s[0], wall_s),
                    _share(before[1], used_s[1], wall_s),
                )
                self._resident_bytes = self._usage.resident_bytes()
                self._at_s, self._used_s = now_s, used_s
            return self._permille, self._resident_bytes


class RecentTasks:
    """Peak concurrent tasks over the last one to two export intervals.

    The value is unknown, not zero, until the application first reports a count.
    """

    def __init__(self, clock: Clock, *, period_s: float) -> None:
        self._clock = clock
        self.period_s = period_s
        self._lock = Lock()
        self._since_s = clock.monotonic_s()
        self._current = 0
        self._peaks: tuple[int, int] = (0, 0)
        self._is_counted = False

    @contextmanager
    def counted(self) -> Iterator[None]:
        """Count a task for the duration of the block."""
        self._add(1)
        try:
            yield
        finally:
            self._add(-1)

    def set_count(self, count: int) -> None:
        """Set the current count, for applications that track it themselves."""
        with self._lock:
            self._rotate()
            self._set(count)

    def recent_max(self) -> int | None:
        with self._lock:
            self._rotate()
            return max(self._peaks) if self._is_counted else None

    def _add(self, delta: int) -> None:
        with self._lock:
            self._rotate()
            self._set(self._current + delta)

    def _set(self, count: int) -> None:
        self._is_counted = True
        self._current = count
        previous, current = self._peaks
        self._peaks = (previous, max(current, count))

    def _rotate(self) -> None:
        """Rotate the period; running tasks carry over."""
        elapsed_s = self._clock.monotonic_s() - self._since_s
        if elapsed_s < self.period_s:
            return
        previous = self._peaks[1] if elapsed_s < 2 * self.period_s else self._current
        self._peaks = (previous, self._current)
        self._since_s += elapsed_s


def _share(before_s: float | None, after_s: float | None, wall_s: float) -> int | None:
    if before_s is None or after_s is None:
        return None
    return max(0, round((after_s - before_s) * _PERMILLE / wall_s))
