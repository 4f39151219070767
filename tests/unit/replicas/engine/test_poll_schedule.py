"""Metric polling: every 20 s, or 5 s after a transient error."""

import pytest

from springtide.replicas.engine.poll_schedule import next_pull_ms, received_ago_ms_max
from springtide.replicas.engine.validity import ValidityContext, validate_result
from springtide.replicas.model.policy import MetricPolicy
from springtide.replicas.model.query_result import QueryRejected, QueryResult, Unreachable
from springtide.replicas.model.settings import PullSettings

PULL = PullSettings(interval_ms=20_000, retry_ms=5_000)
LATE = Unreachable("timed out after 10 s")
TIMES = {
    "Z-6": (QueryRejected(kind="execution", message="m"), 500, 20_000),
    "Z-12": (LATE, 500, 5_000),
    "at the soonest": (LATE, 0, 4_000),
    "at the latest": (LATE, 1000, 6_000),
}


@pytest.mark.parametrize(("answer", "drawn_permille", "at_ms"), TIMES.values(), ids=TIMES)
def test_a_metric_is_asked_for_again(answer: QueryResult, drawn_permille: int, at_ms: int) -> None:
    judged = validate_result(
        MetricPolicy(name="x"), answer, ValidityContext(now_ms=0, members_expected=1)
    )

    assert next_pull_ms(PULL, judged, now_ms=0, drawn_permille=drawn_permille) == at_ms


def test_an_answer_counts_for_two_pulls_and_a_time_out() -> None:
    assert received_ago_ms_max(PULL) == 50_000
