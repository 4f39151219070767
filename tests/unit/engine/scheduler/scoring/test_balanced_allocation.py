"""NodeResourcesBalancedAllocation scores."""

import pytest

from springtide.engine.scheduler.scoring.config import ScoringConfig
from springtide.model.plugin_arguments import ResourceSpec
from tests.unit.engine.scheduler.scoring.harness import node, of_plugin, pod, scores, values

NAME = "NodeResourcesBalancedAllocation"
ALLOCATABLE = {"cpu": "10", "memory": "100", "ephemeral-storage": "100", "example.com/gpu": "10"}
THREE = ("cpu", "memory", "ephemeral-storage")


def config_of(*names: str) -> ScoringConfig:
    return ScoringConfig(balanced=tuple(ResourceSpec(name, 1) for name in names))


@pytest.mark.parametrize(
    ("names", "used", "requests", "expected"),
    [
        pytest.param(
            ("cpu", "memory"), {}, {"cpu": "1", "memory": "10"}, 75, id="balance unchanged"
        ),
        pytest.param(
            ("cpu", "memory"),
            {"cpu": "3"},
            {"cpu": "3", "memory": "25"},
            73,
            id="slightly less balanced",
        ),
        pytest.param(("cpu", "memory"), {}, {"cpu": "10"}, 50, id="balance lost"),
        pytest.param(
            ("cpu", "memory"), {"cpu": "10"}, {"memory": "100"}, 100, id="balance restored"
        ),
        pytest.param(
            THREE,
            {},
            {"cpu": "3", "memory": "20", "ephemeral-storage": "10"},
            70,
            id="three resources",
        ),
        pytest.param(("cpu",), {"cpu": "3"}, {"cpu": "3"}, 75, id="a single resource is even"),
        pytest.param(
            ("cpu", "memory", "example.com/gpu"),
            {"cpu": "3", "example.com/gpu": "9"},
            {"cpu": "3", "memory": "25"},
            73,
            id="unrequested extended resource is ignored",
        ),
    ],
)
def test_a_node_is_scored_by_what_the_pod_changes(
    names: tuple[str, ...], used: dict[str, str], requests: dict[str, str], expected: int
) -> None:
    running = [pod(used, name="held", on="n")]

    result = scores(pod(requests), [node("n", ALLOCATABLE)], running, config_of(*names))

    assert values(of_plugin(NAME, result).raw) == [expected]


def test_resources_that_a_node_lacks_do_not_count_there() -> None:
    nodes = [node("full", ALLOCATABLE), node("poor", {"cpu": "10", "memory": "100"})]
    requests = {"cpu": "5", "memory": "50", "ephemeral-storage": "0"}

    result = scores(pod(requests), nodes, config=config_of(*THREE))

    assert values(of_plugin(NAME, result).raw) == [63, 75]


def test_a_node_without_any_of_the_resources_is_even() -> None:
    result = scores(pod({"cpu": "1"}), [node("n", {})], config=config_of("cpu", "memory"))

    assert values(of_plugin(NAME, result).raw) == [75]


def test_pod_that_requests_none_of_the_resources_is_not_scored() -> None:
    result = scores(pod({"memory": "1"}), [node("n", ALLOCATABLE)], config=config_of("cpu"))

    assert NAME in result.skipped
