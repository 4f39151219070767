"""Golden output of `springtide headroom` in every format and two widths."""

from pathlib import Path
from typing import Final

import click
import pytest

from springtide.cli.headroom import chart as headroom_chart
from springtide.cli.headroom.run import HeadroomArgs, build_report
from springtide.cli.headroom.table import HeadroomStyle, HeadroomTimings, render
from springtide.cli.main import run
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
def test_table_with_chart_matches_golden(width: int) -> None:
    args = HeadroomArgs(
        paths=(str(EXAMPLES / "warm-group"),),
        shapes_max=10,
        node_policy="binpack",
        device_policy="spread",
    )

    report, _ = build_report(args)

    chart = headroom_chart.render(report, width=width)
    times = HeadroomTimings(reading_s=0.0, evaluating_s=0.0)
    text = click.unstyle(render(report, times, HeadroomStyle(width=width), chart=chart))
    assert_golden(GOLDEN / f"warm-group.{width}.txt", f"{text}\n")
    assert max(map(len, text.splitlines())) <= width


def test_svg_chart_matches_golden(tmp_path: Path) -> None:
    path = tmp_path / "chart.svg"

    run(["headroom", str(EXAMPLES / "warm-group"), "-o", "name", "--svg", str(path)])

    assert_golden(GOLDEN / "warm-group.svg", path.read_text(encoding="utf-8"))
