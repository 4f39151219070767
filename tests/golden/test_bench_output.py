"""Golden output of `springtide bench openb`, without timings and machine details."""

from pathlib import Path
from typing import Final

import click
import msgspec
import pytest

from springtide.apps.bench.report import BenchReport
from springtide.apps.bench.run import aggregate_runs, run
from springtide.cli.bench import table
from springtide.cli.output import formats
from springtide.edge.sweep import InProcessSweep
from tests.golden.expected import assert_golden
from tests.support.builders.bench_jobs import request, with_fixed_timings

GOLDEN: Final = Path(__file__).resolve().parent / "bench"


def report(*policies: str, seeds: range = range(1, 4)) -> BenchReport:
    """The report of runs that all took the same time."""
    found = run(request(*policies, seeds=seeds), InProcessSweep()).report
    runs = tuple(map(with_fixed_timings, found.runs))
    return msgspec.structs.replace(found, runs=runs, spreads=aggregate_runs(runs))


@pytest.mark.parametrize("width", [80, 160])
def test_a_terminal_shows_the_recorded_table(width: int) -> None:
    text = table.render(report("fgd", "hami-binpack", "random"), 1.5, table.BenchStyle(width=width))

    shown = click.unstyle(text)
    assert_golden(GOLDEN / f"own-trace.{width}.txt", f"{shown}\n")
    assert max(map(len, shown.splitlines())) <= width


def test_one_run_is_told_without_a_spread() -> None:
    text = table.render(report("fgd", seeds=range(1, 2)), 1.5, table.BenchStyle(width=None))

    assert_golden(GOLDEN / "own-trace.one.txt", f"{click.unstyle(text)}\n")


def test_programs_read_the_recorded_document() -> None:
    text = formats.as_json(report("fgd", "random", seeds=range(1, 3)))

    assert_golden(GOLDEN / "own-trace.json", f"{text}\n")


def test_a_busy_machine_is_told_as_the_reason_for_low_rates() -> None:
    found = report("fgd")
    runs = tuple(msgspec.structs.replace(each, cpu_s=each.schedule_s / 3) for each in found.runs)

    text = table.render(
        msgspec.structs.replace(found, runs=runs), 1.5, table.BenchStyle(width=None)
    )

    assert "wall time was 3.0 times CPU time" in text
