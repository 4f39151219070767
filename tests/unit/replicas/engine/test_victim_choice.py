"""Which pods a Deployment's scale-down names."""

from decimal import Decimal

import pytest
from msgspec.structs import replace

from springtide.replicas.engine.config import names_victims
from springtide.replicas.engine.member_loads import member_loads
from springtide.replicas.engine.members import number_members
from springtide.replicas.engine.victim_choice import name_victims, removal_order, spare_victims
from springtide.replicas.engine.victims import DeploymentPod
from springtide.replicas.model.behavior import LEGACY
from springtide.replicas.model.member import Member
from springtide.replicas.model.policy import Validity
from springtide.replicas.model.query_result import (
    QuerySucceeded,
    TimedSample,
    TimeSeries,
    Unreachable,
)
from tests.support.harness.members import ROOMS, SETTINGS

A, B, C = PODS = [
    DeploymentPod(name=name, index=index, is_target=True, is_ready=True)
    for index, name in enumerate("abc", start=1)
]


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
    ordered = removal_order(PODS, member_loads(results, set("abc")), leader="c")

    assert "".join(pod.name for pod in ordered) == order


def test_further_scale_down_keeps_the_earlier_victims():
    assert name_victims(PODS, ("gone", "c"), expect=1) == ("c", "a")


def test_victim_with_state_returns_before_a_drained_one():
    pods = [A, replace(B, is_target=False), replace(C, is_target=False, is_ready=False)]

    assert spare_victims(pods, ("b", "c"), expect=1) == ("b", "c")
    assert spare_victims(pods, ("b", "c"), expect=2) == ("c",)


def test_legacy_profile_keeps_its_ranks():
    settings = replace(SETTINGS, is_coordinated=True)

    assert names_victims(settings, has_ordinals=False)
    assert not names_victims(replace(settings, knobs=LEGACY), has_ordinals=False)


def test_members_with_ranks_keep_theirs_and_departing_members_come_last():
    new = Member(id=0, name="", started_ms=1, follows_victims=True)
    members = [
        replace(new, name="draining"),
        replace(new, name="named", is_target=True),
        replace(new, name="old", follows_victims=False),
        Member(id=99, name="restarting"),
    ]

    numbered = number_members(members, {"draining", "named"})

    indexes = {member.name: member.index for member in numbered}
    assert indexes == {"old": 1, "named": 2, "restarting": 3, "draining": 4}
