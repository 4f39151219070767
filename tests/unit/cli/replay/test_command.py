"""`springtide replay`: options, exit codes and formats."""

import csv
import io
import json
from pathlib import Path

import click
import pytest

from springtide.apps.headroom.report import LimitReport
from springtide.apps.replay.report import (
    ChangesReport,
    DecisionReport,
    DifferenceReport,
    ReasonPods,
    ReplayReport,
    RunReport,
)
from springtide.cli.main import run
from springtide.cli.options import DEVICE_POLICIES, NODE_POLICIES
from springtide.cli.output.layout import ROWS_MAX, TableStyle
from springtide.cli.output.progress import CommandTimings
from springtide.cli.replay.command import POLICIES
from springtide.cli.replay.table import NODES_MAX, REASONS_MAX, render
from springtide.state.reporting.sections import ApartPod, InputReport

EXAMPLE = str(Path(__file__).resolve().parents[4] / "examples" / "spread-out")
TIMES = CommandTimings(reading_s=0.084, computing_s=0.021)
NODES_CSV = "sn,cpu_milli,memory_mib,gpu,model\nn0,8000,16384,2,T4\nn1,8000,16384,2,T4\n"
PODS_CSV = (
    "name,cpu_milli,memory_mib,num_gpu,gpu_milli,gpu_spec,creation_time,deletion_time\n"
    "a,1000,1024,1,500,,0,5\nb,1000,1024,1,500,,3,\nc,1000,1024,2,1000,,7,\n"
)

Captured = pytest.CaptureFixture[str]


def trace(folder: Path, *, nodes: str = NODES_CSV, pods: str = PODS_CSV) -> list[str]:
    """Write a trace and return the options that name it."""
    (folder / "nodes.csv").write_text(nodes)
    (folder / "pods.csv").write_text(pods)
    return ["--nodes", str(folder / "nodes.csv"), "--pods", str(folder / "pods.csv")]


def difference(name: str, **second: object) -> DifferenceReport:
    """Return a pod that goes to node a under the first policy."""
    fields: dict[str, object] = {"policy": "second", "node": "b", **second}
    decisions = (DecisionReport(policy="first", node="a"), DecisionReport(**fields))  # type: ignore[arg-type]  # any fields
    return DifferenceReport(pod=name, order=1, created="", change="Node", decisions=decisions)


def report(
    *differences: DifferenceReport,
    reasons: tuple[ReasonPods, ...] = (),
    emptied: tuple[str, ...] = (),
    blocked: tuple[ApartPod, ...] = (),
) -> ReplayReport:
    """Return a report of two policies."""
    runs = tuple(
        RunReport(
            policy=name,
            placed=3,
            refused=0,
            reasons=run_reasons,
            nodes_in_use=2,
            emptied=nodes,
            families=(),
        )
        for name, run_reasons, nodes in (("first", (), ()), ("second", reasons, emptied))
    )
    return ReplayReport(
        summary="Some pods differ.",
        is_same=not differences,
        policy="first",
        against="second",
        pods=3,
        runs=runs,
        changes=ChangesReport(node=len(differences)),
        differences=differences,
        apart=blocked,
        input=InputReport(objects=3, kinds={"Node": 1}, nodes=1, pods=2, skipped=0),
    )


def lines(result: ReplayReport, style: TableStyle | None = None) -> list[str]:
    """Return the lines of the text without colour."""
    return click.unstyle(render(result, TIMES, style or TableStyle())).splitlines()


# Exit codes


def test_exit_code_is_1_only_if_placements_differ(capsys: Captured) -> None:
    differs = run(["replay", EXAMPLE])
    same = run(["replay", EXAMPLE, "--against", "binpack/spread"])

    assert (differs, same) == (1, 0)
    assert "do not differ" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--policy", "binpak/spread"], "Did you mean binpack/spread?"),
        (["--against", "recordet"], "Did you mean recorded?"),
        (["--against", "spread"], "'spread' is not a valid policy. Use NODES/DEVICES with"),
        (
            ["--against", "fifo"],
            "'fifo' is not a valid policy. Use NODES/DEVICES with binpack, spread,",
        ),
        (["--policy", "recorded"], "--policy and --against cannot both be 'recorded'."),
        (["--with-departures"], "--with-departures requires --nodes"),
        (["--nodes", "nodes.csv"], "--nodes requires --pods"),
        (["--pods", "pods.csv"], "--pods requires --nodes"),
        (
            ["--nodes", "nodes.csv", "--pods", "pods.csv"],
            "--nodes and other input are mutually exclusive",
        ),
        (["--limit", "-1"], "--limit"),
        (["-o", "jsn"], "Did you mean json?"),
        (["--polcy", "recorded"], "--policy"),
    ],
)
def test_invalid_options_exit_with_2_and_a_message(
    arguments: list[str], message: str, capsys: Captured
) -> None:
    code = run(["replay", EXAMPLE, *arguments])

    printed = capsys.readouterr()
    assert code == 2
    assert message in printed.err
    assert printed.out == ""


