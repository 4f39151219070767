"""The count, victims and costs of a Deployment."""

from decimal import Decimal

import pytest
from msgspec.structs import replace

from springtide.replicas.engine.config import names_victims
from springtide.replicas.engine.deployment.plan import VICTIMS_MAX, LoadCount, plan_deployment
from springtide.replicas.engine.deployment.pods import DeploymentPod, counted_pods
from springtide.replicas.engine.deployment.replica_sets import update_losses
from springtide.replicas.engine.deployment.view import DeploymentView
from springtide.replicas.engine.member_loads import member_loads
from springtide.replicas.engine.members import number_members
from springtide.replicas.engine.round_config import RoundConfig
from springtide.replicas.model.behavior import LEGACY, ScalingBehavior
from springtide.replicas.model.limits import RoundSchedule
from springtide.replicas.model.member import Member
from springtide.replicas.model.pod import PodStage, WorkloadPod
from springtide.replicas.model.policy import Validity
from springtide.replicas.model.query_result import (
    QuerySucceeded,
    TimedSample,
    TimeSeries,
    Unreachable,
)
from springtide.replicas.model.status import ScalingStatus
from tests.support.harness.members import ROOMS, SETTINGS

A, B, C = PODS = [
    DeploymentPod(name=name, index=index, is_target=True, is_ready=True, cost=1000)
    for index, name in enumerate("abc", start=1)
]
PENDING = DeploymentPod(name="p", index=4, is_pod_ready=False, unready_stage=PodStage.UNSCHEDULED)
CONFIG = RoundConfig(
    schedule=RoundSchedule(period_ms=65_000), knobs=ScalingBehavior(waits_for_drain=True)
)


def draining(pod):
    return replace(pod, is_target=False, cost=0)


def drained(pod):
    return replace(pod, is_target=False, is_ready=False, cost=-1000)


def unready(pod):
    return replace(pod, is_pod_ready=False)


def new(pod):
    return replace(pod, revision="new")


def plan(pods, stored, load=None, **view):
    """`stored` has the exported count, the desired count and the victims of a round that is over."""
    current, expect, victims = stored
    status = ScalingStatus(
        current=current,
        expect=expect,
        victims=tuple(victims),
        workload_replicas=3,
        start_ms=0,
        end_ms=0,
        scaling_ms=0,
    )
    view = DeploymentView(**{"pods": tuple(pods), "replicas": 3, **view})
    return plan_deployment(CONFIG, view, status, load and LoadCount(load, "load"), now_ms=0)


def outcome(*arguments, **view):
    status = plan(*arguments, **view).status
    return status.current, status.expect, "".join(status.victims)


def samples(**values):
    series = [
        TimeSeries({"pod": name}, (TimedSample(0, Decimal(value)),))
        for name, value in values.items()
    ]
    return QuerySucceeded(series=tuple(series))


@pytest.mark.parametrize(
    ("results", "order"),
    [
        ([(ROOMS, samples(a=1, b=9, c=5))], "acb"),
        ([(ROOMS, samples(a=0, b=0, c=0))], "bac"),
        ([(ROOMS, samples(b=9, c=5))], "cba"),
        ([(ROOMS, samples(a="NaN", b=9, c=5))], "cba"),
        ([(replace(ROOMS, validity=Validity(is_sparse=True)), samples(b=9, c=5))], "acb"),
        (
            [
                (ROOMS, samples(a=1, b=9, c=5)),
                (replace(ROOMS, up_per_replica=2), samples(a=1, b=0, c=0)),
            ],
            "cba",
        ),
        ([(ROOMS, samples(a=1, b=9, c=5)), (ROOMS, samples(queue=7))], "acb"),
        ([(ROOMS, Unreachable("down"))], "bac"),
    ],
    ids=[
        "least loaded first",
        "leader last among equals",
        "missing load last",
        "invalid load last",
        "missing sparse load is zero",
        "highest share of a threshold counts",
        "metric without members is ignored",
        "no load is known",
    ],
)
def test_order_of_removal_follows_the_known_loads(results, order):
    loads = member_loads(results, set("abc"))

    assert outcome(PODS, (3, 3, ""), 1, loads=loads, leader="c") == (3, 1, order[:2])


