"""`springtide demo`, from a checkout and from a wheel."""

import os
import re
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest
from hatchling.builders.wheel import WheelBuilder

from springtide.cli.demo import EXAMPLES
from springtide.cli.main import run


@pytest.mark.parametrize("name", EXAMPLES)
def test_every_example_runs_from_any_directory(name, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)

    assert run(["demo", name]) == 0
    assert re.match(r"\d+ pods? (is pending|are pending|wait:)", capsys.readouterr().out)


@pytest.mark.exhaustive
def test_the_wheel_contains_the_examples(tmp_path):
    builder = WheelBuilder(str(Path(__file__).parents[3]))
    (wheel,) = builder.build(directory=str(tmp_path), versions=["standard"])
    with zipfile.ZipFile(wheel) as archive:
        archive.extractall(tmp_path)

    result = subprocess.run(
        [sys.executable, "-m", "springtide", "demo"],
        cwd=tmp_path,
        env={**os.environ, "PYTHONPATH": str(tmp_path)},
        capture_output=True,
        text=True,
        check=True,
    )

    assert {path.name for path in (tmp_path / "springtide/examples").iterdir()} == set(EXAMPLES)
    assert result.stderr == "$ springtide plan springtide/examples/eks-gpu\n"
    assert "Adding 2 nodes to a10g" in result.stdout