def test_manifests_without_recorded_placement_need_two_policies(
    tmp_path: Path, capsys: Captured
) -> None:
    path = tmp_path / "pod.json"
    path.write_text('{"apiVersion":"v1","kind":"Pod","metadata":{"name":"p"},"spec":{}}')

    code = run(["replay", str(path)])

    assert code == 2
    assert "Pass two policies: --policy binpack/spread --against" in capsys.readouterr().err


def test_policies_are_all_node_and_device_pairs_plus_recorded() -> None:
    assert len(set(POLICIES)) == len(NODE_POLICIES) * len(DEVICE_POLICIES) + 1


# Formats


@pytest.mark.exhaustive
def test_json_lists_every_differing_pod_regardless_of_limit(capsys: Captured) -> None:
    code = run(["replay", EXAMPLE, "-o", "json", "--limit", "1"])

    result = json.loads(capsys.readouterr().out)
    assert code == 1
    assert result["kind"] == "Replay"
    assert len(result["differences"]) == 8
    assert [entry["policy"] for entry in result["runs"]] == ["binpack/spread", "recorded"]


def test_csv_has_one_row_per_pod_and_policy(capsys: Captured) -> None:
    run(["replay", EXAMPLE, "-o", "csv"])

    rows = list(csv.DictReader(io.StringIO(capsys.readouterr().out)))
    assert len(rows) == 16
    assert rows[-1]["pod"] == "team-lab/tune-1"
    assert rows[-1]["policy"] == "recorded"
    assert rows[-1]["reason"] == "waits for a node"
    assert rows[-2]["devices"] == "0,1,2,3"


def test_csv_without_headers_has_only_pod_rows(capsys: Captured) -> None:
    run(["replay", EXAMPLE, "-o", "csv", "--no-headers"])

    assert capsys.readouterr().out.startswith("3,team-chat/chat-0,")


@pytest.mark.exhaustive
def test_name_output_is_accepted_by_why(capsys: Captured) -> None:
    run(["replay", EXAMPLE, "-o", "name"])
    first = capsys.readouterr().out.splitlines()[-1]

    code = run(["why", first, "-f", EXAMPLE])

    assert first == "pod/team-lab/tune-1"
    assert code == 1


def test_name_output_is_empty_if_no_pod_differs(capsys: Captured) -> None:
    run(["replay", EXAMPLE, "--against", "binpack/spread", "-o", "name"])

    assert capsys.readouterr().out == ""


# Text


def test_summary_comes_first_and_timing_last_in_wide_output() -> None:
    text = lines(report(difference("t/a")), TableStyle(is_wide=True))

    assert text[0] == "Some pods differ."
    assert text[-1] == "Read 3 objects in 0.08 s. Replayed in 0.02 s."


def test_long_pod_list_is_truncated_with_a_count() -> None:
    many = report(*(difference(f"t/{number}") for number in range(ROWS_MAX + 5)))

    assert "... and 5 more; --limit or -o wide lists them." in lines(many)
    assert "... and 24 more; --limit or -o wide lists them." in lines(many, TableStyle(limit=1))
    assert not any("more;" in line for line in lines(many, TableStyle(is_wide=True)))


def test_limit_0_lists_no_pods() -> None:
    text = lines(report(difference("t/a")), TableStyle(limit=0))

    assert "... and 1 more; --limit or -o wide lists them." in text
    assert not any("DIFFERING POD" in line for line in text)


def test_limit_applies_to_wide_output() -> None:
    many = report(*(difference(f"t/{number}") for number in range(3)))

    assert any("and 2 more" in line for line in lines(many, TableStyle(is_wide=True, limit=1)))


def test_rejected_pod_shows_first_reason_and_wide_shows_all() -> None:
    rejections = (LimitReport(reason="Insufficient cpu", nodes=2), LimitReport(reason="X", nodes=1))
    result = report(difference("t/a", node="", reason="Insufficient cpu", refusals=rejections))

    assert any(line.endswith("rejected: Insufficient cpu on 2 nodes") for line in lines(result))
    wide = lines(result, TableStyle(is_wide=True))
    assert any(line.endswith("Insufficient cpu on 2 nodes, X on 1 node") for line in wide)


