"""`springtide snapshot`: input, output and messages."""

import gzip
import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from springtide.cli.main import run
from tests.support.fakes.list_server import PATHS, Object, api_server, kubeconfig, status

ROOT = Path(__file__).resolve().parents[4]
EXAMPLE = ROOT / "examples" / "warm-group"
Captured = pytest.CaptureFixture[str]

CONTAINER = {"name": "main", "env": [{"name": "TOKEN", "value": "the secret"}]}
OBJECTS: list[Object] = [
    {"kind": "Node", "metadata": {"name": "a"}, "status": {"allocatable": {"pods": "9"}}},
    {
        "kind": "Pod",
        "metadata": {"name": "p", "namespace": "t", "uid": "u"},
        "spec": {"containers": [CONTAINER]},
    },
]


def saved(path: Path) -> list[Any]:
    items = json.loads(path.read_bytes())["items"]
    assert isinstance(items, list)
    return items


@pytest.mark.exhaustive
def test_snapshot_gives_the_same_plan_as_the_live_cluster(tmp_path: Path, capsys: Captured) -> None:
    target = tmp_path / "cluster.json"

    with api_server(OBJECTS) as server:
        path = kubeconfig(tmp_path / "config", server.url)
        code = run(["snapshot", "--kubeconfig", path, "--output-file", str(target)])
        stderr = capsys.readouterr().err
        live = run(["plan", "--kubeconfig", path, "-o", "json"]), capsys.readouterr().out
    again = run(["plan", str(target), "-o", "json"]), capsys.readouterr().out

    assert (code, stderr) == (0, f"Saved 3 objects to {target}.\n")
    assert again == live
    assert b"the secret" not in target.read_bytes()
    assert saved(target)[1]["spec"]["containers"][0]["env"] == [{"name": "TOKEN"}]


@pytest.mark.exhaustive
def test_gz_output_is_compressed_and_reproducible(tmp_path: Path) -> None:
    first, second = tmp_path / "a.json.gz", tmp_path / "b.json.gz"

    codes = [
        run(["snapshot", str(EXAMPLE), "--output-file", str(path)]) for path in (first, second)
    ]

    assert codes == [0, 0]
    assert first.read_bytes() == second.read_bytes()
    assert json.loads(gzip.decompress(first.read_bytes()))["kind"] == "List"


@pytest.mark.exhaustive
@pytest.mark.parametrize(("output", "start"), [("json", "{"), ("yaml", "apiVersion: v1")])
def test_output_selects_a_format_that_gives_the_same_plan(
    output: str, start: str, tmp_path: Path, capsys: Captured, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    run(["snapshot", str(EXAMPLE), "-o", output])
    printed = capsys.readouterr().out
    run(["snapshot", str(EXAMPLE), "-o", output, "--output-file", "saved"])
    plans = []
    for path in (str(EXAMPLE), "saved"):
        run(["plan", path, "-o", "json"])
        plans.append(json.loads(capsys.readouterr().out)["groups"])

    assert printed.startswith(start)
    assert [path.read_text() for path in tmp_path.iterdir()] == [printed]
    assert plans[0] == plans[1]


@pytest.mark.parametrize("output", ["wide", "saved.json", "-"])
def test_output_that_is_no_format_is_rejected_and_writes_nothing(
    output: str, tmp_path: Path, capsys: Captured, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)

    assert run(["snapshot", str(EXAMPLE), "-o", output]) == 2
    printed = capsys.readouterr()
    assert f"{output!r} is not one of json, yaml" in printed.err
    assert (printed.out, list(tmp_path.iterdir())) == ("", [])


@pytest.mark.exhaustive
def test_writes_to_stdout_by_default() -> None:
    done = subprocess.run(
        [sys.executable, "-m", "springtide", "snapshot", str(EXAMPLE)],
        capture_output=True,
        check=False,
    )

    assert done.returncode == 0
    assert len(json.loads(done.stdout)["items"]) == 37
    assert done.stderr == b"Saved 37 objects.\n"


@pytest.mark.exhaustive
def test_reads_piped_input() -> None:
    piped = b'{"apiVersion":"v1","kind":"Secret"}{"apiVersion":"v1","kind":"Node"}'

    done = subprocess.run(
        [sys.executable, "-m", "springtide", "snapshot", "-"],
        input=piped,
        capture_output=True,
        check=False,
    )

    assert [item["kind"] for item in json.loads(done.stdout)["items"]] == ["Node"]
    assert done.stderr == b"Saved 1 object. Omitted as irrelevant to scheduling: 1 Secret.\n"


@pytest.mark.exhaustive
def test_same_anonymise_key_gives_the_same_names() -> None:
    outputs = []
    for key in ("one", "one", "another", ""):
        environ = {**os.environ, "SPRINGTIDE_ANONYMISE_KEY": key}
        command = [sys.executable, "-m", "springtide", "snapshot", str(EXAMPLE), "--anonymise"]
        done = subprocess.run(command, capture_output=True, check=True, env=environ)
        outputs.append(done.stdout)

    first, again, another, unkeyed = outputs
    assert first == again
    assert len({first, another, unkeyed}) == 3
    assert b"gpu-a100-1" not in first


def test_forbidden_optional_kind_warns_and_forbidden_nodes_fail(
    tmp_path: Path, capsys: Captured
) -> None:
    target = tmp_path / "cluster.json"
    with api_server(OBJECTS) as server:
        path = kubeconfig(tmp_path / "config", server.url)
        server.scripted[PATHS["StorageClass"]] = [status(403)]
        code = run(["snapshot", "--kubeconfig", path, "--output-file", str(target)])
        stderr = capsys.readouterr().err
        server.scripted[PATHS["Node"]] = [status(403)]
        denied = run(["snapshot", "--kubeconfig", path])

    assert (code, denied) == (0, 4)
    assert stderr.startswith("Warning: Not read, because listing them cluster-wide is forbidden")


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--anonymise", "--keep-arguments", "x"], "are mutually exclusive"),
        (
            [str(EXAMPLE), "--output-file", "nowhere/at/all.json"],
            "nowhere/at/all.json: cannot be written",
        ),
        (["nowhere.json"], "no such file or directory"),
        (["-n", "t"], "No such option"),
    ],
)
def test_usage_error_exits_with_2(arguments: list[str], message: str, capsys: Captured) -> None:
    code = run(["snapshot", *arguments])

    printed = capsys.readouterr()
    assert code == 2
    assert message in printed.err
    assert printed.out == ""
