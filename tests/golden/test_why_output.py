"""Golden output of `springtide why` for every example, at two widths."""

from io import BytesIO

import click
import pytest

from springtide.apps.why.request import WhyRequest
from springtide.apps.why.run import run
from springtide.apps.why.selection.pod_names import PodSelection
from springtide.cli import main
from springtide.cli.output.layout import ROWS_MAX, TableStyle
from springtide.cli.output.progress import CommandTimings
from springtide.cli.why import table as why_table
from springtide.edge.files import read
from springtide.edge.machine import MachineWallClock
from springtide.wire.documents import decode
from tests.golden.expected import FOLDERS, ROOT, assert_golden, without_timings
from tests.support.fakes.clock import FixedClock

GOLDEN = ROOT / "tests" / "golden" / "why"
WARM = FOLDERS["warm-group"]
TIMES = CommandTimings(reading_s=0, computing_s=0)
NOW_S = 1_800_000_000


@pytest.fixture(autouse=True)
def fixed_ages(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(MachineWallClock, "unix_s", lambda _: NOW_S)


def table(
    example: str, *, width: int, pods: tuple[str, ...] = (), has_all_nodes: bool = False
) -> str:
    """Render the table of an example at a terminal width, without colours."""
    decoded = decode(read((str(FOLDERS[example]),), BytesIO()))
    request = WhyRequest(
        names=PodSelection(pods=pods),
        tells_all_nodes=has_all_nodes,
        waiting_max=ROWS_MAX,
        is_brief=not has_all_nodes,
    )
    report = run(decoded, request, clock=FixedClock())
    text = why_table.render(report, TIMES, TableStyle(width=width), shows_all_nodes=has_all_nodes)
    return click.unstyle(text) + "\n"


@pytest.mark.exhaustive
@pytest.mark.parametrize("width", [80, 160])
@pytest.mark.parametrize("example", FOLDERS)
def test_every_example_matches_golden(example: str, width: int) -> None:
    printed = table(example, width=width)

    assert_golden(GOLDEN / f"{example}.{width}.txt", printed)


@pytest.mark.parametrize("width", [80, 160])
def test_all_nodes_table_matches_golden(width: int) -> None:
    printed = table("warm-group", width=width, pods=("team-b/big-0",), has_all_nodes=True)

    assert_golden(GOLDEN / f"all-nodes.{width}.txt", printed)


@pytest.mark.sampled
@pytest.mark.parametrize("output", ["wide", "json", "yaml", "name"])
def test_other_formats_match_golden(output: str, capsys: pytest.CaptureFixture[str]) -> None:
    main.run(["why", "-f", str(WARM), "-o", output])

    printed = capsys.readouterr()
    assert_golden(GOLDEN / f"warm-group.{output}", without_timings(printed.out))


def test_all_nodes_json_matches_golden(capsys: pytest.CaptureFixture[str]) -> None:
    main.run(["why", "team-a/train-0", "-f", str(WARM), "--all-nodes", "-o", "json"])

    assert_golden(GOLDEN / "all-nodes.json", without_timings(capsys.readouterr().out))
