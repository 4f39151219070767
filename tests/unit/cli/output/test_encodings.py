"""Machine-readable output keeps its meaning whatever the encoding of standard output."""

import csv
import io
import json
import os
import subprocess
import sys

import pytest
import yaml

from springtide.cli.main import run

TEXT = "é→\U0001f680"
NODE = {
    "kind": "Node",
    "metadata": {"name": f"n{TEXT}", "labels": {"agentpool": TEXT}},
    "status": {"allocatable": {"cpu": "8", "pods": "9", "nvidia.com/gpu": "1"}},
}
POD = {
    "kind": "Pod",
    "metadata": {"name": f"p{TEXT}", "uid": "p"},
    "spec": {"containers": [{"name": "main", "resources": {"limits": {"nvidia.com/gpu": "1"}}}]},
}


@pytest.fixture
def output(tmp_path, monkeypatch):
    """Return a function that runs a command with this encoding and returns the bytes it prints."""
    path = tmp_path / "cluster.json"
    path.write_text(json.dumps([NODE, POD]))

    def capture(command, output_format, encoding):
        stream = io.TextIOWrapper(io.BytesIO(), encoding=encoding)
        monkeypatch.setattr(sys, "stdout", stream)
        run([*command.split(), "-f", str(path), "-o", output_format])
        return stream.buffer.getvalue()

    return capture


@pytest.mark.exhaustive
@pytest.mark.parametrize("encoding", ["ascii", "latin-1"])
@pytest.mark.parametrize(
    ("output_format", "parse"), [("json", json.loads), ("yaml", yaml.safe_load)]
)
@pytest.mark.parametrize("command", ["plan", "why", "headroom", "gang plan", "groups"])
def test_reports_have_the_same_values_as_in_utf8(command, output_format, parse, encoding, output):
    report = parse(output(command, output_format, encoding).decode("ascii"))

    assert report == parse(output(command, output_format, "utf-8"))
    assert TEXT in str(report)


def test_csv_has_the_same_cells_with_escapes(output):
    rows = list(csv.reader(output("headroom", "csv", "ascii").decode("ascii").splitlines()))

    expected = csv.reader(output("headroom", "csv", "utf-8").decode().splitlines())
    assert list(map(len, rows)) == list(map(len, expected))


@pytest.mark.exhaustive
def test_file_names_and_arguments_outside_the_locale_are_reported_in_json(tmp_path):
    # No namespace has such a name, but beside a manifest -n is only a default.
    spec = {"containers": [{"name": "main", "image": "app"}]}
    metadata = {"name": "new", "namespace": "default"}
    manifest = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
    (tmp_path / "cluster.json").write_text(json.dumps([NODE, POD, manifest]))
    (tmp_path / os.fsdecode(f"{TEXT}.yaml".encode())).write_text("replicaCount: 2\n")
    locale = {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}
    command = [
        sys.executable,
        "-m",
        "springtide",
        "plan",
        tmp_path,
        "-o",
        "json",
        "-n",
        TEXT.encode(),
    ]

    result = subprocess.run(command, env=os.environ | locale, capture_output=True, check=True)

    report = str(json.loads(result.stdout.decode("ascii")))
    assert f"{TEXT}.yaml" in report
    assert f"namespace {TEXT}" in report
