"""Whom Kueue evicts for a new job."""

import pytest

from tests.support.builders.kueue import (
    cohort,
    configuration,
    job,
    queue,
    rejected,
    running,
    workload,
)

WITHIN = {"preemption": {"withinClusterQueue": "LowerPriority"}}


def reclaiming(policy="Any", **more):
    return {"preemption": {"reclaimWithinCohort": policy, **more}, "cohortName": "c"}


def since(minute, item):
    item["status"]["conditions"][0]["lastTransitionTime"] = f"2026-03-01T11:{minute:02}:00Z"
    return item


def victims(admission):
    return {name.removeprefix("Job/ml/") for name in admission.victims}


@pytest.mark.parametrize(
    ("holders", "expected"),
    [
        pytest.param({"x": (2, -1), "y": (2, -2)}, {"y"}, id="lowest_priority"),
        pytest.param({"x": (2, -1), "y": (2, -1)}, {"y"}, id="newest"),
        pytest.param({"x": (3, -1), "y": (1, -2)}, {"x"}, id="needless_one_is_put_back"),
        pytest.param({"x": (1, -1), "y": (1, -1), "z": (2, 0)}, {"x", "y"}, id="several"),
        pytest.param({"x": (1, -1), "y": (3, 0)}, set(), id="not_enough"),
    ],
)
def test_victims_within_a_queue(decide, holders, expected):
    stored = [
        since(minute, running(name, "q", "a", pods, priority=priority))
        for minute, (name, (pods, priority)) in enumerate(holders.items())
    ]

    admission = decide(queue("q", {"a": 4}, **WITHIN), stored, job("j", "q", 2))["j"]

    assert (admission.state, victims(admission)) == ("Waiting", expected)


def test_a_workload_that_is_leaving_is_the_first_victim(decide):
    leaving = running("x", "q", "a", 2, priority=-1)
    leaving["status"]["conditions"].append({"type": "Evicted", "status": "True"})
    objects = queue("q", {"a": 4}, **WITHIN), leaving, running("y", "q", "a", 2, priority=-9)

    assert victims(decide(*objects, job("j", "q", 2))["j"]) == {"x"}


def borrowing(**fields):
    return reclaiming("LowerPriority", borrowWithinCohort={"policy": "LowerPriority", **fields})


@pytest.mark.parametrize(
    ("spec", "pods", "expected"),
    [
        pytest.param(reclaiming(), 2, {"x"}, id="own_quota"),
        pytest.param(reclaiming("LowerPriority"), 2, {"x"}, id="lower_priority"),
        pytest.param(reclaiming("Never"), 2, set(), id="never"),
        pytest.param(reclaiming(), 3, set(), id="beyond_own_quota"),
        pytest.param(borrowing(), 3, {"x"}, id="while_borrowing"),
        pytest.param(borrowing(maxPriorityThreshold=-2), 3, set(), id="above_threshold"),
    ],
)
def test_victims_in_a_cohort(decide, spec, pods, expected):
    queues = *queue("q", {"a": 2}, **spec), *queue("p", {"a": 2}, cohortName="c")

    decisions = decide([*queues], running("x", "p", "a", 4, priority=-1), job("j", "q", pods))

    assert (decisions["j"].state, victims(decisions["j"])) == ("Waiting", expected)


def test_a_queue_within_its_own_quota_loses_nothing(decide):
    objects = [*queue("q", {"a": 2}, **reclaiming())]
    for name, quota, priority in (("p", 2, -9), ("r", 0, 5)):
        objects += queue(name, {"a": quota}, cohortName="c")
        objects.append(running(f"of-{name}", name, "a", 2, priority=priority))

    assert victims(decide(objects, job("j", "q", 2))["j"]) == {"of-r"}


def test_a_queue_reclaims_the_quota_of_its_cohort_from_another_branch(decide):
    objects = [cohort("c", "root", {"a": 4}), *queue("q", {"a": 0}, **reclaiming())]
    objects += [*queue("p", {"a": 0}, cohortName="root"), running("x", "p", "a", 4, priority=9)]

    assert victims(decide(objects, job("j", "q", 2))["j"]) == {"x"}


@pytest.mark.parametrize(
    ("policy", "expected"), [("TryNextFlavor", set()), ("MayStopSearch", {"x"})]
)
def test_a_free_flavor_comes_before_preemption_unless_the_queue_says_so(decide, policy, expected):
    queues = queue("q", {"a": 4, "b": 4}, flavorFungibility={"whenCanPreempt": policy}, **WITHIN)

    admission = decide(queues, running("x", "q", "a", 4, priority=-1), job("j", "q", 2))["j"]

    assert (victims(admission), admission.flavors) == (expected, () if expected else ("b",))


@pytest.mark.parametrize(("pods", "expected"), [(4, set()), (3, {"x"})])
def test_a_preemptor_takes_the_free_quota_and_leaves_the_rest(decide, pods, expected):
    status = rejected("Pending the preemption of 1")
    objects = queue("q", {"a": 4}, **WITHIN), running("x", "q", "a", 2, priority=-1)

    decisions = decide(
        *objects, workload("big", "q", pods, priority=9, status=status), job("j", "q")
    )

    assert victims(decisions["big"]) == {"x"}
    assert (decisions["j"].state, victims(decisions["j"])) == ("Waiting", expected)


def test_a_job_for_which_kueue_has_found_no_victims_gets_none(decide):
    waiting = workload("w", "q", 4, priority=9, status=rejected("insufficient unused quota"))

    decisions = decide(queue("q", {"a": 4}, **WITHIN), running("x", "q", "a", 2), waiting)

    assert (decisions["w"].state, decisions["w"].victims) == ("Waiting", ())


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        pytest.param({}, set(), id="alike"),
        pytest.param({"minute": 0}, {"x"}, id="older"),
        pytest.param({"pods": 3}, {"x"}, id="smaller"),
        pytest.param({"priority": 10}, {"x"}, id="higher"),
    ],
)
def test_a_job_that_kueue_skips_like_a_rejected_one_gets_no_victims(decide, fields, expected):
    same = {"pods": 4, "priority": 9, "minute": 1}
    tried = workload("tried", "q", **same, status=rejected("insufficient unused quota"))
    skipped = workload("skipped", "q", **same | {"minute": 2} | fields)

    decisions = decide(queue("q", {"a": 4}, **WITHIN), running("x", "q", "a", 2), tried, skipped)

    assert victims(decisions["skipped"]) == expected


@pytest.mark.parametrize(("pods", "expected"), [(2, "Unknown"), (4, "Waiting")])
def test_preemption_by_fair_sharing_is_unknown_if_it_could_free_enough(decide, pods, expected):
    objects = [*queue("q", {"a": 3}, **reclaiming()), *queue("p", {"a": 1}, cohortName="c")]
    objects += [running("own", "q", "a"), running("x", "p", "a", 3), configuration(fairSharing={})]

    admission = decide(objects, job("j", "q", pods))["j"]

    assert (admission.state, admission.victims) == (expected, ())


def test_preemption_of_workloads_that_only_the_status_shows_is_unknown(decide):
    usage = [{"name": "a", "resources": [{"name": "nvidia.com/gpu", "total": "4"}]}]
    queues = queue("q", {"a": 4}, status={"flavorsReservation": usage}, **WITHIN)

    assert decide(queues, job("j", "q"))["j"].state == "Unknown"
