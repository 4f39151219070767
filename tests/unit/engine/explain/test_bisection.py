"""Binary search for the largest request that fits."""

from hypothesis import given
from hypothesis import strategies as st

from springtide.engine.explain.reduce_requests import largest_fitting


class Limit:
    """Fits up to a limit, and records the probes."""

    def __init__(self, maximum: int) -> None:
        self.maximum = maximum
        self.probes: list[int] = []

    def fits(self, amount: int) -> bool:
        """Whether the amount is within the limit."""
        self.probes.append(amount)
        return amount <= self.maximum


@given(st.integers(0, 200), st.integers(1, 100), st.lists(st.integers(-5, 150)))
def test_result_is_exact_for_any_hints(maximum: int, requested: int, hints: list[int]) -> None:
    limit = Limit(min(maximum, requested - 1))

    result = largest_fitting(1, requested, limit.fits, hints=hints)

    assert result == (limit.maximum if limit.maximum >= 1 and requested > 1 else None)


def test_correct_hint_takes_three_probes() -> None:
    limit = Limit(14_576)

    result = largest_fitting(1, 80_000, limit.fits, hints=[14_576])

    assert result == 14_576
    assert limit.probes == [1, 14_576, 14_577]


def test_probes_are_logarithmic_without_hints() -> None:
    limit = Limit(12_345)

    largest_fitting(1, 80_000, limit.fits)

    assert len(limit.probes) <= 20


def test_returns_none_if_the_minimum_does_not_fit() -> None:
    limit = Limit(0)

    result = largest_fitting(1, 100, limit.fits)

    assert result is None
    assert limit.probes == [1]


def test_minimal_request_returns_none_without_probes() -> None:
    limit = Limit(5)

    result = largest_fitting(1, 1, limit.fits)

    assert result is None
    assert limit.probes == []
