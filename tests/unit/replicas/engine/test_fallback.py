"""Fallback values for failed metrics."""

from decimal import Decimal

import pytest

from springtide.replicas.engine.readings import apply_fallbacks
from springtide.replicas.engine.suggestions import PolicyReading, ReplicaSuggestion, combine
from springtide.replicas.model.policy import MetricPolicy, PolicyFallback

FIVE = MetricPolicy(
    name="a",
    up_per_replica=10,
    down_per_replica=10,
    fallback=PolicyFallback(replicas=5, failures=3),
)
FAILED = PolicyReading(policy="a", up_per_replica=10, down_per_replica=10)
PARTIAL = PolicyReading(policy="a", up_total=Decimal(20), up_per_replica=10, down_per_replica=10)


def known(replicas: int) -> PolicyReading:
    total = Decimal(replicas)
    return PolicyReading(
        policy="b", up_total=total, down_total=total, up_per_replica=1, down_per_replica=1
    )


@pytest.mark.parametrize(
    ("before", "suggestion"),
    [
        (0, ReplicaSuggestion(3, None)),
        (1, ReplicaSuggestion(3, None)),
        (2, ReplicaSuggestion(5, 5)),
    ],
)
def test_it_stands_for_a_metric_once_that_failed_so_often(
    before: int, suggestion: ReplicaSuggestion
) -> None:
    found = apply_fallbacks([FIVE], [FAILED, known(3)], {"a": before})

    assert combine(found.readings) == suggestion
    assert found.failures == {"a": before + 1}


def test_one_answer_ends_it() -> None:
    answered = PolicyReading(policy="a", up_total=Decimal(20), down_total=Decimal(20))

    found = apply_fallbacks([FIVE], [answered], {"a": 7})

    assert (found.readings, found.failures, found.words) == ((answered,), {}, ())


def test_a_part_of_a_sum_is_no_failure() -> None:
    found = apply_fallbacks([FIVE], [PARTIAL, known(3)], {"a": 7})

    assert (found.readings[0], found.failures) == (PARTIAL, {})


def test_alone_it_makes_grow_and_never_shrink() -> None:
    """Covers R-12 in part."""
    found = apply_fallbacks([FIVE], [FAILED], {"a": 2})

    assert combine(found.readings) == ReplicaSuggestion(5, None)
    assert found.words == ("a failed 3 times in a row; using its fallback of 5 replicas.",)


def test_without_a_number_nothing_is_counted() -> None:
    found = apply_fallbacks([MetricPolicy(name="a")], [FAILED], {})

    assert (found.readings, found.failures, found.words) == ((FAILED,), {}, ())
