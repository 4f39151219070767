"""Exported member metrics match the leader's queries, on a real Prometheus."""

import shutil
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Final

import pytest
from msgspec.structs import replace

from springtide.edge.machine import MachineWallClock
from springtide.replicas.engine.config import policies, query_config
from springtide.replicas.engine.queries import AGE_ROW, COUNT_ROW, ROW_LABEL, VALUE_ROW, joint_query
from springtide.replicas.model.policy import Aggregation, AggregationOperator, MetricPolicy
from tests.support.harness.member_metrics import LEADER, SETTINGS, ScrapedMember
from tests.support.harness.prometheus import real_prometheus, run_query

MEMBERS: Final = 3
SUM: Final = Aggregation(operator=AggregationOperator.SUM)
WITH_POLICIES: Final = replace(
    SETTINGS,
    built_in=(
        MetricPolicy(name="hpa_rule_cpu", unit="permillage"),
        MetricPolicy(name="hpa_rule_memory", unit="bytes"),
        MetricPolicy(name="hpa_rule_recent_max_task_count", unit="count"),
    ),
    custom=(
        MetricPolicy(name="rooms", aggregation=SUM),
        MetricPolicy(name="sent", unit="By", aggregation=SUM),
    ),
)

pytestmark = pytest.mark.e2e


def member(index: int) -> ScrapedMember:
    """Return a member with some resource usage, on the real wall clock."""
    scraped = ScrapedMember(
        replace(LEADER, name=f"chat-{index}"), WITH_POLICIES, wall_clock=MachineWallClock()
    )
    scraped.clock.elapsed_s = 10
    scraped.usage.processor, scraped.usage.resident = 5.0, 1 << 20
    scraped.tasks.set_count(4)
    for name, value in (("rooms", 100), ("sent", 7)):
        scraped.observers.add(name, partial(int, value))
    return scraped


@pytest.fixture(scope="module")
def url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """Return the URL of a Prometheus that has scraped all members."""
    program = shutil.which("prometheus")
    if program is None:
        pytest.skip("there is no prometheus on the path")
    folder: Path = tmp_path_factory.mktemp("prometheus")
    text = "".join(member(index).scrape() for index in range(MEMBERS))
    with real_prometheus(program, folder, text) as address:
        yield address


@pytest.mark.parametrize(
    ("name", "total"),
    [
        ("hpa_rule_cpu", 500 * MEMBERS),
        ("hpa_rule_memory", MEMBERS << 20),
        ("hpa_rule_recent_max_task_count", 4 * MEMBERS),
        ("rooms", 100 * MEMBERS),
        ("sent", 7 * MEMBERS),
    ],
)
def test_leader_query_returns_total_count_and_age(url: str, name: str, total: float) -> None:
    policy = next(item for item in policies(WITH_POLICIES) if item.name == name)

    result = run_query(url, joint_query(policy, query_config(WITH_POLICIES)))

    rows = {row.metric[ROW_LABEL]: float(row.value[1]) for row in result.elements}
    assert rows.keys() == {VALUE_ROW, COUNT_ROW, AGE_ROW}
    assert rows[VALUE_ROW] == total
    assert rows[COUNT_ROW] == MEMBERS
    assert 0 <= rows[AGE_ROW] < 60


def test_replicas_and_floor_can_be_queried_by_workload(url: str) -> None:
    selector = '{hpa_target_name="chat",hpa_target_kind="StatefulSet"}'

    replicas = run_query(url, f"max(hpa_expect_replicas{selector})").elements
    floors = run_query(url, f"max(hpa_stateful_index{selector})").elements

    assert [row.value[1] for row in (*replicas, *floors)] == ["5", "1"]
