"""Runs `springtide bench` and writes its output."""

from collections.abc import Iterable, Iterator
from functools import partial

import msgspec

from springtide.apps.bench import bands, csv_export
from springtide.apps.bench.jobs import JobOutputs
from springtide.apps.bench.run import BenchRequest, BenchResult, BenchTrace, run
from springtide.cli.bench import plot, table
from springtide.cli.bench.trace import load_nodes, load_placements, load_recording, load_traces
from springtide.cli.exit_codes import UNREACHABLE, CommandError
from springtide.cli.flags import Flags
from springtide.cli.output.formats import DisplayFlags, as_json, print_report
from springtide.cli.output.progress import open_reporter
from springtide.cli.output_files import check_outputs
from springtide.edge import sweep
from springtide.edge.files import check_writable, write, write_parts
from springtide.edge.machine import MachineClock, cores
from springtide.wire.source import InputSource

FAILED = 1


class FileFlags(Flags, frozen=True):
    """The files to write."""

    json_file: str | None
    curve: str | None
    placements: str | None
    plots: tuple[str, ...]

    @property
    def paths(self) -> tuple[str, ...]:
        named = (self.json_file, self.curve, self.placements)
        return (*(path for path in named if path is not None), *self.plots)


class BenchFlags(Flags, frozen=True):
    display: DisplayFlags
    files: FileFlags
    policies: tuple[str, ...]
    traces: tuple[str, ...]
    pods: tuple[str, ...]
    nodes: str | None
    tune: float
    seeds: range
    replay: str | None
    repeat: int
    check: bool
    workers: int | None
    dask: str | None


def execute(flags: BenchFlags) -> int:
    """Run the benchmark, write its output and return the exit code."""
    # Fail before the benchmark runs rather than after it.
    for path in flags.files.paths:
        check_writable(path)
    if flags.files.plots:
        plot.require_matplotlib()
    clock = MachineClock()
    started_s = clock.monotonic_s()
    with open_reporter(flags.display.verbosity) as reporter:
        request, runner = _request(flags)
        _check_outputs(flags.files, request)
        try:
            outcome = run(request, runner, reporter=reporter)
        except (sweep.DaskUnreachableError, sweep.WorkerDiedError) as error:
            raise CommandError(str(error), UNREACHABLE) from error
        reporter.progress.begin("Writing")
        _write(outcome, flags.files)
    render = partial(table.render, outcome.report, clock.monotonic_s() - started_s)
    print_report(
        outcome.report,
        flags.display,
        table=lambda style: render(table.BenchStyle(width=style.width)),
    )
    return FAILED if outcome.report.fails else 0


def _request(flags: BenchFlags) -> tuple[BenchRequest, sweep.Sweep]:
    traces = load_traces(flags.traces, flags.pods)
    recording = None
    if flags.replay is not None:
        recording = load_recording(flags.replay)
        if flags.check:
            traces = [_with_placements(trace, flags.replay) for trace in traces]
    job_count = len(traces) * len(flags.policies) * (1 if recording else len(flags.seeds))
    runner, done_by = _sweep(flags, job_count)
    outputs = JobOutputs(
        has_steps=flags.files.curve is not None,
        has_cells=flags.files.placements is not None or recording is not None,
        is_checked=flags.check,
    )
    request = BenchRequest(
        nodes=load_nodes(flags.nodes),
        traces=tuple(traces),
        policies=flags.policies,
        tune=flags.tune,
        seeds=flags.seeds,
        recording=recording,
        repeat=flags.repeat,
        outputs=outputs,
        done_by=done_by,
    )
    return request, runner


def _check_outputs(files: FileFlags, request: BenchRequest) -> None:
    """Only the request knows the bundled files, and those that `--replay` leads to."""
    sources: list[InputSource | None] = [request.nodes]
    for trace in request.traces:
        sources += (trace.pods, trace.placements)
    if request.recording is not None:
        sources += (request.recording.arrivals, request.recording.ranks)
    outputs: dict[str, Iterable[str | None]] = {
        "--json": [files.json_file],
        "--curve": [files.curve],
        "--placements": [files.placements],
        "--plot": files.plots,
    }
    check_outputs(outputs, also_read=[source.name for source in sources if source is not None])


def _with_placements(trace: BenchTrace, prefix: str) -> BenchTrace:
    placements = load_placements(prefix, trace.name)
    return msgspec.structs.replace(trace, placements=placements)


def _sweep(flags: BenchFlags, jobs: int) -> tuple[sweep.Sweep, str]:
    if flags.dask is not None:
        return sweep.DaskSweep(flags.dask), f"the Dask cluster at {flags.dask}"
    workers = min(flags.workers or cores(), jobs)
    if workers == 1:
        return sweep.InProcessSweep(), "one process"
    return sweep.ProcessSweep(workers), f"{workers} processes"


def _write(outcome: BenchResult, files: FileFlags) -> None:
    if files.json_file is not None:
        write(files.json_file, f"{as_json(outcome.report)}\n".encode())
    if files.curve is not None:
        write_parts(files.curve, _encode(csv_export.step_lines(outcome.results)))
    if files.placements is not None:
        cells = {result.report.policy: result.cells or () for result in outcome.results}
        write_parts(files.placements, _encode(csv_export.placement_lines(cells)))
    if files.plots:
        policy_bands = bands.bands(outcome.results)
        for path in files.plots:
            image_format = path.lower().rpartition(".")[2]
            write(path, plot.render(policy_bands, image_format=image_format))


def _encode(lines: Iterable[str]) -> Iterator[bytes]:
    return (line.encode() for line in lines)
