"""Cluster Autoscaler's balancing and similarity cases."""

from collections.abc import Mapping

import pytest
from msgspec.structs import replace

from springtide.engine.scaleup.decision import GroupSize, balance
from springtide.engine.scaleup.similarity import GroupSimilarity
from springtide.engine.templates.builder import NodeTemplate
from tests.support.builders.records import Amount, node, pod, resources
from tests.support.harness.estimator import template
from tests.unit.engine.scaleup.harness import group_sizes

CUSTOM = "example.com/ready"


FOUR = group_sizes((1, 10), (3, 10), (5, 10), (5, 10))
CAPPED = group_sizes((1, 3), (3, 10))
THREE = group_sizes((1, 3), (3, 10), (5, 7))


@pytest.mark.parametrize(
    ("groups", "count", "sizes"),
    [
        pytest.param(FOUR, 1, [2, 3, 5, 5], id="one node"),
        pytest.param(FOUR, 2, [3, 3, 5, 5], id="two nodes"),
        pytest.param(FOUR, 4, [4, 4, 5, 5], id="four nodes"),
        pytest.param(FOUR, 5, [5, 4, 5, 5], id="five nodes"),
        pytest.param(FOUR, 10, [6, 6, 6, 6], id="ten nodes"),
        pytest.param(group_sizes((1, 1)), 1, [1], id="the only group is full"),
        pytest.param(group_sizes((1, 1), (1, 3)), 1, [1, 2], id="the other one grows"),
        pytest.param(group_sizes((1, 1), (1, 3)), 5, [1, 3], id="up to its maximum"),
        pytest.param(CAPPED, 4, [3, 5], id="one of two reaches its maximum"),
        pytest.param(THREE, 9, [3, 8, 7], id="two of three reach their maximum"),
        pytest.param(THREE, 900, [3, 10, 7], id="all reach their maximum"),
        pytest.param(
            group_sizes((1, 3), (6, 3)), 1, [2, 6], id="one above its maximum is left alone"
        ),
    ],
)
def test_new_nodes_go_to_the_smallest_groups(
    groups: list[GroupSize], count: int, sizes: list[int]
) -> None:
    added = dict(balance(groups, count))

    assert [group.size + added.get(group.name, 0) for group in groups] == sizes


def template_with(
    *,
    capacity: Mapping[str, Amount] | None = None,
    allocatable: Mapping[str, Amount] | None = None,
    labels: Mapping[str, str] | None = None,
    used: Mapping[str, Amount] | None = None,
) -> NodeTemplate:
    amounts = {"cpu": "1000m", "memory": 1000, "pods": 110, **(capacity or {})}
    base = replace(
        node(labels={"character": "one", **(labels or {})}),
        capacity=resources(amounts),
        allocatable=resources({**amounts, **(allocatable or {})}),
    )
    return template(base, pods=[pod("agent", others=used)] if used else [])


def differing(label: str) -> tuple[NodeTemplate, NodeTemplate]:
    return template_with(labels={label: "a"}), template_with(labels={label: "b"})


@pytest.mark.parametrize(
    ("pair", "expected"),
    [
        pytest.param(
            (template_with(), template_with(capacity={"cpu": "1001m"})),
            False,
            id="different CPU capacity",
        ),
        pytest.param(
            (template_with(), template_with(allocatable={"cpu": "999m"})),
            True,
            id="a little less",
        ),
        pytest.param(
            (template_with(), template_with(allocatable={"cpu": "500m"})),
            False,
            id="half the allocatable CPU",
        ),
        pytest.param(
            (template_with(), template_with(capacity={"nvidia.com/gpu": 1})),
            False,
            id="only one has a GPU",
        ),
        pytest.param(
            (template_with(), template_with(capacity={"memory": 986})),
            True,
            id="within 1.5 percent",
        ),
        pytest.param(
            (template_with(), template_with(capacity={"memory": 984})),
            False,
            id="beyond 1.5 percent",
        ),
        pytest.param(
            (
                template_with(capacity={"memory": "16116152Ki"}),
                template_with(capacity={"memory": "15944120Ki"}),
            ),
            True,
            id="m5.xlarge memory within the tolerance",
        ),
        pytest.param(
            (
                template_with(capacity={"memory": "16116152Ki"}),
                template_with(capacity={"memory": "16438475Ki"}),
            ),
            False,
            id="m5.xlarge memory beyond the tolerance",
        ),
        pytest.param(
            (
                template_with(used={"cpu": "500m", "memory": 500}),
                template_with(allocatable={"memory": 999}, used={"cpu": "501m", "memory": 501}),
            ),
            True,
            id="nearly equal free resources",
        ),
        *(
            pytest.param(differing(label), True, id=f"different {label}")
            for label in (
                "kubernetes.io/hostname",
                "failure-domain.beta.kubernetes.io/zone",
                "topology.kubernetes.io/zone",
                "beta.kubernetes.io/fluentd-ds-ready",
                CUSTOM,
            )
        ),
        pytest.param(
            (template_with(), template_with(labels={"more": "yes"})), False, id="a label more"
        ),
        pytest.param(
            (template_with(), template_with(labels={"character": "another"})),
            False,
            id="another value",
        ),
    ],
)
def test_group_similarity_matches_upstream(
    pair: tuple[NodeTemplate, NodeTemplate],
    expected: bool,  # noqa: FBT001 - a case
) -> None:
    similarity = GroupSimilarity(ignored_labels=frozenset({CUSTOM}))
    first, second = pair

    assert similarity.is_similar(first, second) is expected
    assert similarity.is_similar(second, first) is expected
