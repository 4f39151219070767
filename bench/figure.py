"""A measurement, and timing helpers."""

import os
import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple


class Figure(NamedTuple):
    """One measurement. `note` describes its conditions."""

    name: str
    value: float
    unit: str
    note: str


def cpu_s(call: Callable[[], object], *, repeat: int = 1) -> float:
    """Return the minimum CPU time of `repeat` calls."""
    return min(_time_call(call, time.process_time) for _ in range(repeat))


def wall_s(call: Callable[[], object], *, repeat: int = 1) -> float:
    """Return the minimum wall time of `repeat` calls."""
    return min(_time_call(call, time.perf_counter) for _ in range(repeat))


def _time_call(call: Callable[[], object], now: Callable[[], float]) -> float:
    started = now()
    call()
    return now() - started


def process_cpu_s(pid: int) -> float:
    """Return the CPU time that a process has used."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def process_peak_mib(pid: int) -> float:
    """Return the peak resident memory of a process."""
    status = Path(f"/proc/{pid}/status").read_text(encoding="ascii")
    line = next(entry for entry in status.splitlines() if entry.startswith("VmHWM"))
    return int(line.split()[1]) / 1024
