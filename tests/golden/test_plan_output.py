"""Golden output of `springtide plan` for every example."""

from io import BytesIO
from pathlib import Path

import click
import pytest

from springtide.apps.plan.run import PlanRequest
from springtide.apps.plan.run import run as plan
from springtide.cli.main import run
from springtide.cli.output.layout import TableStyle
from springtide.cli.output.progress import CommandTimings
from springtide.cli.plan import table
from springtide.edge.files import read
from springtide.edge.machine import SeededRng
from springtide.wire.documents import decode
from tests.golden.expected import FOLDERS, assert_golden, without_timings
from tests.support.fakes.clock import FixedClock

GOLDEN = Path(__file__).resolve().parent / "plan"
TIMES = CommandTimings(reading_s=0, computing_s=0)
# Examples with unsatisfied pods exit with 1, all others with 0.
UNSATISFIED = {
    "ml-platform",
    "warm-group",
    "aks-template-too-large",
    "aks-template-unregistered",
    "device-claims",
    "gang",
    "namespace-quota",
}
SUFFIXES = {
    "table": "table.txt",
    "wide": "wide.txt",
    "json": "json",
    "yaml": "yaml",
    "name": "name",
}


@pytest.mark.exhaustive
@pytest.mark.parametrize("output", ["table", "json"])
@pytest.mark.parametrize("example", FOLDERS)
def test_every_example_matches_golden(
    example: str, output: str, capsys: pytest.CaptureFixture[str]
) -> None:
    code = run(["plan", str(FOLDERS[example]), "-o", output])

    printed = capsys.readouterr()
    assert_golden(GOLDEN / f"{example}.{SUFFIXES[output]}", without_timings(printed.out))
    assert printed.err == ""
    assert code == (1 if example in UNSATISFIED else 0)


@pytest.mark.parametrize("output", ["wide", "yaml", "name"])
def test_other_formats_match_golden(output: str, capsys: pytest.CaptureFixture[str]) -> None:
    run(["plan", str(FOLDERS["warm-group"]), "-o", output])

    printed = capsys.readouterr()
    assert_golden(GOLDEN / f"warm-group.{SUFFIXES[output]}", without_timings(printed.out))


@pytest.mark.exhaustive
@pytest.mark.parametrize("width", [80, 160])
@pytest.mark.parametrize("example", FOLDERS)
def test_table_at_fixed_width_matches_golden(example: str, width: int) -> None:
    decoded = decode(read((str(FOLDERS[example]),), BytesIO()))
    report = plan(decoded, PlanRequest(), clock=FixedClock(), rng=SeededRng(0))

    printed = click.unstyle(table.render(report, TIMES, TableStyle(width=width)))
    assert_golden(GOLDEN / f"{example}.{width}.txt", f"{printed}\n")
