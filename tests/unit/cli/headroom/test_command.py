"""`springtide headroom`: formats, charts and exit codes."""

import csv
import io
import json
from pathlib import Path
from xml.etree import ElementTree as ET

import click
import pytest

from springtide.apps.headroom.report import (
    AskReport,
    DevicesReport,
    HeadroomReport,
    LimitReport,
    PoolReport,
    PoolRoom,
)
from springtide.cli.headroom import chart, svg
from springtide.cli.headroom.table import render
from springtide.cli.main import run
from springtide.cli.output.layout import ROWS_MAX, TableStyle
from springtide.cli.output.progress import CommandTimings
from springtide.state.reporting.sections import InputReport, ProblemReport

EXAMPLE = str(Path(__file__).resolve().parents[4] / "examples" / "warm-group")
TIMES = CommandTimings(reading_s=0.084, computing_s=0.021)

Captured = pytest.CaptureFixture[str]


def devices(*, used: int = 500, free: tuple[int, ...] = (0, 0, 1, 0, 0, 1)) -> DevicesReport:
    """Return two cards of 1,000 MiB."""
    return DevicesReport(
        family="NVIDIA",
        type="NVIDIA-A<10",
        devices=2,
        unused=1,
        unhealthy=0,
        memory_mib=2000,
        memory_used_mib=used,
        cores=200,
        cores_used=10,
        slots=20,
        slots_used=1,
        free_memory=free,
    )


def report(*requests: AskReport, pools: tuple[PoolReport, ...] | None = None) -> HeadroomReport:
    """Return a report of one pool with two cards."""
    default_pools = (PoolReport(name="a&b", nodes=1, devices=(devices(),)),)
    return HeadroomReport(
        summary="1 of 2 devices is unused.",
        pools_by="group",
        asks=requests,
        pools=default_pools if pools is None else pools,
        input=InputReport(objects=3, kinds={"Node": 1}, nodes=1, pods=2, skipped=0),
    )


def request_report(name: str = "t/web", **fields: object) -> AskReport:
    defaults = {"source": "Pods", "text": "cpu=1", "requests": {"cpu": "1"}, "workloads": (name,)}
    return AskReport(name=name, **{**defaults, **fields})  # type: ignore[arg-type]  # any fields


def lines(result: HeadroomReport, style: TableStyle | None = None) -> list[str]:
    """Return the lines of the text without colour."""
    return click.unstyle(render(result, TIMES, style or TableStyle())).splitlines()


# Text


def test_summary_comes_first_and_timing_last_in_wide_output() -> None:
    text = lines(report(request_report()), TableStyle(is_wide=True))

    assert text[0] == "1 of 2 devices is unused."
    assert text[-1] == "Read 3 objects in 0.08 s. Evaluated in 0.02 s."


def test_permanent_limits_are_shown_only_in_wide_output() -> None:
    limits = (
        LimitReport(reason="Insufficient cpu", nodes=2),
        LimitReport(reason="node unregistered", nodes=9, is_lasting=True),
    )

    short = "\n".join(lines(report(request_report(limits=limits))))
    wide = "\n".join(lines(report(request_report(limits=limits)), TableStyle(is_wide=True)))

    assert "Insufficient cpu on 2 nodes" in short
    assert "unregistered" not in short
    assert "Insufficient cpu on 2 nodes; never: node unregistered on 9 nodes" in wide


def test_permanent_limits_are_shown_when_nothing_fits() -> None:
    limits = (LimitReport(reason="node unregistered", nodes=1, is_lasting=True),)

    assert "node unregistered on 1 node" in "\n".join(lines(report(request_report(limits=limits))))


def test_pools_are_sorted_by_headroom_and_truncated() -> None:
    pools = tuple(PoolReport(name=name, nodes=1) for name in "abcde")
    headrooms = tuple(
        PoolRoom(pool=pool.name, more=more, nodes=1, on_one_node=1)
        for more, pool in enumerate(pools)
    )

    short = "\n".join(lines(report(request_report(pools=headrooms), pools=pools)))
    wide = "\n".join(
        lines(report(request_report(pools=headrooms), pools=pools), TableStyle(is_wide=True))
    )

    assert "e 4, d 3, c 2, and 1 more" in short
    assert "e 4, d 3, c 2, b 1" in wide


def test_truncated_search_is_shown_as_lower_bound() -> None:
    assert "1000 or more" in "\n".join(lines(report(request_report(more=1000, is_at_least=True))))


def test_long_tables_end_in_a_count() -> None:
    requests = [request_report(f"t/{number}") for number in range(ROWS_MAX + 5)]

    assert "... and 5 more; -o wide lists them." in lines(report(*requests))


def test_ladder_has_one_row_per_device_type() -> None:
    steps = [
        request_report(portion, source="Ladder", device=device, portion=portion, more=more)
        for device, portion, more in (("A10", "1/2", 8), ("A10", "1", 4), ("H100", "1", 2))
    ]

    text = lines(report(*steps))

    start = text.index("MORE PODS WITH  1/2 DEVICE  1 WHOLE")
    assert text[start + 1 : start + 3] == ["A10             8           4", "H100" + " " * 24 + "2"]


def test_problems_are_counted() -> None:
    problem = ProblemReport(source="a.json", object="Node n", field="spec", message="Mend it.")
    result = HeadroomReport(
        summary="",
        pools_by="group",
        asks=(),
        pools=(),
        problems=(problem,),
        input=InputReport(objects=1, kinds={}, nodes=0, pods=0, skipped=1),
    )

    assert "1 warning about Node n; see --warnings" in lines(result)[-1]


