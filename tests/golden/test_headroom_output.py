"""Golden output of `springtide headroom` in every format and two widths."""

from pathlib import Path
from typing import Final

import click
import msgspec
import pytest

from springtide.apps.headroom import HeadroomReport
from springtide.cli.headroom import chart
from springtide.cli.headroom.table import render
from springtide.cli.main import run
from springtide.cli.output.layout import TableStyle
from springtide.cli.output.progress import CommandTimings
from tests.golden.expected import ROOT, assert_golden, without_timings

EXAMPLES: Final = ROOT / "examples"
GOLDEN: Final = Path(__file__).resolve().parent / "headroom"
SUFFIXES: Final = {
    "table": "table.txt",
    "wide": "wide.txt",
    "json": "json",
    "yaml": "yaml",
    "csv": "csv",
    "name": "name",
}


@pytest.mark.sampled
@pytest.mark.parametrize("output", SUFFIXES)
def test_every_format_matches_golden(output: str, capsys: pytest.CaptureFixture[str]) -> None:
    code = run(["headroom", str(EXAMPLES / "warm-group"), "-o", output])

    printed = capsys.readouterr()
    assert_golden(GOLDEN / f"warm-group.{SUFFIXES[output]}", without_timings(printed.out))
    assert printed.err == ""
    assert code == 0


@pytest.mark.parametrize("example", ["card-memory", "cold-zero", "gang", "scheduler-profiles"])
def test_other_examples_match_golden(example: str, capsys: pytest.CaptureFixture[str]) -> None:
    run(["headroom", str(EXAMPLES / example)])

    printed = capsys.readouterr()
    assert_golden(GOLDEN / f"{example}.table.txt", without_timings(printed.out))


@pytest.mark.parametrize("width", [80, 160])
def test_table_with_chart_matches_golden(width: int, capsys: pytest.CaptureFixture[str]) -> None:
    run(["headroom", str(EXAMPLES / "warm-group"), "-o", "json"])

    report = msgspec.json.decode(capsys.readouterr().out, type=HeadroomReport)
    bars = chart.render(report, width=width)
    times = CommandTimings(reading_s=0.0, computing_s=0.0)
    text = click.unstyle(render(report, times, TableStyle(width=width), chart=bars))
    assert_golden(GOLDEN / f"warm-group.{width}.txt", f"{text}\n")
    assert max(map(len, text.splitlines())) <= width


def test_svg_chart_matches_golden(tmp_path: Path) -> None:
    path = tmp_path / "chart.svg"

    run(["headroom", str(EXAMPLES / "warm-group"), "-o", "name", "--svg", str(path)])

    assert_golden(GOLDEN / "warm-group.svg", path.read_text(encoding="utf-8"))
