"""Time and call budgets for extenders."""

from springtide.state.extenders.call_budget import (
    COOLDOWN_S,
    FAILURES_MAX,
    CallBudget,
    CircuitBreaker,
    ExtenderCallOptions,
)
from tests.support.fakes.clock import FixedClock


def test_time_that_is_spent_is_no_longer_there() -> None:
    budget = CallBudget(ExtenderCallOptions(budget_s=2.0))

    budget.spend(seconds=1.5, calls=4)

    assert budget.seconds_left == 0.5
    assert not budget.refusal


def test_a_spent_budget_says_what_to_do() -> None:
    time, calls = (
        CallBudget(ExtenderCallOptions(budget_s=2.0)),
        CallBudget(ExtenderCallOptions(calls_max=3)),
    )

    time.spend(seconds=2.5, calls=1)
    calls.spend(seconds=0.1, calls=3)

    assert "--extender-budget" in time.refusal
    assert "--extender-max-calls" in calls.refusal


def test_only_so_many_calls_are_made_at_once_as_are_left() -> None:
    budget = CallBudget(ExtenderCallOptions(calls_max=3))

    budget.spend(seconds=0.0, calls=1)

    assert (budget.calls_left(4), budget.calls_left(1)) == (2, 1)


def test_nothing_bounds_where_there_is_no_limit() -> None:
    budget = CallBudget(ExtenderCallOptions(budget_s=0, calls_max=0))

    budget.spend(seconds=1e6, calls=10**6)

    assert budget.calls_left(4) == 4
    assert not budget.refusal


def test_who_does_not_answer_is_left_alone_for_a_while() -> None:
    clock = FixedClock()
    breaker = CircuitBreaker(clock)

    for _ in range(FAILURES_MAX - 1):
        breaker.count(is_reached=False)
    before = breaker.refusal
    breaker.count(is_reached=False)
    resting = breaker.refusal
    clock.now_s += COOLDOWN_S
    after = breaker.refusal

    assert (before, after) == ("", "")
    assert "the last 3 calls did not reach it" in resting


def test_an_answer_makes_patience_new() -> None:
    breaker = CircuitBreaker(FixedClock())

    for is_reached in (False, False, True, False, False):
        breaker.count(is_reached=is_reached)

    assert not breaker.refusal
