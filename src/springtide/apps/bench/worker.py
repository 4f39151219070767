"""Runs one benchmark job, from file contents to its report, in any process."""

import gc
import platform
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Final

import msgspec
import numpy as np

from springtide.apps.bench.curves import REPORTED, ArrivalCurve, arrival_curve
from springtide.apps.bench.invariants import UNLIMITED, first_violation
from springtide.apps.bench.jobs import ArrivalOrder, BenchJob, BenchJobResult
from springtide.apps.bench.policies import (
    LIVE,
    PODS_PER_GPU,
    POLICIES,
    ReplayFactory,
    RunningReplay,
)
from springtide.apps.bench.report import Decisions, RunReport
from springtide.apps.bench.run_details import arrival_steps, placement_cells
from springtide.base.clock import Rng
from springtide.edge.machine import MachineClock, cores
from springtide.edge.peak_memory import peak_mib, reset_peak
from springtide.engine.trace import (
    RandomStream,
    SplitMix64,
    TraceRun,
    TraceWorkload,
    recorded_workload,
    seeded_workload,
)
from springtide.model.columns import Float64
from springtide.model.trace import TraceNode, TracePod
from springtide.wire.source import InputSource
from springtide.wire.trace import read_arrivals, read_nodes, read_pods, read_ranks

TABLES: Final = "tables"
"""The trace engine, which caches node scores per pod class."""
LIVE_PATH: Final = "live"
"""The production placement path."""
_US_PER_S: Final = 1_000_000


class SetupTimes(msgspec.Struct, frozen=True, kw_only=True):
    """Time spent before the first decision."""

    load_s: float
    prepare_s: float


class TimedRun(msgspec.Struct, frozen=True, kw_only=True):
    """A run with its start-up time, total time and per-decision times."""

    run: TraceRun
    start_s: float
    schedule_s: float
    cpu_s: float
    decisions_s: Float64


def run_report(
    job: BenchJob,
    workload: TraceWorkload,
    timed: TimedRun,
    *,
    curve: ArrivalCurve,
    times: SetupTimes,
) -> RunReport:
    run, capacity = timed.run, workload.capacity
    recording = job.order.recording
    used_milli, frag_milli = _last(run.used_milli), _last(run.frag_milli)
    return RunReport(
        trace=job.trace,
        policy=job.policy,
        engine=LIVE_PATH if job.policy in LIVE else TABLES,
        tune=job.order.tune if recording is None else None,
        seed=job.order.seed if recording is None else None,
        replay=recording.name if recording is not None else None,
        nodes=len(workload.nodes),
        gpus=capacity.gpus,
        pods=run.arrived,
        placed=run.arrived - run.failed,
        failed=run.failed,
        failed_by_class=dict(run.failed_by_class),
        alloc_pct={str(level): curve.alloc_at(level) for level in REPORTED},
        gpu_pct=_pct(used_milli, capacity.gpu_milli),
        cpu_pct=_pct(run.cpu_used_milli, capacity.cpu_milli),
        mem_pct=_pct(run.memory_used_mib, capacity.memory_mib),
        gpus_touched_pct=_pct(run.gpus_touched, capacity.gpus),
        frag_milli=frag_milli,
        frag_pct_of_capacity=_pct(frag_milli, capacity.gpu_milli),
        frag_pct_of_idle=_pct(frag_milli, capacity.gpu_milli - used_milli),
        frag_labels=dict(run.labels),
        load_s=times.load_s,
        prepare_s=times.prepare_s + timed.start_s,
        schedule_s=timed.schedule_s,
        cpu_s=timed.cpu_s,
        pods_per_s=_rate(run.arrived, timed.schedule_s),
        pods_per_cpu_s=_rate(run.arrived, timed.cpu_s),
        decision_us=_decisions(timed.decisions_s),
        peak_rss_mib=peak_mib(),
        cores=cores(),
        python=platform.python_version(),
        numpy=np.__version__,
    )


def _last(values: np.ndarray) -> float:
    return float(values[-1]) if len(values) else 0.0


def _pct(part: float, whole: float) -> float:
    return 100 * part / whole if whole else 0.0


def _rate(count: int, elapsed_s: float) -> float:
    return count / elapsed_s if elapsed_s else 0.0


def _decisions(decisions_s: Float64) -> Decisions:
    if not len(decisions_s):
        return Decisions(p50=0.0, p99=0.0, max=0.0)
    p50, p99, longest = np.percentile(decisions_s * _US_PER_S, [50, 99, 100]).tolist()
    return Decisions(p50=p50, p99=p99, max=longest)


def run_job(job: BenchJob) -> BenchJobResult:
    """Run the job. Decoding and replay errors propagate."""
    reset_peak()
    clock = MachineClock()
    started_s = clock.monotonic_s()
    nodes, pods = read_trace(job.nodes, job.pods)
    read_s = clock.monotonic_s()
    workload = build_workload(job.order, nodes, pods)
    times = SetupTimes(load_s=read_s - started_s, prepare_s=clock.monotonic_s() - read_s)
    fastest = _fastest([_time_job(job, workload) for _ in range(job.repeat)])
    run, outputs = fastest.run, job.outputs
    curves = arrival_curve(run)
    return BenchJobResult(
        report=run_report(job, workload, fastest, curve=curves, times=times),
        curve=curves,
        steps=arrival_steps(run) if outputs.has_steps else None,
        cells=placement_cells(workload, run) if outputs.has_cells else None,
        violation=_violation(job, workload, run) if outputs.is_checked else None,
    )


def read_trace(
    nodes: InputSource, pods: InputSource
) -> tuple[tuple[TraceNode, ...], tuple[TracePod, ...]]:
    """Decode the node and pod files of a trace."""
    return (
        read_nodes(nodes.data, source=nodes.name),
        read_pods(pods.data, source=pods.name),
    )


def build_workload(
    order: ArrivalOrder, nodes: Sequence[TraceNode], pods: Sequence[TracePod]
) -> TraceWorkload:
    """Build the workload for a seeded or recorded arrival order."""
    recording = order.recording
    if recording is None:
        return seeded_workload(nodes, pods, seed=order.seed, tune=order.tune)
    arrivals = read_arrivals(recording.arrivals.data, source=recording.arrivals.name)
    return recorded_workload(
        nodes,
        pods,
        arrivals=[(arrival.pod, arrival.is_clone) for arrival in arrivals],
        ranks=read_ranks(recording.ranks.data, source=recording.ranks.name),
    )


def _violation(job: BenchJob, workload: TraceWorkload, run: TraceRun) -> str | None:
    return first_violation(workload, run, pods_per_gpu=PODS_PER_GPU.get(job.policy, UNLIMITED))


def _time_job(job: BenchJob, workload: TraceWorkload) -> TimedRun:
    return time_replay(
        POLICIES[job.policy], workload, SplitMix64(job.order.seed, RandomStream.POLICY)
    )


def _fastest(repetitions: Sequence[TimedRun]) -> TimedRun:
    first = repetitions[0].run
    for other in repetitions[1:]:
        assert other.run.devices == first.devices, "two runs of one job differ"
    return min(repetitions, key=lambda timed: timed.schedule_s)


def time_replay(start: ReplayFactory, workload: TraceWorkload, rng: Rng) -> TimedRun:
    """Measure decision latency outside the engine, with garbage collection disabled."""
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
