"""Runs a job per trace, policy and arrival order, and aggregates the results."""

import math
from collections.abc import Callable, Iterator, Sequence
from typing import Final

import msgspec

from springtide.apps.bench import checks, parity
from springtide.apps.bench.jobs import (
    ArrivalOrder,
    BenchJob,
    BenchJobResult,
    JobOutputs,
    RecordedOrder,
)
from springtide.apps.bench.published import (
    DEFAULT,
    GPUS,
    PRINTED_REPLAY,
    REFERENCE_CAVEAT,
    REFERENCES,
)
from springtide.apps.bench.report import BenchReport, CheckReport, RunReport, Spread, SpreadReport
from springtide.apps.bench.worker import build_workload, read_trace, run_job
from springtide.base.errors import SpringtideError
from springtide.base.verbosity import LogLevel
from springtide.edge.sweep import Sweep
from springtide.state.reporting.reporter import NULL_REPORTER, Reporter
from springtide.wire.source import InputSource
from springtide.wire.trace import read_placements

JOBS_MAX: Final = 100_000
BAR_WIDTH: Final = 20


class TooManyRunsError(SpringtideError):
    """The request exceeds `JOBS_MAX` runs."""


class BenchTrace(msgspec.Struct, frozen=True, kw_only=True):
    """A pod list and its recorded placements, if any."""

    name: str
    pods: InputSource
    placements: InputSource | None = None


class BenchRequest(msgspec.Struct, frozen=True, kw_only=True):
    """The policies, traces and arrival orders to measure. `done_by` describes the workers."""

    nodes: InputSource
    traces: tuple[BenchTrace, ...]
    policies: tuple[str, ...]
    tune: float
    seeds: range
    recording: RecordedOrder | None = None
    repeat: int = 1
    outputs: JobOutputs = JobOutputs()
    done_by: str = "this process"


class BenchResult(msgspec.Struct, frozen=True, kw_only=True):
    """The report and the job results, in the same order."""

    report: BenchReport
    results: tuple[BenchJobResult, ...]


def run(request: BenchRequest, sweep: Sweep, *, reporter: Reporter = NULL_REPORTER) -> BenchResult:
    """Run the benchmark.

    Raises `TooManyRunsError`, `SweepError` and the errors of an invalid trace.
    """
    reporter.progress.begin("Reading the traces")
    jobs = _jobs(request)
    _validate_input(request)
    results = _run_jobs(jobs, sweep, reporter)
    runs = tuple(result.report for result in results)
    means = aggregate_runs(runs)
    check_reports = tuple(_checks(request, results, means)) if request.outputs.is_checked else ()
    report = BenchReport(
        summary=summarize(runs, means, check_reports),
        reference=REFERENCE_CAVEAT,
        done_by=request.done_by,
        runs=runs,
        spreads=means,
        checks=check_reports,
    )
    return BenchResult(report=report, results=results)


def _jobs(request: BenchRequest) -> list[BenchJob]:
    orders = _orders(request)
    count = len(request.traces) * len(request.policies) * len(orders)
    if count > JOBS_MAX:
        raise TooManyRunsError(f"{count:,} runs exceed the limit of {JOBS_MAX:,}. Use fewer seeds.")
    return [
        BenchJob(
            trace=trace.name,
            policy=policy,
            order=order,
            nodes=request.nodes,
            pods=trace.pods,
            repeat=request.repeat,
            outputs=request.outputs,
        )
        for trace in request.traces
        for policy in request.policies
        for order in orders
    ]


def _orders(request: BenchRequest) -> list[ArrivalOrder]:
    if request.recording is not None:
        return [ArrivalOrder(recording=request.recording)]
    return [ArrivalOrder(seed=seed, tune=request.tune) for seed in request.seeds]


def _validate_input(request: BenchRequest) -> None:
    """Decode every file once, so that invalid input fails before any worker starts."""
    first = _orders(request)[0]
    for trace in request.traces:
        build_workload(first, *read_trace(request.nodes, trace.pods))
        _recorded(trace)


def _run_jobs(
    jobs: Sequence[BenchJob], sweep: Sweep, reporter: Reporter
) -> tuple[BenchJobResult, ...]:
    reporter.progress.begin(progress_bar(0, len(jobs)))
    results: dict[int, BenchJobResult] = {}
    for number, result in sweep.map_unordered(run_job, jobs):
        results[number] = result
        reporter.progress.begin(progress_bar(len(results), len(jobs)))
        report = result.report
        reporter.tell(
            LogLevel.DECISION,
            "replayed",
            run=jobs[number].name,
            allocated_pct=round(report.gpu_pct, 2),
            failed=report.failed,
            pods_per_s=round(report.pods_per_s),
        )
    return tuple(results[number] for number in range(len(jobs)))


