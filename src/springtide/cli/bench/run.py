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


def execute(args: BenchArgs, output: BenchOutput) -> int:
    """Run the benchmark, write its output and return the exit code."""
    # Fail before the benchmark runs rather than after it.
    for path in output.files:
        check_writable(path)
    if output.plots:
        plot.require_matplotlib()
    clock = MachineClock()
    started_s = clock.monotonic_s()
    with open_reporter(output.verbosity) as reporter:
        request, runner = _request(args, output)
        try:
            outcome = run(request, runner, reporter=reporter)
        except (sweep.DaskUnreachableError, sweep.WorkerDiedError) as error:
            raise CommandError(str(error), UNREACHABLE) from error
        reporter.progress.begin("Writing")
        _write(outcome, output)
    _print(outcome, output, elapsed_s=clock.monotonic_s() - started_s)
    return FAILED if outcome.report.fails else 0


def _request(args: BenchArgs, output: BenchOutput) -> tuple[BenchRequest, sweep.Sweep]:
    traces = bench_trace.load_traces(args.traces, args.pods)
    recording = None
    if args.replay is not None:
        recording = bench_trace.load_recording(args.replay)
        if args.is_checked:
            traces = [_with_placements(trace, args.replay) for trace in traces]
    job_count = len(traces) * len(args.policies) * (1 if recording else len(args.seeds))
    runner, done_by = _sweep(args, job_count)
    outputs = JobOutputs(
        has_steps=output.curve is not None,
        has_cells=output.placements is not None or recording is not None,
        is_checked=args.is_checked,
    )
    request = BenchRequest(
        nodes=bench_trace.load_nodes(args.nodes),
        traces=tuple(traces),
        policies=args.policies,
        tune=args.tune,
        seeds=args.seeds,
        recording=recording,
        repeat=args.repeat,
        outputs=outputs,
        done_by=done_by,
    )
    return request, runner


def _with_placements(trace: BenchTrace, prefix: str) -> BenchTrace:
    placements = bench_trace.load_placements(prefix, trace.name)
    return msgspec.structs.replace(trace, placements=placements)


def _sweep(args: BenchArgs, jobs: int) -> tuple[sweep.Sweep, str]:
    if args.dask is not None:
        return sweep.DaskSweep(args.dask), f"the Dask cluster at {args.dask}"
    workers = min(args.workers or cores(), jobs)
    if workers == 1:
        return sweep.InProcessSweep(), "one process"
    return sweep.ProcessSweep(workers), f"{workers} processes"


def _print(outcome: BenchResult, output: BenchOutput, *, elapsed_s: float) -> None:
    terminal = standard_output()
    if output.is_json:
        terminal.write(formats.as_json(outcome.report))
    else:
        style = table.BenchStyle(width=terminal.width)
        terminal.write(table.render(outcome.report, elapsed_s, style))


def _write(outcome: BenchResult, output: BenchOutput) -> None:
    if output.json_file is not None:
        write(output.json_file, f"{formats.as_json(outcome.report)}\n".encode())
    if output.curve is not None:
        write_parts(output.curve, _encode(csv_export.step_lines(outcome.results)))
    if output.placements is not None:
        cells = {result.report.policy: result.cells or () for result in outcome.results}
        write_parts(output.placements, _encode(csv_export.placement_lines(cells)))
    if output.plots:
        policy_bands = bands.bands(outcome.results)
        for path in output.plots:
            image_format = path.lower().rpartition(".")[2]
            write(path, plot.render(policy_bands, image_format=image_format))


def _encode(lines: Iterable[str]) -> Iterator[bytes]:
    return (line.encode() for line in lines)
