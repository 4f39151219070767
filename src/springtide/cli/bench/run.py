"""Runs `springtide bench` and writes its output."""

from collections.abc import Iterable, Iterator

import msgspec

from springtide.apps.bench import bands, csv_export
from springtide.apps.bench.jobs import JobOutputs
from springtide.apps.bench.run import BenchRequest, BenchResult, BenchTrace, run
from springtide.cli.bench import plot, table
from springtide.cli.bench import trace as bench_trace
from springtide.cli.exit_codes import UNREACHABLE, CommandError
from springtide.cli.output import formats
from springtide.cli.output.progress import open_reporter
from springtide.cli.output.terminal import standard_output
from springtide.edge import sweep
from springtide.edge.files import check_writable, write, write_parts
from springtide.edge.machine import MachineClock, cores

FAILED = 1


class BenchArgs(msgspec.Struct, frozen=True, kw_only=True):
    """The input and parameters of a benchmark. `workers` defaults to one per core."""

    policies: tuple[str, ...]
    traces: tuple[str, ...]
    pods: tuple[str, ...] = ()
    nodes: str | None = None
    tune: float
    seeds: range
    replay: str | None = None
    repeat: int = 1
    is_checked: bool = False
    workers: int | None = None
    dask: str | None = None


class BenchOutput(msgspec.Struct, frozen=True, kw_only=True):
    is_json: bool = False
    json_file: str | None = None
    curve: str | None = None
    placements: str | None = None
    plots: tuple[str, ...] = ()
    verbosity: int = 0

    @property
    def files(self) -> tuple[str, ...]:
        """Return all output paths."""
        named = (self.json_file, self.curve, self.placements)
        return (*(path for path in named if path is not None), *self.plots)


def execute(question: BenchArgs, view: BenchOutput) -> int:
    """Run the benchmark, write its output and return the exit code."""
    # Fail before the benchmark runs rather than after it.
    for path in view.files:
        check_writable(path)
    if view.plots:
        plot.require_matplotlib()
    clock = MachineClock()
    started_s = clock.monotonic_s()
    with open_reporter(view.verbosity) as reporter:
        request, runner = _request(question, view)
        try:
            outcome = run(request, runner, onlooker=reporter)
        except (sweep.DaskUnreachableError, sweep.WorkerDiedError) as error:
            raise CommandError(str(error), UNREACHABLE) from error
        reporter.progress.begin("Writing")
        _write(outcome, view)
    _print(outcome, view, took_s=clock.monotonic_s() - started_s)
    return FAILED if outcome.report.fails else 0


def _request(question: BenchArgs, view: BenchOutput) -> tuple[BenchRequest, sweep.Sweep]:
    traces = bench_trace.load_traces(question.traces, question.pods)
    recording = None
    if question.replay is not None:
        recording = bench_trace.load_recording(question.replay)
        if question.is_checked:
            traces = [_with_placements(each, question.replay) for each in traces]
    job_count = len(traces) * len(question.policies) * (1 if recording else len(question.seeds))
    runner, done_by = _sweep(question, job_count)
    wanted = JobOutputs(
        has_steps=view.curve is not None,
        has_cells=view.placements is not None or recording is not None,
        is_checked=question.is_checked,
    )
    request = BenchRequest(
        nodes=bench_trace.load_nodes(question.nodes),
        traces=tuple(traces),
        policies=question.policies,
        tune=question.tune,
        seeds=question.seeds,
        recording=recording,
        repeat=question.repeat,
        wanted=wanted,
        done_by=done_by,
    )
    return request, runner


def _with_placements(trace: BenchTrace, prefix: str) -> BenchTrace:
    found = bench_trace.load_placements(prefix, trace.name)
    return msgspec.structs.replace(trace, placements=found)


def _sweep(question: BenchArgs, jobs: int) -> tuple[sweep.Sweep, str]:
    if question.dask is not None:
        return sweep.DaskSweep(question.dask), f"the Dask cluster at {question.dask}"
    workers = min(question.workers or cores(), jobs)
    if workers == 1:
        return sweep.InProcessSweep(), "one process"
    return sweep.ProcessSweep(workers), f"{workers} processes"


def _print(outcome: BenchResult, view: BenchOutput, *, took_s: float) -> None:
    terminal = standard_output()
    if view.is_json:
        terminal.write(formats.as_json(outcome.report))
    else:
        style = table.BenchStyle(width=terminal.width)
        terminal.write(table.render(outcome.report, took_s, style))


def _write(outcome: BenchResult, view: BenchOutput) -> None:
    if view.json_file is not None:
        write(view.json_file, f"{formats.as_json(outcome.report)}\n".encode())
    if view.curve is not None:
        write_parts(view.curve, _encode(csv_export.step_lines(outcome.answers)))
    if view.placements is not None:
        cells = {each.report.policy: each.cells or () for each in outcome.answers}
        write_parts(view.placements, _encode(csv_export.placement_lines(cells)))
    if view.plots:
        found = bands.bands(outcome.answers)
        for path in view.plots:
            form = path.lower().rpartition(".")[2]
            write(path, plot.render(found, form=form))


def _encode(lines: Iterable[str]) -> Iterator[bytes]:
    return (line.encode() for line in lines)