def test_further_scale_down_keeps_the_earlier_victims():
    assert outcome([draining(A), B, C], (3, 2, "xa"), 1) == (3, 1, "ac")


def test_pending_pod_goes_before_any_that_serves():
    assert outcome([A, B, PENDING], (3, 3, ""), 2) == (3, 2, "p")
    assert outcome([A, B, PENDING], (3, 2, "p")) == (2, 2, "p")


def test_victim_is_released_once_it_has_drained_and_its_cost_is_written():
    unwritten = [A, draining(B), replace(drained(C), cost=0)]

    assert plan(unwritten, (3, 1, "bc")).costs == {"a": 1000, "b": 0, "c": -1000}
    assert outcome(unwritten, (3, 1, "bc")) == (3, 1, "bc")
    assert outcome([A, draining(B), drained(C)], (3, 1, "bc")) == (2, 1, "bc")
    assert outcome([A, draining(B), drained(C)], (3, 1, "bc"), is_stale=True) == (3, 1, "bc")


def test_victim_with_state_returns_before_a_drained_one():
    assert outcome([A, draining(B), drained(C)], (3, 1, "bc"), 2) == (3, 2, "c")


def test_released_victim_returns_only_once_no_hpa_can_read_the_lower_count():
    pods = [A, B, drained(C)]

    assert outcome(pods, (2, 2, "c"), 3) == (3, 3, "c")
    assert outcome(pods, (3, 3, "c"), recent_counts={2, 3}) == (3, 3, "c")
    assert outcome(pods, (3, 3, "c"), recent_counts={3}) == (3, 3, "")


def test_release_is_withdrawn_while_kubernetes_would_delete_another_pod():
    planned = plan([unready(A), B, drained(C)], (2, 2, "c"))

    assert planned.status.current == 3
    assert "would delete the unready pod a first" in planned.hold
    assert plan([A, B, draining(C)], (3, 2, "c")).hold == ""


@pytest.mark.parametrize(("shortage_ms", "victims"), [(29_999, "c"), (30_000, "a")])
def test_failed_pod_changes_places_with_a_victim(shortage_ms, victims):
    pods = [unready(A), B, draining(C)]

    assert outcome(pods, (3, 2, "c"), failing={"a"}, shortage_ms=shortage_ms) == (3, 2, victims)


def test_victim_is_not_released_in_place_of_a_lost_pod_or_its_replacement():
    assert outcome([A, drained(C)], (3, 2, "c")) == (2, 2, "")
    assert outcome([A, PENDING, drained(C)], (3, 2, "c")) == (3, 2, "c")


@pytest.mark.parametrize(
    ("fields", "count"),
    [
        ({}, 2),
        ({"is_alive": False}, 3),
        ({"started_ms": 0}, 3),
        ({"may_hold_state": True}, 3),
        (None, 3),
    ],
    ids=["drained", "sidecar is down", "unregistered", "restarted", "sidecar has left"],
)
def test_victim_is_released_only_on_the_word_of_its_member(fields, count):
    member = Member(id=0, name="c", started_ms=1, deletion_cost=-1000)
    members = [] if fields is None else [replace(member, **fields)]
    pods = counted_pods(members, [WorkloadPod(name="c", stage=PodStage.READY, deletion_cost=-1000)])

    assert outcome([A, B, *pods], (3, 2, "c")) == (count, 2, "c")