@pytest.mark.parametrize("width", [60, 80, 160])
def test_no_line_is_wider_than_the_terminal(width: int) -> None:
    limits = tuple(LimitReport(reason=f"Reason{n}", nodes=n) for n in range(9))
    result = report(request_report("team-with-a-name/training", text="gpu=1 " * 9, limits=limits))
    bars = chart.render(result, width=width)

    text = click.unstyle(render(result, TIMES, TableStyle(width=width), chart=bars)).splitlines()

    assert max(map(len, text)) <= width


# Charts


def test_bar_length_is_proportional_to_usage() -> None:
    text = chart.render(report(), width=60)

    assert text[0] == "a&b: 2 × A<10 on 1 node"
    assert text[1] == f"  memory      {'█' * 5}{'░' * 15}  25% in use of 2.0 GiB"
    assert text[2] == f"  cores       {'█' * 1}{'░' * 19}  5% in use"
    assert text[5] == f"  up to 1/2   {'█' * 20} 1"


def test_overcommitted_usage_stays_within_the_bar() -> None:
    pools = (PoolReport(name="a", nodes=1, devices=(devices(used=5000),)),)

    text = chart.render(report(pools=pools), width=60)

    assert text[1] == f"  memory      {'█' * 20}  250% in use of 2.0 GiB"


def test_svg_is_well_formed_and_labelled() -> None:
    root = ET.fromstring(svg.render(report()))

    texts = [
        "".join(element.itertext()) for element in root.iter("{http://www.w3.org/2000/svg}text")
    ]
    assert root.tag == "{http://www.w3.org/2000/svg}svg"
    assert root.findtext("{http://www.w3.org/2000/svg}title") == "Device usage"
    assert "a&b: 2 × A<10 on 1 node" in texts
    assert {"in use", "devices by free memory", "0%", "100%", "25%"} <= set(texts)


def test_svg_supports_dark_mode_and_has_no_external_references() -> None:
    text = svg.render(report())

    assert "prefers-color-scheme: dark" in text
    assert text.count("://") == 1


def test_chart_is_empty_without_devices() -> None:
    result = report(pools=(PoolReport(name="a", nodes=1),))

    assert chart.render(result, width=None) == []
    assert "There are no devices." in svg.render(result)


# The command


def test_csv_has_one_row_per_request_and_pool(capsys: Captured) -> None:
    code = run(["headroom", EXAMPLE, "-o", "csv", "--requests", "cpu=2,memory=4Gi"])

    rows = list(csv.DictReader(io.StringIO(capsys.readouterr().out)))
    assert code == 0
    assert [row["pool"] for row in rows] == ["(all)", "a100-80g", "h100", "t4", "cpu-large"]
    assert int(rows[0]["more"]) == sum(int(row["more"]) for row in rows[1:])


@pytest.mark.exhaustive
def test_headings_can_be_left_out(capsys: Captured) -> None:
    run(["headroom", EXAMPLE, "-o", "csv", "--no-headers"])
    first = capsys.readouterr().out.splitlines()[0]
    run(["headroom", EXAMPLE, "--no-headers"])
    table = capsys.readouterr().out

    assert first.startswith("team-a/web,Pods,")
    assert "GROUP " not in table


def test_name_output_lists_requests_with_headroom(capsys: Captured) -> None:
    run(["headroom", EXAMPLE, "-o", "name", "--shapes", "pods"])

    assert capsys.readouterr().out.splitlines() == [
        "ask.springtide.io/team-a/web",
        "ask.springtide.io/team-b/embed",
    ]


@pytest.mark.exhaustive
def test_json_is_versioned(capsys: Captured) -> None:
    run(["headroom", EXAMPLE, "-o", "json"])

    result = json.loads(capsys.readouterr().out)
    assert (result["apiVersion"], result["kind"]) == ("springtide.io/v1alpha1", "Headroom")


def test_manifest_flag_reports_headroom_for_its_pods(capsys: Captured, tmp_path: Path) -> None:
    manifest = tmp_path / "pod.yaml"
    manifest.write_text(
        "apiVersion: v1\nkind: Pod\nmetadata: {name: new}\nspec:\n  containers:\n"
        "  - {name: main, image: x, resources: {requests: {cpu: '2', memory: 4Gi}}}\n"
    )

    run(["headroom", EXAMPLE, "--manifest", str(manifest), "-o", "json"])

    result = json.loads(capsys.readouterr().out)
    assert [(request["name"], request["source"]) for request in result["asks"]] == [
        ("default/new", "Given")
    ]
    assert result["input"]["pods"] == 30


def test_svg_flag_writes_the_chart_to_a_file(capsys: Captured, tmp_path: Path) -> None:
    path = tmp_path / "chart.svg"

    code = run(["headroom", EXAMPLE, "--svg", str(path)])

    assert code == 0
    assert ET.fromstring(path.read_text(encoding="utf-8")).tag.endswith("svg")
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--requests", "gpumm=1"], "Did you mean gpumem?"),
        (["--chart", "-o", "json"], "cannot be combined with -o json"),
        (["-o", "tabel"], "Did you mean table?"),
        (["--shapes", "standart"], "Did you mean standard?"),
        (["--max-shapes", "-1"], "-1"),
        (["--svg", "no/such/folder/chart.svg"], "cannot be written"),
    ],
)
def test_wrong_usage_ends_with_one_message(
    arguments: list[str], message: str, capsys: Captured
) -> None:
    code = run(["headroom", EXAMPLE, *arguments])

    printed = capsys.readouterr()
    assert code == 2
    assert message in printed.err
    assert printed.out == ""
