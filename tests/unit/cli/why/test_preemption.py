"""kube-scheduler preempts at once, and the verdict names its victims."""

import pytest

from tests.support.builders.queued_jobs import api_object, batch_job, gpu_node, gpu_pool
from tests.support.builders.statuses import at, stored_pod
from tests.support.harness.reports import Reports

CLUSTER = [
    gpu_node("a"),
    gpu_node("b"),
    stored_pod("sweep-0", 4, node="a", owner="sweep", priority=1),
    stored_pod("sweep-1", 4, node="a", owner="sweep", priority=1),
    stored_pod("spare", node="b", priority=-1),
]
SWEEP = {"job": "Job/default/sweep", "pods": 2, "devices": 8, "mayEnd": False}
SPARE = {"job": "Pod/default/spare", "pods": 1, "devices": 8, "mayEnd": True}


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


@pytest.mark.parametrize(("pods", "victims"), [(1, [SPARE]), (2, [SWEEP, SPARE])])
@pytest.mark.parametrize("groups", [[], [gpu_pool(9)]])
def test_the_pods_of_lowest_priority_are_preempted_before_any_scale_up(
    reports, pods, victims, groups
):
    job = reports.job([*CLUSTER, *groups, batch_job("train", pods, priority=5)])

    assert (job["verdict"], job["preemptedBy"]) == ("StartsAfterPreemption", "kube-scheduler")
    assert job["victims"] == victims


@pytest.mark.parametrize(
    ("pods", "options", "code"),
    [
        (1, [], 1),
        (1, ["--allow-scale-up"], 1),
        (1, ["--allow-preemption"], 0),
        (1, ["--allow-waiting"], 0),
        (3, ["--allow-scale-up"], 1),
        (3, ["--allow-preemption"], 1),
        (3, ["--allow-preemption", "--allow-scale-up"], 0),
    ],
)
def test_preemption_is_a_success_only_if_allowed(reports, pods, options, code):
    objects = [*CLUSTER, gpu_pool(9), batch_job("train", pods, priority=5)]

    assert reports.json("why", objects, *options)[0] == code


def test_a_disruption_budget_moves_the_preemption_to_another_node(reports):
    spare = stored_pod("spare", node="b", priority=-1)
    spare["metadata"]["labels"] = {"app": "spare"}
    selector = {"selector": {"matchLabels": {"app": "spare"}}}
    budget = api_object(
        "policy/v1", "PodDisruptionBudget", "spare", selector, {"disruptionsAllowed": 0}
    )

    job = reports.job([*CLUSTER[:-1], spare, budget, batch_job("train", 1, priority=5)])

    assert job["victims"] == [SWEEP]


@pytest.mark.parametrize("spec", [{"priority": -1}, {"priority": 5, "preemptionPolicy": "Never"}])
def test_a_job_that_may_not_preempt_waits(reports, spec):
    job = reports.job([*CLUSTER, gpu_pool(2), batch_job("train", 1, **spec)])

    assert (job["verdict"], job["victims"]) == ("WaitsForNodes", [])


def test_a_job_that_may_not_preempt_is_not_charged_with_anothers_victim(reports):
    meek = batch_job("second", 1, 4, priority=5, preemptionPolicy="Never")

    _, report = reports.json("why", [*CLUSTER, batch_job("first", 1, 4, priority=9), meek])

    assert [job["victims"] for job in report["jobs"]] == [[SPARE], []]


def test_two_jobs_do_not_count_on_the_same_victim(reports):
    jobs = [batch_job("first", 1, priority=9), batch_job("second", 1, priority=5)]

    _, report = reports.json("why", [*CLUSTER, *jobs])

    assert [job["victims"] for job in report["jobs"]] == [[SPARE], [SWEEP]]


@pytest.mark.parametrize(
    ("holder", "expected"),
    [("leaving", "StartsAfterPreemption"), ("staying", "WaitsForNodes"), ("gone", "StartsNow")],
)
def test_a_nominated_pod_starts_only_once_its_room_is_free(reports, holder, expected):
    job = api_object("batch/v1", "Job", "train", batch_job("train", 1)["spec"], uid="uid-train")
    pod = stored_pod("train-0", owner="train", priority=5)
    pod["status"]["nominatedNodeName"] = "a"
    spare = stored_pod("spare", node="a", priority=-1)
    if holder == "leaving":
        spare["metadata"]["deletionTimestamp"] = at(30)
    objects = [gpu_node("a"), job, pod, *([] if holder == "gone" else [spare])]

    verdict = reports.job(objects, "job/default/train")

    assert (verdict["verdict"], verdict["starting"]) == (expected, int(holder == "gone"))
    assert verdict["victims"] == ([SPARE] if holder == "leaving" else [])
