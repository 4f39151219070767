"""Measures decision latency outside the engine, with garbage collection disabled."""

import gc
from collections.abc import Iterator
from contextlib import contextmanager

import msgspec
import numpy as np

from springtide.apps.bench.policies import ReplayFactory, RunningReplay
from springtide.base.clock import Rng
from springtide.edge.machine import MachineClock
from springtide.engine.trace import TraceRun, TraceWorkload
from springtide.model.columns import Float64


class TimedRun(msgspec.Struct, frozen=True, kw_only=True):
    """A run with its start-up time, total time and per-decision times."""

    run: TraceRun
    start_s: float
    schedule_s: float
    cpu_s: float
    decisions_s: Float64


def time_replay(start: ReplayFactory, workload: TraceWorkload, rng: Rng) -> TimedRun:
    clock = MachineClock()
    with _gc_disabled():
        before_s = clock.monotonic_s()
        replay = start(workload, rng)
        cpu_s = clock.processor_s()
        marks_s = _place_all(replay, len(workload.arrivals), clock)
        cpu_s = clock.processor_s() - cpu_s
    return TimedRun(
        run=replay.run(),
        start_s=float(marks_s[0]) - before_s,
        schedule_s=float(marks_s[-1] - marks_s[0]),
        cpu_s=cpu_s,
        decisions_s=np.diff(marks_s),
    )


def _place_all(replay: RunningReplay, count: int, clock: MachineClock) -> Float64:
    """Place all pods; return the time before the first, and after each."""
    place, now_s = replay.place, clock.monotonic_s
    marks_s = [now_s()]
    for _ in range(count):
        place()
        marks_s.append(now_s())
    return np.array(marks_s)


@contextmanager
def _gc_disabled() -> Iterator[None]:
    gc.collect()
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()
