"""The generator and the goals of tools/verify.py."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from tools.verification.bystanders import with_bystanders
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


@pytest.mark.parametrize(("doubted", "is_missed"), [(2, False), (3, True)])
def test_goal_is_missed_when_more_than_2_of_100_starting_jobs_are_doubted(doubted, is_missed):
    results = [("why", Result(Verdict.AGREE, is_yes=False))] * 100
    results += [("why", Result(Verdict.AGREE, is_yes=True, starts=True))] * (100 - doubted)
    results += [("why", Result(Verdict.INCOMPLETE, starts=True))] * doubted
    results += [("why", Result(Verdict.INCOMPLETE))] * 5

    assert bool(missed_goals(results)) == is_missed


def bystanders(command, spec=None, *, has_quota=False):
    """Return the bystanders of a case with one workload, over many seeds."""
    cluster, cases = generate(1, 0)
    case = next(case for case in cases if case.command == command)
    case.workloads[1:] = []
    case.workloads[0].spec, case.workloads[0].namespace = spec or {}, "own"
    stored = {"metadata": {"namespace": "own", "creationTimestamp": "2026-01-01T00:00:00Z"}}
    kind = "ResourceQuotaList" if has_quota else "ServiceList"
    dump = json.dumps({"kind": kind, "items": [stored]}).encode() + b"\n"
    lines = [with_bystanders(dump, seed, cluster, case).removeprefix(dump) for seed in range(20)]
    return [item for line in lines for item in json.loads(line)["items"]]


def test_why_gets_bystanders_of_every_kind():
    kinds = {item["kind"] for item in bystanders("why")}

    assert kinds == {"Namespace", "Node", "Pod", "JobSet", "TrainingRun", "LimitRange"}


def test_plan_gets_no_bystander_that_waits():
    items = bystanders("plan")

    assert {item["kind"] for item in items} == {"Namespace", "Node", "Pod"}
    assert {item["status"]["phase"] for item in items if item["kind"] == "Pod"} == {"Failed"}


@pytest.mark.parametrize(
    "spec", [{"tolerations": [{"operator": "Exists"}]}, {"topologySpreadConstraints": [{}]}]
)
def test_pods_that_notice_a_tainted_node_get_none(spec):
    assert "Node" not in {item["kind"] for item in bystanders("why", spec)}


@pytest.mark.parametrize("has_quota", [False, True])
def test_bystanders_share_only_a_namespace_without_a_quota(has_quota):
    items = bystanders("why", has_quota=has_quota)

    assert any(item["metadata"].get("namespace") == "own" for item in items) != has_quota
