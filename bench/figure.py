"""Benchmark results and timing helpers."""

import time
from collections.abc import Callable
from typing import NamedTuple


class Figure(NamedTuple):
    """One measurement. `how` describes its conditions."""

    name: str
    value: float
    unit: str
    how: str


def cpu_s(call: Callable[[], object], *, repeat: int = 1) -> float:
    """Return the minimum CPU time of `repeat` calls."""
    return min(_once(call, time.process_time) for _ in range(repeat))


def wall_s(call: Callable[[], object], *, repeat: int = 1) -> float:
    """Return the minimum wall time of `repeat` calls."""
    return min(_once(call, time.perf_counter) for _ in range(repeat))


def _once(call: Callable[[], object], now: Callable[[], float]) -> float:
    started = now()
    call()
    return now() - started
