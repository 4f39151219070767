"""`springtide demo`, from a checkout and from a wheel."""

import os
import re
import shlex
import subprocess
import sys
import zipfile
from pathlib import Path

import httpx2
import pytest
from hatchling.builders.wheel import WheelBuilder

from springtide.cli.demo import EXAMPLES
from springtide.cli.main import run
from springtide.cli.tour.examples import CLUSTER, PEAK


@pytest.mark.exhaustive
@pytest.mark.parametrize("name", EXAMPLES)
def test_every_example_runs_from_any_directory(name, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)

    assert run(["demo", name]) == 0
    assert re.match(r"\d+ pods? (is pending|are pending|wait:)", capsys.readouterr().out)


def test_the_reports_show_the_waiting_jobs_one_diagnosis_and_the_waste(capsys):
    assert run(["demo", "reports"]) == 0

    output = capsys.readouterr().out
    assert output.startswith("3 jobs wait for 22 GPUs.")
    assert "Deployment serving-prod/qwen-72b-instruct (1 pod of 4 L40S) cannot start" in output
    assert "22 of 59 devices do no work" in output
    assert "Incomplete" not in output


@pytest.mark.exhaustive
def test_the_command_that_the_demo_suggests_reads_the_example(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    run(["demo", "reports"])
    suggested = re.search(r"name a job:\n  springtide (.*)", capsys.readouterr().out)[1]

    assert run(shlex.split(suggested)) == 1
    assert capsys.readouterr().out.startswith("StatefulSet research/protein-folding")


@pytest.mark.exhaustive
def test_the_demo_serves_its_cluster_as_a_page(tmp_path):
    command = [sys.executable, "-m", "springtide", "demo", "ui"]
    with subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.PIPE, text=True) as process:
        try:
            url = process.stdout.readline().strip()
            page = httpx2.get(url, follow_redirects=True, trust_env=False)
        finally:
            process.terminate()

    assert url.startswith("http://127.0.0.1:")
    assert "<title>Springtide" in page.text


@pytest.mark.exhaustive
def test_the_wheel_contains_the_examples(tmp_path):
    builder = WheelBuilder(str(Path(__file__).parents[3]))
    (wheel,) = builder.build(directory=str(tmp_path), versions=["standard"])
    with zipfile.ZipFile(wheel) as archive:
        archive.extractall(tmp_path)

    def demo(*name):
        return subprocess.run(
            [sys.executable, "-m", "springtide", "demo", *name],
            cwd=tmp_path,
            env={**os.environ, "PYTHONPATH": str(tmp_path), "PATH": ""},
            capture_output=True,
            text=True,
            check=True,
        )

    reports, tour = demo("reports"), demo()

    packaged = {path.name for path in (tmp_path / "springtide/examples").iterdir()}
    assert packaged == {CLUSTER, PEAK, *EXAMPLES, "shared-cards", "tidal"}
    assert reports.stderr.startswith("$ springtide why -f springtide/examples/ml-platform\n")
    assert "3 jobs wait" in reports.stdout
    assert tour.stdout.count("SET-UP") == 3
    assert tour.stderr == ""
