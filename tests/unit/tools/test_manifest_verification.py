"""The generators and the judge of `tools/verify.py --manifests`."""

import pytest

from tools.verification.checker import Response, Result, Verdict
from tools.verification.features import reserved_pod_spec
from tools.verification.manifest_cases import generate_manifests
from tools.verification.manifest_runner import has_operators, judge
from tools.verification.manifest_trials import Outcome
from tools.verification.operator_cases import generate_operator_cases, stages
from tools.verification.runner import case_names, cluster_index
from tools.verification.summary import missed_goals, table

RUNS = Outcome("")
PENDING = Outcome("chat-0 stays pending")
REJECTED = Outcome("field is immutable", is_rejected=True)
IGNORED = Outcome("it stops without these pods", is_ignored=True, starts_nothing=True)


def response(exit_code, verdict, answer=""):
    return Response(exit_code, {"jobs": [{"verdict": verdict, "answer": answer}]})


@pytest.mark.parametrize(
    ("exit_code", "answer", "outcome", "verdict"),
    [
        (0, "StartsNow", RUNS, Verdict.AGREE),
        (0, "StartsNow", PENDING, Verdict.FALSE_YES),
        (0, "Scheduled", REJECTED, Verdict.FALSE_YES),
        (0, "StartsNow", IGNORED, Verdict.FALSE_YES),
        (0, "Scheduled", IGNORED, Verdict.AGREE),
        (1, "Never", IGNORED, Verdict.AGREE),
        (1, "Never", RUNS, Verdict.FALSE_NEVER),
        (1, "WaitsForNodes", RUNS, Verdict.FALSE_NO),
        (1, "Unknown", PENDING, Verdict.INCOMPLETE),
        (1, "Unknown", REJECTED, Verdict.AGREE),
        (70, "Unknown", REJECTED, Verdict.ERROR),
    ],
)
def test_answer_is_judged_by_the_outcome(exit_code, answer, outcome, verdict):
    assert judge(response(exit_code, answer), outcome).verdict is verdict


def test_only_a_documented_doubt_is_listed():
    doubt = response(1, "Unknown", "the template differs")

    assert judge(doubt, RUNS, ["template"]).verdict is Verdict.LISTED
    assert judge(doubt, RUNS, ["--show-managed-fields"]).verdict is Verdict.INCOMPLETE


@pytest.mark.parametrize(
    ("second", "third", "expected"),
    [
        ("Complete", "Complete", ["a", "b", "c"]),
        ("Ready", "Ready", ["abc"]),
        ("Ready", "Complete", ["ab", "ac"]),
        ("Complete", "Ready", ["a", "bc"]),
        ("Complete", None, ["ac", "bc"]),
    ],
)
def test_steps_run_together_unless_one_waits_for_a_completion(second, third, expected):
    def step(name, before=None, status=None):
        job = {"parallelism": 1, "template": {"spec": reserved_pod_spec(name, 1)}}
        needs = [{"name": before, "status": status}] if status else []
        return {"name": name, "replicas": 1, "dependsOn": needs, "template": {"spec": job}}

    steps = [step("a"), step("b", "a", second), step("c", "b", third)]

    found = stages({"kind": "JobSet", "spec": {"replicatedJobs": steps}})

    assert found == [{f"example.com/{name}:1": 1 for name in names} for names in expected]


def test_third_of_the_cases_is_for_operators():
    assert sum(has_operators(cluster_index(name)) for name in case_names(300)) == 100


@pytest.mark.parametrize("generate", [generate_manifests, generate_operator_cases])
def test_seed_and_index_determine_the_manifests(generate):
    assert generate(1, 0) == generate(1, 0) != generate(2, 0)
    for index in 0, 1:
        assert [case.name for case in generate(1, index)[1]] == case_names(20)[10 * index :][:10]


def test_one_false_never_misses_a_goal_and_shows_in_its_group():
    results = [("built-in/new", Result(Verdict.AGREE))] * 200
    results.append(("operators/JobSet", Result(Verdict.FALSE_NEVER)))

    assert [text.partition(":")[0] for text in missed_goals(results, is_sample=False)] == [
        "false never"
    ]
    rows = [line.split()[:2] for line in table(results).splitlines()[1:]]
    assert rows == [
        ["built-in", "200"],
        ["built-in/new", "200"],
        ["operators", "1"],
        ["operators/JobSet", "1"],
        ["all", "201"],
    ]