def progress_bar(done: int, total: int) -> str:
    """Return an ASCII progress bar."""
    bar = ("#" * (BAR_WIDTH * done // total)).ljust(BAR_WIDTH, ".")
    return f"Replaying [{bar}] {done:,} of {total:,} runs"


def _checks(
    request: BenchRequest, results: Sequence[BenchJobResult], means: Sequence[SpreadReport]
) -> Iterator[CheckReport]:
    runs = [result.report for result in results]
    recording = request.recording
    if recording is not None:
        yield from _parity(request, results)
        if recording.name == PRINTED_REPLAY:
            yield from parity.check_numbers(runs)
    else:
        yield from checks.check_means(means, conditions=_conditions(request, runs))
    yield from checks.check_invariants(results)
    yield from checks.check_baseline(means)


def _parity(request: BenchRequest, results: Sequence[BenchJobResult]) -> Iterator[CheckReport]:
    recorded = {}
    for trace in request.traces:
        if trace.placements is None:
            yield checks.skipped_check(
                f"placements on {trace.name}", "none are recorded for this arrival order"
            )
        else:
            source = trace.placements
            recorded[trace.name] = read_placements(source.data, source=source.name)
    yield from parity.check_placements(results, recorded)


def _recorded(trace: BenchTrace) -> parity.RecordedPlacements | None:
    source = trace.placements
    return None if source is None else read_placements(source.data, source=source.name)


def _conditions(request: BenchRequest, runs: Sequence[RunReport]) -> checks.RunConditions:
    return checks.RunConditions(seeds=request.seeds, tune=request.tune, gpus=runs[0].gpus)


def summarize(
    runs: Sequence[RunReport], spreads: Sequence[SpreadReport], checks: Sequence[CheckReport]
) -> str:
    """Return the report's summary: the best policy and the number of passed checks."""
    sentences = [_describe_run(runs[0])] if len(runs) == 1 else list(_describe_best(spreads))
    if checks:
        passed = sum(check.state == "passed" for check in checks)
        failed = sum(check.state == "failed" for check in checks)
        sentences.append(f"{passed} of {passed + failed} checks passed.")
    return " ".join(sentences)


def _describe_run(run: RunReport) -> str:
    return (
        f"{run.policy} places {run.placed:,} of {run.pods:,} pods of {run.trace} and allocates "
        f"{run.gpu_pct:.2f}% of its GPUs."
    )


def _describe_best(spreads: Sequence[SpreadReport]) -> Iterator[str]:
    by_trace: dict[str, list[SpreadReport]] = {}
    for spread in spreads:
        by_trace.setdefault(spread.trace, []).append(spread)
    for trace, trace_spreads in by_trace.items():
        best, *rest = sorted(trace_spreads, key=lambda spread: -spread.gpu_pct.mean)
        text = f"{best.policy} allocates {best.gpu_pct.mean:.2f}% of the GPUs of {trace}"
        if rest:
            lead = best.gpu_pct.mean - rest[0].gpu_pct.mean
            text += f", {lead:.2f} points more than the runner-up, {rest[0].policy}"
        yield f"{text}."


def aggregate_runs(runs: Sequence[RunReport]) -> tuple[SpreadReport, ...]:
    """Aggregate across seeds: one entry per trace and policy, in run order."""
    grouped: dict[tuple[str, str], list[RunReport]] = {}
    for run in runs:
        grouped.setdefault((run.trace, run.policy), []).append(run)
    return tuple(map(_aggregate, grouped.values()))


def mean_and_sd(values: Sequence[float]) -> Spread:
    mean = math.fsum(values) / len(values)
    if len(values) == 1:
        return Spread(mean=mean, sd=None)
    squares = math.fsum((value - mean) ** 2 for value in values)
    return Spread(mean=mean, sd=math.sqrt(squares / (len(values) - 1)))


def _aggregate(runs: Sequence[RunReport]) -> SpreadReport:
    def spread(value: Callable[[RunReport], float]) -> Spread:
        return mean_and_sd([value(run) for run in runs])

    first = runs[0]
    pods_per_s = spread(lambda run: run.pods_per_s)
    reference = REFERENCES.get(first.policy) if is_published(first) else None
    return SpreadReport(
        trace=first.trace,
        policy=first.policy,
        runs=len(runs),
        pods=spread(lambda run: run.pods),
        alloc_pct={level: _allocation_at(level, runs) for level in first.alloc_pct},
        gpu_pct=spread(lambda run: run.gpu_pct),
        cpu_pct=spread(lambda run: run.cpu_pct),
        mem_pct=spread(lambda run: run.mem_pct),
        gpus_touched_pct=spread(lambda run: run.gpus_touched_pct),
        frag_pct_of_capacity=spread(lambda run: run.frag_pct_of_capacity),
        frag_pct_of_idle=spread(lambda run: run.frag_pct_of_idle),
        failed=spread(lambda run: run.failed),
        schedule_s=spread(lambda run: run.schedule_s),
        pods_per_s=pods_per_s,
        pods_per_cpu_s=spread(lambda run: run.pods_per_cpu_s),
        decision_us_p50=spread(lambda run: run.decision_us.p50),
        decision_us_p99=spread(lambda run: run.decision_us.p99),
        peak_rss_mib=spread(lambda run: run.peak_rss_mib),
        times_as_shipped=pods_per_s.mean / reference.as_shipped if reference else None,
        times_report_off=pods_per_s.mean / reference.report_off if reference else None,
    )


def is_published(run: RunReport) -> bool:
    """Return whether the run is on the trace and the cluster on which the reference was timed."""
    return run.trace == DEFAULT and run.gpus == GPUS


def _allocation_at(arrival_pct: str, runs: Sequence[RunReport]) -> Spread | None:
    values = [value for run in runs if (value := run.alloc_pct[arrival_pct]) is not None]
    return mean_and_sd(values) if len(values) == len(runs) else None
