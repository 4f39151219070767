"""What the end of the log says about a stage of `.ci/run`."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

STAGE = Path(__file__).parents[3] / ".ci" / "stage"
FAILING_TESTS = """
import pytest

@pytest.mark.parametrize("case", range(40))
def test_binds(case):
    pytest.fail("a line of some log\\n" * 50)
"""


def stage(*arguments, folder=None):
    """Return the exit code and the last 30 lines."""
    # In CI, pytest's summary has every line of each message.
    environ = os.environ | {"CI": "true", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    result = subprocess.run(
        [STAGE, *arguments], cwd=folder, env=environ, capture_output=True, text=True, check=False
    )
    assert result.stderr == ""
    return result.returncode, result.stdout.splitlines()[-30:]


def test_a_stage_that_passes_shows_its_output_and_time():
    code, lines = stage("docs", "echo", "built")

    assert (code, lines[:2]) == (0, ["Stage docs: echo built", "built"])
    assert re.fullmatch(r"Stage docs passed in \d+ s\.", lines[2])


@pytest.mark.exhaustive
def test_a_failure_ends_with_the_tests_their_order_and_the_stage(tmp_path):
    (tmp_path / "test_pods.py").write_text(FAILING_TESTS)
    pytest = sys.executable, "-m", "pytest", "-p", "pytest_randomly", "--tb=no"

    code, lines = stage("smoke", *pytest, "--randomly-seed=7", folder=tmp_path)

    assert code == 1
    assert all(line.startswith("FAILED test_pods.py::test_binds[") for line in lines[-18:-3])
    assert lines[-3:-1] == [
        "and 25 more",
        "To repeat the order of the tests, add --randomly-seed=7 to ARGS.",
    ]
    assert lines[-1].startswith("Stage smoke failed after ")


def test_a_failure_without_tests_keeps_its_message_and_exit_code():
    code, lines = stage("check", "sh", "-c", "echo a.py:1: error >&2; exit 3")

    assert code == 3
    assert "a.py:1: error" in lines
    assert lines[-1].startswith("Stage check failed after ")
