"""Exponential backoff."""

from itertools import islice

from springtide.base.backoff import backoff_delay, backoff_delays
from springtide.edge.machine import SeededRng


def test_delays_double_up_to_the_maximum():
    assert list(islice(backoff_delays(0.5, 3), 5)) == [0.5, 1, 2, 3, 3]


def test_a_long_outage_does_not_overflow():
    assert backoff_delay(100_000, 0.5, 30) == 30


def test_jitter_spreads_over_the_upper_half_of_the_capped_delay():
    rng = SeededRng(1)

    delays = [backoff_delay(9, 1, 30, jitter=rng) for _ in range(200)]

    assert 15 <= min(delays) < 16
    assert 29 < max(delays) < 30
