"""Scaling groups up to their minimum size, within limits."""

from collections.abc import Sequence

import pytest

from springtide.engine.scaleup.decision import GroupScaleUp
from springtide.engine.scaleup.estimator import NodeEstimate
from springtide.engine.scaleup.inputs import CandidateGroup, ScaleUpInput, ScaleUpLimits
from springtide.engine.scaleup.min_size import MinSizeResult, enforce_min_sizes, extend_to_min_size
from springtide.engine.scaleup.quotas import CapacityQuota, build_tracker
from springtide.model.ledger import Ledger
from springtide.model.node_group import NodeGroup
from springtide.model.rejection import Rejection
from tests.support.builders.records import node
from tests.support.harness.estimator import template

CLOSED = Rejection(rule="limit", reasons=("in backoff after failed scale-up",))
UNKNOWN = Rejection(rule="template", reasons=("no template: nobody knows",))
SIXTEEN = template(node(cpu=16))


def candidate(
    name: str,
    size: int,
    *,
    least: int = 0,
    most: int = 10,
    is_whole: bool = False,
    closed: Rejection | None = None,
    has_template: bool = True,
) -> CandidateGroup:
    return CandidateGroup(
        group=NodeGroup(name=name, min_size=least, max_size=most, is_zero_or_max=is_whole),
        size=size,
        template=SIXTEEN if has_template else UNKNOWN,
        closed=closed,
    )


def scene(candidates: Sequence[CandidateGroup], *, cores: int = 0, nodes: int = 0) -> ScaleUpInput:
    ledger = Ledger()
    for each in candidates:
        for index in range(each.size):
            ledger.add_node(node(cpu=16), name=f"{each.group.name}-{index}")
    return ScaleUpInput(
        candidates=candidates,
        waiting=(),
        tracker=build_tracker(ledger, [CapacityQuota(limits=(("cpu", cores),))] if cores else []),
        node_count=ledger.count,
        estimator=lambda *_: NodeEstimate(nodes=(), placed=(), left=()),
        bounds=ScaleUpLimits(nodes_total_max=nodes),
    )


def sizes(found: MinSizeResult) -> dict[str, int]:
    return {growth.name: growth.size_after for growth in found.growths}


def texts(found: MinSizeResult) -> dict[str, str]:
    return {name: refusal.text for name, refusal in found.short}


def test_groups_below_their_minimum_are_raised_to_it() -> None:
    found = enforce_min_sizes(scene([candidate("a", 1, least=3), candidate("b", 2, least=1)]))

    assert sizes(found) == {"a": 3}
    assert found.short == ()


def test_a_quota_leaves_a_group_on_its_way() -> None:
    found = enforce_min_sizes(
        scene([candidate("a", 1, least=3), candidate("b", 1, least=1)], cores=48)
    )

    assert sizes(found) == {"a": 2}
    assert texts(found) == {"a": 'exceeded quota: "cluster-wide", resources: cpu'}


@pytest.mark.parametrize(
    ("limits", "reason"),
    [
        ({"cores": 48}, 'exceeded quota: "cluster-wide", resources: cpu'),
        ({"nodes": 3}, "max total nodes in cluster reached"),
    ],
)
def test_what_the_first_group_takes_the_next_one_cannot_have(
    limits: dict[str, int], reason: str
) -> None:
    found = enforce_min_sizes(
        scene([candidate("a", 1, least=2), candidate("b", 1, least=2)], **limits)
    )

    assert sizes(found) == {"a": 2}
    assert texts(found) == {"b": reason}


def test_a_group_that_may_not_grow_says_why() -> None:
    groups = [
        candidate("closed", 0, least=1, closed=CLOSED),
        candidate("unknown", 0, least=1, has_template=False),
    ]

    found = enforce_min_sizes(scene(groups))

    assert found.growths == ()
    assert found.short == (("closed", CLOSED), ("unknown", UNKNOWN))


@pytest.mark.parametrize(("cores", "expected"), [(0, {"a": 4}), (16 * 4, {"a": 4}), (16 * 3, {})])
def test_a_group_of_all_or_none_is_raised_to_all_or_not_at_all(
    cores: int, expected: dict[str, int]
) -> None:
    found = enforce_min_sizes(
        scene([candidate("a", 0, least=1, most=4, is_whole=True)], cores=cores)
    )

    assert sizes(found) == expected


def test_groups_that_grow_for_pods_share_what_limits_leave_for_their_minimums() -> None:
    asked = scene([candidate("a", 0, least=3), candidate("b", 0, least=3)], cores=16 * 4)
    growths = [GroupScaleUp(name=name, size_before=0, size_after=1) for name in ("a", "b")]

    found = extend_to_min_size(growths, asked)

    assert [growth.size_after for growth in found] == [3, 1]
