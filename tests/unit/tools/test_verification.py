"""The generator and the goals of tools/verify.py."""

import subprocess
import sys
from pathlib import Path

import pytest

from tools.verification.checker import Result, Verdict
from tools.verification.features import FEATURES
from tools.verification.generator import generate
from tools.verification.summary import missed_goals

ROOT = Path(__file__).parents[3]


@pytest.mark.exhaustive
def test_generator_and_checker_import_nothing_from_the_product():
    # The runner starts control planes through the test harness, which does import it.
    paths = (ROOT / "tools/verification").glob("[a-z]*.py")
    modules = [
        f"tools.verification.{path.stem}" for path in paths if not path.stem.endswith("runner")
    ]
    script = f"import sys, {', '.join(modules)}; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", script], cwd=ROOT, text=True).split()
    assert "tools.verification.checker" in loaded
    assert [name for name in loaded if name.startswith(("springtide", "tests"))] == []


def test_seed_and_index_determine_the_cluster_and_its_cases():
    assert generate(1, 2) == generate(1, 2)
    assert generate(1, 2) != generate(2, 2)


@pytest.mark.exhaustive
def test_every_feature_occurs_in_a_full_run():
    used = set()
    for index in range(200):
        cluster, cases = generate(1, index)
        for owner in (cluster, *cases):
            used.update(name for workload in owner.workloads for name in workload.features)
    assert used >= {feature.edit.__name__ for feature in FEATURES}


@pytest.mark.parametrize(
    ("verdict", "allowed"),
    [(Verdict.FALSE_YES, 0), (Verdict.FALSE_NO, 2), (Verdict.INCOMPLETE, 10), (Verdict.ERROR, 0)],
)
def test_goal_is_missed_by_one_case_too_many(verdict, allowed):
    def results(count):
        return [
            ("why", Result(verdict if number < count else Verdict.AGREE, number % 2 == 0))
            for number in range(200)
        ]

    assert missed_goals(results(allowed)) == []
    (missed,) = missed_goals(results(allowed + 1))
    assert missed.startswith(f"{verdict}: {allowed + 1} of 200")


def test_goal_is_missed_when_every_result_is_no():
    (missed,) = missed_goals([("why", Result(Verdict.AGREE, is_yes=False))] * 10)
    assert missed.startswith("yes: 0 of 10")
