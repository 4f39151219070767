"""The wheel and a git URL install into a fresh environment. Needs a package index."""

import subprocess
import sys
from pathlib import Path

import pytest
from hatchling.builders.wheel import WheelBuilder

pytestmark = [pytest.mark.soak, pytest.mark.timeout(900)]
ROOT = Path(__file__).parents[3]
UV = Path(sys.executable).with_name("uv")


@pytest.mark.parametrize("source", ["wheel", "git"])
def test_an_installation_plans_outside_the_checkout(source, tmp_path):
    def run(*command):
        return subprocess.check_output(command, cwd=tmp_path, text=True)

    package = f"git+{ROOT.as_uri()}"
    if source == "wheel":
        (package,) = WheelBuilder(str(ROOT)).build(directory=str(tmp_path), versions=["standard"])
    run(UV, "venv", "--python", sys.executable, "fresh")
    run(UV, "pip", "install", "--python", "fresh/bin/python", package)

    assert " pending." in run("fresh/bin/springtide", "demo").splitlines()[0]
