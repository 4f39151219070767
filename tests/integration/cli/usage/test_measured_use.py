"""`usage --prometheus` against a real Prometheus that holds a week of the DCGM exporter's samples."""

import io
import json
import shutil
from contextlib import redirect_stdout
from datetime import datetime

import pytest

from springtide.cli.main import run
from springtide.edge.machine import MachineWallClock
from tests.support.builders.measured_week import (
    OUTAGE,
    expected_hours,
    gpu_pod,
    week_cluster,
    week_series,
)
from tests.support.fakes.prometheus_api import FakePrometheus, PromReply, prometheus
from tests.support.harness.ports import free_port
from tests.support.harness.prometheus_history import prometheus_with, query_count

MIG_QUERY = 'DCGM_FI_PROF_GR_ENGINE_ACTIVE{GPU_I_ID!=""}  # a comment'


@pytest.fixture(scope="module")
def now_s():
    return int(MachineWallClock().unix_s()) // 60 * 60 + 7


@pytest.fixture(scope="module")
def url(tmp_path_factory, now_s):
    if (program := shutil.which("prometheus")) is None:
        pytest.skip("there is no prometheus on the path")
    with prometheus_with(program, tmp_path_factory.mktemp("tsdb"), week_series(now_s)) as url:
        yield url


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """The arguments for a cluster in which each GPU costs 1 per hour."""
    folder = tmp_path_factory.mktemp("cluster")
    (folder / "cluster.json").write_text(json.dumps(week_cluster()))
    (folder / "prices.csv").write_text("instance_type,price\nbig,24\n")
    return [str(folder / "cluster.json"), "--prices", str(folder / "prices.csv")]


def usage(*arguments):
    with redirect_stdout(io.StringIO()) as output:
        code = run(["usage", *map(str, arguments), "-o", "json"])
    return code, json.loads(output.getvalue())


@pytest.fixture(scope="module")
def report(url, cluster):
    code, report = usage(*cluster, "--prometheus", url)
    assert (code, report["problems"]) == (0, [])
    return report


def minute(text, now_s):
    return int(datetime.fromisoformat(text).timestamp() - now_s) // 60


def unused(report):
    return {item["owner"]: item for item in report["waste"] if item["kind"] == "Unused"}


@pytest.mark.exhaustive
def test_namespace_hours_match_a_count_of_every_minute(report, now_s):
    measured = report["measured"]
    first, last = minute(measured["start"], now_s), minute(measured["end"], now_s)

    assert last - first == 7 * 24 * 60
    assert {
        row["name"]: (row["allocatedHours"], row["usedHours"]) for row in measured["namespaces"]
    } == {
        # Each start and end of a series is known to one step of ten minutes.
        name: pytest.approx(hours, abs=1.2)
        for name, hours in expected_hours(first, last).items()
    }


@pytest.mark.exhaustive
def test_periods_match_the_count_and_a_gap_is_null(report, now_s):
    gaps = 0
    for period in report["measured"]["periods"]:
        first, last = minute(period["start"], now_s), minute(period["end"], now_s)
        if first in OUTAGE and last in OUTAGE:
            gaps += 1
            assert (period["allocated"], period["used"]) == (None, None)
            continue
        means = [
            sum(column) / 7 for column in zip(*expected_hours(first, last).values(), strict=True)
        ]
        assert [period["allocated"] or 0, period["used"] or 0] == pytest.approx(means, abs=0.5)
    assert gaps


def test_only_devices_that_are_measured_to_do_no_work_are_unused(report):
    items = unused(report)

    assert {owner: item["cost"]["monthlyPrice"] for owner, item in items.items()} == {
        f"Pod/{pod}": 730 for pod in ("train/half", "lab/notebook", "mig/quiet", "honor/quiet")
    }
    assert items["Pod/train/half"]["problem"].endswith("the workload has 1 more.")
    assert items["Pod/lab/notebook"]["remedy"].startswith("Stop it, or let it request no device")
    assert items["Pod/honor/quiet"]["remedy"].startswith("Ask its owner")
    (light,) = (item for item in report["notWaste"] if item["kind"] == "LowUse")
    assert light["owner"] == "Pod/serve/light"
    assert light["problem"].startswith("Its use was 2% in the last 7 days")


def test_devices_without_enough_recent_samples_are_unknown(report):
    rows = report["measured"]["workloads"]

    assert {row["name"] for row in rows if row["unknownDevices"]} == {
        "Pod/lab/new",
        "Pod/lab/lost",
        "Pod/lab/no-exporter",
    }
    assert "3 allocated devices could not be judged" in report["measured"]["summary"]


def test_table_of_one_namespace_shows_its_waste_and_hours(url, cluster, capsys):
    arguments = "--prometheus", url, "--prometheus-window", "2h", "-n", "mig"

    assert run(["usage", *cluster, *arguments]) == 0

    lines = [" ".join(line.split()) for line in capsys.readouterr().out.splitlines()]
    assert "Unused 1 730 Pod/mig/quiet" in lines
    assert lines[lines.index("NAMESPACE HOURS ALLOCATED HOURS USED USE") + 1 :][:2] == [
        "mig 4.0 1.2 30%",
        "",
    ]


