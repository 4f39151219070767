"""Metric polling: every 20 s, or 5 s after a transient error."""

import pytest

from springtide.replicas.engine.poll_schedule import next_pull_ms, received_ago_ms_max
from springtide.replicas.engine.validity import ValidityContext, validate_result
from springtide.replicas.model.policy import MetricPolicy
from springtide.replicas.model.query_result import QueryRejected, QueryResult, Unreachable
from springtide.replicas.model.settings import PullSettings

PULL = PullSettings(interval_ms=20_000, retry_ms=5_000)
TIMED_OUT = Unreachable("timed out after 10 s")
TIMES = {
    "rejected query": (QueryRejected(kind="execution", message="m"), 500, 20_000),
    "timeout": (TIMED_OUT, 500, 5_000),
    "at the soonest": (TIMED_OUT, 0, 4_000),
    "at the latest": (TIMED_OUT, 1000, 6_000),
}


@pytest.mark.parametrize(("result", "jitter_permille", "at_ms"), TIMES.values(), ids=TIMES)
def test_next_poll_uses_the_interval_or_a_jittered_retry(
    result: QueryResult, jitter_permille: int, at_ms: int
) -> None:
    validated = validate_result(
        MetricPolicy(name="x"), result, ValidityContext(now_ms=0, members_expected=1)
    )

    assert next_pull_ms(PULL, validated, now_ms=0, random_permille=jitter_permille) == at_ms


def test_result_is_valid_for_two_polls_and_a_timeout() -> None:
    assert received_ago_ms_max(PULL) == 50_000
