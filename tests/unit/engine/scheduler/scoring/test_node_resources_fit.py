"""NodeResourcesFit scores: the three strategies and default requests."""

import pytest
from msgspec.structs import replace

from springtide.base import quantity
from springtide.engine.scheduler.scoring.config import ScoringConfig
from springtide.model.plugin_arguments import (
    CapacityRatio,
    ResourceSpec,
    ScoringStrategy,
    ShapePoint,
)
from tests.unit.engine.scheduler.scoring.harness import node, of_plugin, pod, scores, values

LEAST, MOST = "LeastAllocated", "MostAllocated"
EXTENDED = "example.com/gpu"
BOTH = {"cpu": 1, "memory": 1}
SMALL = {"cpu": "4", "memory": "10000"}
LARGE = {"cpu": "6", "memory": "10000"}
REQUESTS = {"cpu": "3", "memory": "5000"}
FALLING = ((0, 10), (100, 0))
RISING = ((0, 0), (100, 10))
BENT = ((0, 0), (40, 8), (100, 10))


def configured(kind: str, weights: dict[str, int]) -> ScoringConfig:
    return ScoringConfig(strategy=ScoringStrategy(kind, weighted(weights)))


def by_shape(points: tuple[tuple[int, int], ...], weights: dict[str, int]) -> ScoringConfig:
    shape = tuple(ShapePoint(*point) for point in points)
    kind = "RequestedToCapacityRatio"
    return ScoringConfig(strategy=ScoringStrategy(kind, weighted(weights), CapacityRatio(shape)))


def weighted(weights: dict[str, int]) -> tuple[ResourceSpec, ...]:
    return tuple(ResourceSpec(name, weight) for name, weight in weights.items())


@pytest.mark.parametrize(
    ("config", "requests", "allocatable", "expected"),
    [
        pytest.param(
            configured(LEAST, BOTH), REQUESTS, SMALL, 37, id="least allocated, small node"
        ),
        pytest.param(
            configured(LEAST, BOTH), REQUESTS, LARGE, 50, id="least allocated, large node"
        ),
        pytest.param(
            configured(LEAST, {**BOTH, EXTENDED: 1}),
            {**REQUESTS, EXTENDED: "2"},
            {**LARGE, EXTENDED: "10"},
            60,
            id="least allocated, extended resource",
        ),
        pytest.param(
            configured(LEAST, {"cpu": 1, "memory": 2}),
            REQUESTS,
            SMALL,
            41,
            id="least allocated, double memory weight",
        ),
        pytest.param(
            configured(LEAST, BOTH), REQUESTS, {}, 0, id="least allocated, nothing allocatable"
        ),
        pytest.param(
            configured(LEAST, BOTH),
            {"cpu": "6", "memory": "5000"},
            SMALL,
            25,
            id="least allocated, CPU above allocatable",
        ),
        pytest.param(configured(MOST, BOTH), REQUESTS, SMALL, 62, id="most allocated, small node"),
        pytest.param(configured(MOST, BOTH), REQUESTS, LARGE, 50, id="most allocated, large node"),
        pytest.param(
            configured(MOST, BOTH),
            {"cpu": "6", "memory": "0"},
            SMALL,
            50,
            id="most allocated, CPU above allocatable",
        ),
        pytest.param(by_shape(FALLING, BOTH), REQUESTS, SMALL, 38, id="falling shape, small node"),
        pytest.param(by_shape(FALLING, BOTH), REQUESTS, LARGE, 50, id="falling shape, large node"),
        pytest.param(
            by_shape(RISING, {EXTENDED: 1}),
            {EXTENDED: "2"},
            {EXTENDED: "8"},
            25,
            id="rising shape, two of eight",
        ),
        pytest.param(
            by_shape(RISING, {EXTENDED: 1}),
            {EXTENDED: "6"},
            {EXTENDED: "8"},
            75,
            id="rising shape, six of eight",
        ),
        pytest.param(
            by_shape(BENT, {EXTENDED: 1}), {EXTENDED: "3"}, {EXTENDED: "8"}, 74, id="bent shape"
        ),
    ],
)
def test_a_node_is_scored_by_what_would_be_in_use(
    config: ScoringConfig, requests: dict[str, str], allocatable: dict[str, str], expected: int
) -> None:
    result = of_plugin(
        "NodeResourcesFit", scores(pod(requests), [node("n", allocatable)], config=config)
    )

    assert values(result.raw) == values(result.normalized) == [expected]


def test_container_without_requests_counts_with_defaults() -> None:
    allocatable = {"cpu": "1", "memory": "2000Mi"}
    nodes = [node("bare", allocatable), node("silent", allocatable), node("zero", allocatable)]
    running = [
        pod({}, name="s", on="silent"),
        pod({"cpu": "0", "memory": "0"}, name="z", on="zero"),
    ]

    result = of_plugin("NodeResourcesFit", scores(pod({}), nodes, running))

    assert values(result.raw) == [90, 80, 90]


def test_pod_level_requests_of_the_incoming_pod_do_not_count() -> None:
    no_requests = pod({})
    pod_level = replace(
        no_requests, spec=replace(no_requests.spec, requests=(("cpu", quantity.parse("1")),))
    )

    result = scores(pod_level, [node("n", {"cpu": "1", "memory": "2000Mi"})])

    assert values(of_plugin("NodeResourcesFit", result).raw) == [90]


def test_unknown_resource_does_not_count() -> None:
    config = configured(LEAST, {"cpu": 1, "memory": 1, EXTENDED: 9})

    result = scores(pod(REQUESTS), [node("n", SMALL)], config=config)

    assert values(of_plugin("NodeResourcesFit", result).raw) == [37]