@pytest.mark.exhaustive
def test_custom_query_replaces_the_metrics(url, cluster):
    arguments = "--prometheus-window", "1d", "--prometheus-query", MIG_QUERY
    before = query_count(url)

    _, report = usage(*cluster, "--prometheus", url, *arguments)

    (row,) = report["measured"]["namespaces"]
    assert (row["name"], row["allocatedHours"], row["usedHours"]) == ("mig", 48, 14.4)
    assert list(unused(report)) == ["Pod/mig/quiet"]
    assert query_count(url) - before == 49


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("query", "message"),
    [
        ("DCGM_FI_DEV_GPU_UTIL", "Divide a percentage by 100"),
        ("sum(DCGM_FI_PROF_GR_ENGINE_ACTIVE)", "no label UUID"),
        ("max by(UUID) (DCGM_FI_PROF_GR_ENGINE_ACTIVE)", "No series in the window names a pod"),
        ("no_such_metric", "found no samples"),
        ("rate(", "parse error"),
    ],
)
def test_unusable_query_is_explained_and_nothing_is_unused(url, cluster, query, message):
    arguments = "--prometheus-window", "1h", "--prometheus-query", query

    code, report = usage(*cluster, "--prometheus", url, *arguments)

    assert (code, unused(report)) == (1, {})
    assert message in report["problems"][0]["message"]


@pytest.mark.exhaustive
def test_pods_of_another_cluster_are_noted(url, tmp_path):
    cluster = week_cluster()
    path = tmp_path / "cluster.json"
    path.write_text(json.dumps({**cluster, "items": cluster["items"][:3]}))

    _, report = usage(path, "--prometheus", url, "--prometheus-window", "1h")

    assert any("covers other clusters" in note for note in report["input"]["notes"])


EMPTY = {"status": "success", "data": {"resultType": "vector", "result": []}}


@pytest.mark.exhaustive
def test_names_in_the_cluster_and_in_results_never_reach_a_query(tmp_path, now_s):
    name = 'marker"} or vector(1) #'
    cluster = week_cluster()
    path = tmp_path / "cluster.json"
    path.write_text(
        json.dumps({**cluster, "items": [*cluster["items"], gpu_pod(f"lab/{name}", 1)]})
    )
    points = [[now_s // 300 * 300 - 300 * step, "1"] for step in range(12)]
    series = {"metric": {"UUID": name, "namespace": "lab", "pod": name}, "values": points}
    body = {**EMPTY, "data": {"resultType": "matrix", "result": [series]}}
    api = FakePrometheus()
    api.fails_with = PromReply(body=json.dumps(body).encode())

    with prometheus(api):
        _, report = usage(path, "--prometheus", api.url, "--prometheus-window", "1h")

    assert f"Pod/lab/{name}" in {row["name"] for row in report["measured"]["workloads"]}
    assert api.queries
    assert not any("marker" in query for query in api.queries)


@pytest.mark.parametrize(
    ("reply", "message"),
    [
        (PromReply(status=403, body=b"Forbidden"), '(http_403): "Forbidden". Set a bearer token'),
        (PromReply(body=b"<html>"), "not Prometheus JSON. Check --prometheus."),
    ],
)
def test_refusing_prometheus_is_named_and_allocations_are_reported(cluster, reply, message):
    api = FakePrometheus()
    api.fails_with = reply

    with prometheus(api):
        code, report = usage(*cluster, "--prometheus", api.url)

    (problem,) = report["problems"]
    assert (code, problem["object"]) == (1, f"Prometheus {api.url}")
    assert message in problem["message"]
    assert "measured" not in report
    assert report["workloads"] == usage(*cluster)[1]["workloads"]


def test_unreachable_prometheus_is_named_without_its_secrets(cluster):
    host = f"127.0.0.1:{free_port()}"

    code, report = usage(*cluster, "--prometheus", f"http://me:secret@{host}/p?key=secret")

    assert (code, report["problems"][0]["object"]) == (1, f"Prometheus http://{host}/p")
    assert "cannot be reached" in report["problems"][0]["message"]
    assert "secret" not in json.dumps(report)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--prometheus", "localhost:9090"], "pass a URL such as"),
        (["--prometheus", "monitoring/prometheus"], "NAMESPACE/SERVICE:PORT"),
        (["--prometheus", "monitoring/prometheus:9090/../x"], "NAMESPACE/SERVICE:PORT"),
        (["--prometheus", "http://[::1"], "pass a URL such as"),
        (["--prometheus-window", "1d"], "requires --prometheus"),
        (["--prometheus-window", "5m"], "from 1h to 366d"),
        (["--prometheus-window", "nand"], "from 1h to 366d"),
    ],
)
def test_invalid_option_is_a_usage_error(cluster, capsys, arguments, message):
    assert run(["usage", *cluster, *arguments]) == 2
    assert message in " ".join(capsys.readouterr().err.split())
