"""Time and call budgets for extenders."""

from springtide.state.extenders.call_budget import (
    COOLDOWN_S,
    FAILURES_MAX,
    CallBudget,
    CircuitBreaker,
    ExtenderCallOptions,
)
from tests.support.fakes.clock import FixedClock


def test_spending_reduces_the_remaining_time() -> None:
    budget = CallBudget(ExtenderCallOptions(budget_s=2.0))

    budget.spend(seconds=1.5, calls=4)

    assert budget.seconds_left == 0.5
    assert not budget.rejection


def test_exhausted_budget_names_the_flag_to_raise() -> None:
    time, calls = (
        CallBudget(ExtenderCallOptions(budget_s=2.0)),
        CallBudget(ExtenderCallOptions(calls_max=3)),
    )

    time.spend(seconds=2.5, calls=1)
    calls.spend(seconds=0.1, calls=3)

    assert "--extender-budget" in time.rejection
    assert "--extender-max-calls" in calls.rejection


def test_batch_is_capped_at_the_remaining_calls() -> None:
    budget = CallBudget(ExtenderCallOptions(calls_max=3))

    budget.spend(seconds=0.0, calls=1)

    assert (budget.calls_left(4), budget.calls_left(1)) == (2, 1)


def test_zero_limits_mean_unlimited() -> None:
    budget = CallBudget(ExtenderCallOptions(budget_s=0, calls_max=0))

    budget.spend(seconds=1e6, calls=10**6)

    assert budget.calls_left(4) == 4
    assert not budget.rejection


def test_breaker_opens_after_repeated_failures_until_the_cooldown_ends() -> None:
    clock = FixedClock()
    breaker = CircuitBreaker(clock)

    for _ in range(FAILURES_MAX - 1):
        breaker.record(is_reached=False)
    before = breaker.rejection
    breaker.record(is_reached=False)
    while_open = breaker.rejection
    clock.now_s += COOLDOWN_S
    after = breaker.rejection

    assert (before, after) == ("", "")
    assert "the last 3 calls did not reach it" in while_open


def test_success_resets_the_failure_count() -> None:
    breaker = CircuitBreaker(FixedClock())

    for is_reached in (False, False, True, False, False):
        breaker.record(is_reached=is_reached)

    assert not breaker.rejection