@pytest.mark.parametrize(
    ("stage", "count"), [(PodStage.RUNNING, 3), (PodStage.PENDING, 2), (PodStage.UNSCHEDULED, 2)]
)
def test_unready_victim_without_a_member_may_hold_state_once_it_runs(stage, count):
    pods = counted_pods([], [WorkloadPod(name="c", stage=stage, deletion_cost=-1000)])

    assert outcome([A, B, *pods], (3, 2, "c")) == (count, 2, "c")


def test_only_a_rise_from_outside_raises_the_desired_count():
    pods = [A, B, draining(C), PENDING]

    assert outcome(pods, (3, 2, "c"), replicas=4) == (4, 3, "c")
    assert outcome(pods, (3, 2, "c"), replicas=4, recent_counts={4}) == (3, 2, "cp")
    assert outcome([A, B, PENDING], (3, 2, "c")) == (2, 2, "p")


def test_endpoint_that_is_named_late_gets_a_whole_round():
    status = plan(PODS, (3, 2, "")).status

    assert (status.victims, status.end_ms) == (("c",), 65_000)


def test_no_more_victims_are_named_than_the_status_holds():
    pods = [replace(A, name=str(index), index=index) for index in range(3000)]

    assert len(plan(pods, (3000, 3000, ""), 1, replicas=3000).status.victims) == VICTIMS_MAX


def test_count_falls_during_an_update_only_while_that_is_stuck():
    pods, idle = [*PODS, new(PENDING)], [A, drained(B), drained(C), new(PENDING)]

    assert outcome(pods, (3, 3, ""), 1) == (3, 3, "")
    assert outcome(pods, (3, 3, ""), 1, is_stalled=True) == (3, 1, "cb")
    assert outcome(idle, (3, 1, "cb"), is_stalled=True) == (2, 1, "cb")
    assert outcome(idle, (2, 1, "cb")) == (3, 1, "cb")


def test_stuck_update_takes_its_lower_count_back_so_that_a_victim_can_return():
    idle = [A, drained(B), drained(C), new(PENDING)]

    assert outcome(idle, (2, 2, "cb"), is_stalled=True) == (3, 2, "cb")
    assert outcome(idle, (3, 2, "cb"), is_stalled=True) == (3, 2, "c")


def test_victim_of_a_stuck_update_is_from_the_replica_set_that_will_shrink():
    loads = {"a": 5, "b": 9, "c": 0}

    assert outcome([A, B, new(C)], (2, 1, ""), replicas=2, loads=loads, is_stalled=True) == (
        2,
        1,
        "a",
    )


def test_stuck_update_keeps_the_pods_that_the_load_needs_and_says_so():
    planned = plan([A, B, new(unready(C)), new(PENDING)], (3, 2, ""), is_stalled=True)

    assert (planned.status.current, planned.status.victims) == (3, ())
    assert "could delete a pod that the load needs" in planned.hold


@pytest.mark.parametrize(
    ("old", "newer", "replicas", "losses"),
    [
        (2, 1, 2, (1, 0)),
        (1, 2, 2, (0, 1)),
        (2, 2, 3, (1, 1)),
        (4, 3, 5, (1, 1)),
        (13, 4, 13, (2, 0)),
    ],
)
def test_replica_sets_share_a_lower_count_in_proportion(old, newer, replicas, losses):
    most = update_losses([A] * old + [new(A)] * newer, replicas)

    assert (most[""], most["new"]) == losses


def test_legacy_profile_keeps_its_ranks():
    settings = replace(SETTINGS, is_coordinated=True)

    assert names_victims(settings, has_ordinals=False)
    assert not names_victims(replace(settings, knobs=LEGACY), has_ordinals=False)


def test_departing_members_come_last():
    new = Member(id=0, name="", started_ms=1, follows_victims=True)
    members = [
        replace(new, name="draining"),
        replace(new, name="named", is_target=True),
        Member(id=99, name="restarting"),
    ]

    numbered = number_members(members, {"draining", "named"})

    indexes = {member.name: member.index for member in numbered}
    assert indexes == {"named": 1, "restarting": 2, "draining": 3}
