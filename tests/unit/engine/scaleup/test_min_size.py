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

BACKOFF = Rejection(rule="limit", reasons=("in backoff after failed scale-up",))
UNKNOWN = Rejection(rule="template", reasons=("no template: nobody knows",))
SIXTEEN = template(node(cpu=16))


def candidate(
    name: str,
    size: int,
    *,
    min_size: int = 0,
    max_size: int = 10,
    is_zero_or_max: bool = False,
    blocked_by: Rejection | None = None,
    has_template: bool = True,
) -> CandidateGroup:
    return CandidateGroup(
        group=NodeGroup(
            name=name, min_size=min_size, max_size=max_size, is_zero_or_max=is_zero_or_max
        ),
        size=size,
        template=SIXTEEN if has_template else UNKNOWN,
        blocked_by=blocked_by,
    )


def make_input(
    candidates: Sequence[CandidateGroup], *, cores: int = 0, nodes: int = 0
) -> ScaleUpInput:
    ledger = Ledger()
    for entry in candidates:
        for index in range(entry.size):
            ledger.add_node(node(cpu=16), name=f"{entry.group.name}-{index}")
    return ScaleUpInput(
        candidates=candidates,
        pending=(),
        tracker=build_tracker(ledger, [CapacityQuota(limits=(("cpu", cores),))] if cores else []),
        node_count=ledger.count,
        estimator=lambda *_: NodeEstimate(nodes=(), placed=(), unplaced=()),
        bounds=ScaleUpLimits(nodes_total_max=nodes),
    )


def sizes(result: MinSizeResult) -> dict[str, int]:
    return {scale_up.name: scale_up.size_after for scale_up in result.scale_ups}


def texts(result: MinSizeResult) -> dict[str, str]:
    return {name: rejection.text for name, rejection in result.below_min}


def test_groups_below_their_minimum_are_raised_to_it() -> None:
    result = enforce_min_sizes(
        make_input([candidate("a", 1, min_size=3), candidate("b", 2, min_size=1)])
    )

    assert sizes(result) == {"a": 3}
    assert result.below_min == ()


def test_quota_stops_a_group_below_its_minimum() -> None:
    result = enforce_min_sizes(
        make_input([candidate("a", 1, min_size=3), candidate("b", 1, min_size=1)], cores=48)
    )

    assert sizes(result) == {"a": 2}
    assert texts(result) == {"a": 'exceeded quota: "cluster-wide", resources: cpu'}


@pytest.mark.parametrize(
    ("limits", "reason"),
    [
        ({"cores": 48}, 'exceeded quota: "cluster-wide", resources: cpu'),
        ({"nodes": 3}, "max total nodes in cluster reached"),
    ],
)
def test_earlier_group_consumes_the_shared_limit(limits: dict[str, int], reason: str) -> None:
    result = enforce_min_sizes(
        make_input([candidate("a", 1, min_size=2), candidate("b", 1, min_size=2)], **limits)
    )

    assert sizes(result) == {"a": 2}
    assert texts(result) == {"b": reason}


def test_group_that_cannot_scale_up_reports_the_reason() -> None:
    groups = [
        candidate("closed", 0, min_size=1, blocked_by=BACKOFF),
        candidate("unknown", 0, min_size=1, has_template=False),
    ]

    result = enforce_min_sizes(make_input(groups))

    assert result.scale_ups == ()
    assert result.below_min == (("closed", BACKOFF), ("unknown", UNKNOWN))


@pytest.mark.parametrize(("cores", "expected"), [(0, {"a": 4}), (16 * 4, {"a": 4}), (16 * 3, {})])
def test_zero_or_max_group_is_raised_to_max_or_not_at_all(
    cores: int, expected: dict[str, int]
) -> None:
    result = enforce_min_sizes(
        make_input([candidate("a", 0, min_size=1, max_size=4, is_zero_or_max=True)], cores=cores)
    )

    assert sizes(result) == expected


def test_scaled_up_groups_share_the_remaining_limit_for_their_minimums() -> None:
    scale_up_input = make_input(
        [candidate("a", 0, min_size=3), candidate("b", 0, min_size=3)], cores=16 * 4
    )
    scale_ups = [GroupScaleUp(name=name, size_before=0, size_after=1) for name in ("a", "b")]

    result = extend_to_min_size(scale_ups, scale_up_input)

    assert [scale_up.size_after for scale_up in result] == [3, 1]
