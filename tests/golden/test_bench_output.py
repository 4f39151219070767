"""Golden output of `springtide bench openb`, without timings and machine details."""

from functools import cache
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


@cache
def report(*policies: str, seeds: range = range(1, 4)) -> BenchReport:
    """The report of runs that all took the same time."""
    original = run(request(*policies, seeds=seeds), InProcessSweep()).report
    runs = tuple(map(with_fixed_timings, original.runs))
    return msgspec.structs.replace(original, runs=runs, spreads=aggregate_runs(runs))


@pytest.mark.exhaustive
@pytest.mark.parametrize("width", [80, 160])
def test_table_matches_golden(width: int) -> None:
    text = table.render(report("fgd", "hami-binpack", "random"), 1.5, table.BenchStyle(width=width))

    plain = click.unstyle(text)
    assert_golden(GOLDEN / f"own-trace.{width}.txt", f"{plain}\n")
    assert max(map(len, plain.splitlines())) <= width


def test_table_of_a_single_run_has_no_spread() -> None:
    text = table.render(report("fgd", seeds=range(1, 2)), 1.5, table.BenchStyle(width=None))

    assert_golden(GOLDEN / "own-trace.one.txt", f"{click.unstyle(text)}\n")


@pytest.mark.exhaustive
def test_json_matches_golden() -> None:
    text = formats.as_json(report("fgd", "random", seeds=range(1, 3)))

    assert_golden(GOLDEN / "own-trace.json", f"{text}\n")


@pytest.mark.exhaustive
def test_table_warns_when_wall_time_exceeds_cpu_time() -> None:
    original = report("fgd")
    runs = tuple(
        msgspec.structs.replace(result, cpu_s=result.schedule_s / 3) for result in original.runs
    )

    text = table.render(
        msgspec.structs.replace(original, runs=runs), 1.5, table.BenchStyle(width=None)
    )

    assert "wall time was 3.0 times CPU time" in text
