"""Each distribution installs into a fresh environment, of SPRINGTIDE_PYTHON if that is set.

Needs a package index.
"""

import os
import subprocess
import sys

import pytest
from hatchling.builders.sdist import SdistBuilder
from hatchling.builders.wheel import WheelBuilder

from tests.e2e.support.installation import fresh_environment, uv_pip
from tests.support.harness.tutorials import ROOT, follow

pytestmark = [pytest.mark.soak, pytest.mark.timeout(900)]


@pytest.mark.parametrize("source", ["wheel", "sdist", "git"])
def test_an_installation_runs_the_quickstart_outside_the_checkout(source, tmp_path):
    def run(*command):
        return subprocess.check_output(command, cwd=tmp_path, text=True)

    package = f"git+{ROOT.as_uri()}"
    if builder := {"wheel": WheelBuilder, "sdist": SdistBuilder}.get(source):
        (package,) = builder(str(ROOT)).build(directory=str(tmp_path), versions=["standard"])
    programs = fresh_environment(tmp_path, os.environ.get("SPRINGTIDE_PYTHON", sys.executable))
    uv_pip(programs, "install", package)

    commit = run("git", "-C", ROOT, "rev-parse", "HEAD")
    assert commit[:7] in run(programs / "springtide", "version")
    quickstart = (ROOT / "docs/getting-started/quickstart.md").read_text("utf-8")
    follow(quickstart, tmp_path, programs=programs, links=())
