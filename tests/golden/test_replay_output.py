"""Golden output of `springtide replay` in every format and two widths."""

from pathlib import Path
from typing import Final

import click
import msgspec
import pytest

from springtide.apps.replay import ReplayReport
from springtide.cli.main import run
from springtide.cli.output.layout import TableStyle
from springtide.cli.output.progress import CommandTimings
from springtide.cli.replay.table import render
from tests.golden.expected import ROOT, assert_golden, without_timings

EXAMPLES: Final = ROOT / "examples"
GOLDEN: Final = Path(__file__).resolve().parent / "replay"
SUFFIXES: Final = {
    "table": "table.txt",
    "wide": "wide.txt",
    "json": "json",
    "yaml": "yaml",
    "csv": "csv",
    "name": "name",
}
POLICIES: Final = ("--policy", "binpack/binpack", "--against", "spread/spread")


@pytest.mark.sampled
@pytest.mark.parametrize("output", SUFFIXES)
def test_every_format_matches_golden(output: str, capsys: pytest.CaptureFixture[str]) -> None:
    code = run(["replay", str(EXAMPLES / "spread-out"), *POLICIES, "-o", output])

    printed = capsys.readouterr()
    assert_golden(GOLDEN / f"spread-out.{SUFFIXES[output]}", without_timings(printed.out))
    assert printed.err == ""
    assert code == 1


@pytest.mark.parametrize("example", ["card-memory", "gang", "npu-modules", "warm-group"])
def test_other_examples_match_golden(example: str, capsys: pytest.CaptureFixture[str]) -> None:
    run(["replay", str(EXAMPLES / example), *POLICIES])

    printed = capsys.readouterr()
    assert_golden(GOLDEN / f"{example}.table.txt", without_timings(printed.out))


@pytest.mark.parametrize("width", [80, 160])
@pytest.mark.parametrize(
    ("example", "policy", "against"),
    [
        ("spread-out", "binpack/spread", "recorded"),
        ("warm-group", "fragmentation/fragmentation", "spread/topology-aware"),
    ],
)
def test_table_at_fixed_width_matches_golden(
    example: str, policy: str, against: str, width: int, capsys: pytest.CaptureFixture[str]
) -> None:
    run(["replay", str(EXAMPLES / example), "--policy", policy, "--against", against, "-o", "json"])

    report = msgspec.json.decode(capsys.readouterr().out, type=ReplayReport)
    times = CommandTimings(reading_s=0.0, computing_s=0.0)
    text = click.unstyle(render(report, times, TableStyle(width=width)))
    assert_golden(GOLDEN / f"{example}.{width}.txt", f"{text}\n")
    assert max(map(len, text.splitlines())) <= width
