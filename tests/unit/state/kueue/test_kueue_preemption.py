"""Whom Kueue evicts for a new job."""

import pytest

from tests.support.builders.kueue import (
    GROUP,
    cohort,
    configuration,
    job,
    kueue_object,
    queue,
    rejected,
    running,
    workload,
)

PRIORITY_LABEL = f"{GROUP}/priority-class"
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


def priority_class(name, value):
    return kueue_object("WorkloadPriorityClass", name) | {"value": value}


@pytest.mark.parametrize(
    ("objects", "labels", "expected"),
    [
        pytest.param([priority_class("default", 100)], {}, {"x"}, id="default_class"),
        pytest.param([priority_class("high", 100)], {}, set(), id="no_default_class"),
        pytest.param(
            [priority_class("default", 100), priority_class("low", 1)],
            {PRIORITY_LABEL: "low"},
            set(),
            id="own_class",
        ),
        pytest.param(
            [
                priority_class("default", 100),
                configuration(featureGates={"WorkloadPriorityClassDefaulting": False}),
            ],
            {},
            set(),
            id="gate_is_off",
        ),
    ],
)
def test_a_job_without_a_class_has_the_priority_of_the_class_default(
    decide, objects, labels, expected
):
    stored = queue("q", {"a": 4}, **WITHIN), running("x", "q", "a", 4, priority=10)

    admission = decide(*stored, objects, job("j", "q", 2, labels=labels))["j"]

    assert (admission.state, victims(admission)) == ("Waiting", expected)


@pytest.mark.parametrize(("name", "state"), [("default", "Unknown"), ("low", "Waiting")])
def test_a_workload_shows_a_default_class_that_the_input_lacks(decide, name, state):
    reference = {"group": GROUP, "kind": "WorkloadPriorityClass", "name": name}
    holder = running("x", "q", "a", 4, priority=10, priorityClassRef=reference)

    assert decide(queue("q", {"a": 4}, **WITHIN), holder, job("j", "q", 2))["j"].state == state


@pytest.mark.parametrize(("priority", "expected"), [(-1, {"x"}), (0, set())])
def test_a_job_that_must_borrow_preempts_in_its_own_queue(decide, priority, expected):
    queues = *queue("q", {"a": 1}, cohortName="c", **WITHIN), *queue("p", {"a": 3}, cohortName="c")

    decisions = decide([*queues], running("x", "q", "a", 4, priority=priority), job("j", "q", 2))

    assert victims(decisions["j"]) == expected


@pytest.mark.parametrize(("priority", "expected"), [(-1, {"own", "x"}), (0, set())])
def test_a_full_queue_combines_own_victims_with_reclaimed_ones(decide, priority, expected):
    objects = queue("q", {"a": 4}, **reclaiming(withinClusterQueue="LowerPriority"))
    objects += queue("p", {"a": 0}, cohortName="c")
    # The cohort is overcommitted, as after its quota was lowered.
    objects += running("own", "q", "a", 4, priority=priority), running("x", "p", "a", 2)

    assert victims(decide(objects, job("j", "q", 4))["j"]) == expected


def test_a_flavor_that_borrows_comes_before_one_without_victims(decide):
    fungibility = {"preference": "PreemptionOverBorrowing", "whenCanBorrow": "TryNextFlavor"}
    objects = queue("q", {"a": 2, "b": 0}, cohortName="c", flavorFungibility=fungibility)
    objects += queue("p", {"a": 0, "b": 2}, cohortName="c")

    admission = decide(objects, running("x", "p", "a", 2), job("j", "q", 2))["j"]

    assert admission.flavors == ("b",)


@pytest.mark.parametrize(
    ("reason", "expected"),
    [
        ("PendingEvaluation", {"x"}),
        ("WaitingForPreemptedWorkloads", {"x"}),
        ("WaitingForQuota", set()),
    ],
)
def test_only_a_workload_that_kueue_has_turned_down_finds_no_victims(decide, reason, expected):
    status = rejected("Kueue's words")
    status["conditions"][0]["reason"] = reason
    stored = running("x", "q", "a", 4, priority=-1), workload("j", "q", 2, status=status)

    assert victims(decide(queue("q", {"a": 4}, **WITHIN), *stored)["j"]) == expected
