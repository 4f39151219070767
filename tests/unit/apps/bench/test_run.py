"""Benchmark job selection, report order and checks."""

from collections.abc import Callable, Iterator, Sequence

import msgspec
import pytest

from springtide.apps.bench.run import BenchResult, BenchTrace, TooManyRunsError, progress_bar, run
from springtide.base.progress import NullProgress
from springtide.base.verbosity import LogLevel
from springtide.edge.sweep import InProcessSweep
from springtide.edge.sweep.port import JobT, ResultT
from springtide.engine.trace import UnusableTraceError
from springtide.state.reporting.reporter import Reporter
from springtide.wire.source import InputSource
from tests.support.builders.bench_jobs import request


class ReversedSweep:
    """A sweep that finishes the last job first."""

    def map_unordered(
        self, perform: Callable[[JobT], ResultT], jobs: Sequence[JobT]
    ) -> Iterator[tuple[int, ResultT]]:
        for number in reversed(range(len(jobs))):
            yield number, perform(jobs[number])


class UnusedSweep:
    """A sweep that must not be called."""

    def map_unordered(
        self, perform: Callable[[JobT], ResultT], jobs: Sequence[JobT]
    ) -> Iterator[tuple[int, ResultT]]:
        raise AssertionError(jobs)


class RecordingProgress(NullProgress):
    """Records progress events."""

    def __init__(self) -> None:
        self.phases: list[str] = []
        self.fields: list[dict[str, str | float]] = []

    def begin(self, phase: str) -> None:
        self.phases.append(phase)

    def __call__(self, level: LogLevel, event: str, **fields: str | float) -> None:
        self.fields.append(fields)

    def hears(self, level: LogLevel) -> bool:
        return True


def run_keys(outcome: BenchResult) -> list[tuple[str, int | None]]:
    return [(report.policy, report.seed) for report in outcome.report.runs]


@pytest.mark.exhaustive
def test_every_policy_runs_in_every_order() -> None:
    outcome = run(request("fgd", "random"), InProcessSweep())

    assert run_keys(outcome) == [("fgd", 1), ("fgd", 2), ("random", 1), ("random", 2)]
    assert [spread.runs for spread in outcome.report.spreads] == [2, 2]


@pytest.mark.exhaustive
def test_results_are_reported_in_request_order() -> None:
    forward, backward = (
        run(request("fgd", "random"), InProcessSweep()),
        run(request("fgd", "random"), ReversedSweep()),
    )

    assert run_keys(forward) == run_keys(backward)
    assert [result.cells for result in forward.results] == [
        result.cells for result in backward.results
    ]


def test_reporter_receives_every_run() -> None:
    recorder = RecordingProgress()

    run(request("fgd"), InProcessSweep(), reporter=Reporter(recorder, recorder))

    assert recorder.phases[0] == "Reading the traces"
    assert recorder.phases[-1] == "Replaying [####################] 2 of 2 runs"
    assert [entry["run"] for entry in recorder.fields] == [
        "fgd on own, seed 1",
        "fgd on own, seed 2",
    ]


@pytest.mark.parametrize(
    ("done", "drawn"),
    [(0, "[....................] 0 of 90"), (89, "[###################.] 89 of 90")],
)
def test_a_bar_is_full_only_at_the_end(done: int, drawn: str) -> None:
    assert progress_bar(done, 90) == f"Replaying {drawn} runs"


def test_unusable_trace_is_rejected_before_any_job_runs() -> None:
    valid = request("fgd")
    pods = InputSource("cpu.csv", b"name,cpu_milli,memory_mib,num_gpu,gpu_milli\na,1000,1,0,0\n")
    broken = msgspec.structs.replace(valid, traces=(*valid.traces, BenchTrace(name="b", pods=pods)))

    with pytest.raises(UnusableTraceError, match="No pod requests a GPU"):
        run(broken, UnusedSweep())


def test_rejects_more_runs_than_the_sweep_limit() -> None:
    with pytest.raises(TooManyRunsError, match="Use fewer seeds"):
        run(request("fgd", "random", seeds=range(60_000)), UnusedSweep())


@pytest.mark.exhaustive
def test_invariants_of_a_custom_trace_are_checked() -> None:
    report = run(request("fgd", "first-fit"), InProcessSweep()).report

    assert [(check.name, check.state) for check in report.checks] == [
        ("invariants on own", "passed"),
        ("prod against first-fit on own", "skipped"),
    ]
    assert not report.fails
    assert report.summary.endswith("1 of 1 checks passed.")