def test_rare_reasons_are_added_up() -> None:
    reasons = tuple(ReasonPods(reason=f"reason {n}", pods=n) for n in range(1, REASONS_MAX + 3))

    text = lines(report(reasons=reasons))

    assert any(line.split() == ["2", "other", "reasons", "0", "3"] for line in text)
    wide = lines(report(reasons=reasons), TableStyle(is_wide=True))
    assert any(line.split() == ["reason", "1", "0", "1"] for line in wide)


def test_emptied_nodes_are_named_up_to_a_bound() -> None:
    emptied = tuple(f"n{number}" for number in range(NODES_MAX + 2))

    text = lines(report(emptied=emptied))

    assert "second  n0 n1 n2 n3 n4 and 2 more" in text
    wide = lines(report(emptied=emptied), TableStyle(is_wide=True))
    assert "second  n0 n1 n2 n3 n4 n5 n6" in wide


def test_blocked_pods_are_grouped_by_reason() -> None:
    blocked = tuple(ApartPod(pod=f"t/{name}", reason="is being deleted") for name in "ab")

    assert "t/a t/b  is being deleted" in lines(report(blocked=blocked))


# Traces


def test_a_trace_is_replayed_from_its_two_files(tmp_path: Path, capsys: Captured) -> None:
    code = run(["replay", *trace(tmp_path)])

    printed = capsys.readouterr().out
    assert code == 1
    assert printed.startswith("2 of 3 pods differ between binpack/spread and spread/binpack: ")
    assert "RECORDED" not in printed


def test_trace_pods_are_deleted_only_with_departures(tmp_path: Path, capsys: Captured) -> None:
    pods = "name,cpu_milli,memory_mib,num_gpu,gpu_milli,creation_time,deletion_time\n"
    pods += "a,1,1,2,1000,0,5\nb,1,1,2,1000,1,6\nc,1,1,2,1000,7,\n"
    options = trace(tmp_path, pods=pods)

    run(["replay", *options, "-o", "json"])
    without_departures = json.loads(capsys.readouterr().out)
    run(["replay", *options, "-o", "json", "--with-departures"])
    with_departures = json.loads(capsys.readouterr().out)

    assert [entry["placed"] for entry in without_departures["runs"]] == [2, 2]
    assert [entry["placed"] for entry in with_departures["runs"]] == [3, 3]


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"pods": PODS_CSV.replace("500", "5oo", 1)}, "pods.csv, line 2: gpu_milli"),
        ({"nodes": "sn,cpu_milli\n"}, "nodes.csv"),
        ({"nodes": ""}, "the file is empty"),
        ({"pods": PODS_CSV.replace("b,1000", "a,1000")}, "already appears on line 2"),
    ],
)
def test_invalid_trace_error_names_file_line_and_column(
    change: dict[str, str], message: str, tmp_path: Path, capsys: Captured
) -> None:
    code = run(["replay", *trace(tmp_path, **change)])

    assert code == 2
    assert message in capsys.readouterr().err


@pytest.mark.parametrize("option", [["-A"], ["--context", "c"], ["--kubeconfig", "k"]])
def test_trace_and_cluster_options_are_mutually_exclusive(
    option: list[str], tmp_path: Path, capsys: Captured
) -> None:
    code = run(["replay", *trace(tmp_path), *option])

    assert code == 2
    assert "--nodes and other input are mutually exclusive" in capsys.readouterr().err


def test_a_missing_file_of_a_trace_is_named(tmp_path: Path, capsys: Captured) -> None:
    code = run(["replay", *trace(tmp_path)[:3], str(tmp_path / "absent.csv")])

    assert code == 2
    assert "absent.csv" in capsys.readouterr().err


def test_departures_are_rejected_for_a_trace_without_times(
    tmp_path: Path, capsys: Captured
) -> None:
    pods = "name,cpu_milli,memory_mib,num_gpu,gpu_milli\na,1,1,1,1000\n"

    code = run(["replay", *trace(tmp_path, pods=pods), "--with-departures"])

    assert code == 2
    assert "pod a has no creation_time" in capsys.readouterr().err


def test_trace_has_no_recorded_placement(tmp_path: Path, capsys: Captured) -> None:
    code = run(["replay", *trace(tmp_path), "--against", "recorded"])

    assert code == 2
    assert "no recorded placement to compare with" in capsys.readouterr().err
