"""The hook in conftest.py that divides the cases of a `sampled` test between two targets."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
SAMPLED = """
import pytest

@pytest.mark.sampled
@pytest.mark.parametrize("case", [f"{'odd' if n % 2 else 'even'}{n}" for n in range(30)])
def test_rule(case): ...
"""


def collected(root, *arguments, seed):
    options = ["-ppytest_randomly", "-ppytest_timeout", f"--randomly-seed={seed}", "--assert=plain"]
    result = subprocess.run(
        [sys.executable, "-m", "pytest", "--collect-only", "-q", *options, *arguments],
        cwd=root,
        env=os.environ | {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 0, result.stdout + result.stderr
    return {line for line in result.stdout.splitlines() if "::test_rule[" in line}


def test_each_case_runs_in_one_target_whatever_the_seeds_and_the_selection(tmp_path):
    shutil.copy(ROOT / "tests" / "conftest.py", tmp_path)
    (tmp_path / "pytest.ini").write_text("[pytest]\nmarkers =\n  sampled\n  exhaustive\n")
    for folder in ("a", "b"):
        (tmp_path / folder).mkdir()
        (tmp_path / folder / f"test_{folder}.py").write_text(SAMPLED)

    quick = collected(tmp_path, "-m", "not exhaustive", seed=1)
    rest = collected(tmp_path, "-m", "exhaustive", seed=2)
    selected = collected(tmp_path, "-m", "exhaustive", "b", "-k", "odd", seed=3)

    assert (len(quick), len(rest), quick & rest) == (20, 40, set())
    assert selected == {case for case in rest if case.startswith("b/") and "odd" in case}
