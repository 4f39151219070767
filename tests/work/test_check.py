"""The check itself fails when it must."""

import pytest

from tests.work.counter import Measurement
from tests.work.limits import objection


@pytest.mark.parametrize("calls", [800, 1000, 1200])
def test_count_within_the_margins_passes(calls):
    assert not objection(Measurement(calls=calls), stored=1000)


def test_count_above_the_limit_names_the_busiest_functions():
    measurement = Measurement(calls=1201, busiest=[("engine/fit.py:7 fits", 900)])

    assert "900  engine/fit.py:7 fits" in objection(measurement, stored=1000)


def test_count_far_below_asks_to_record_the_gain():
    assert "Record the gain" in objection(Measurement(calls=799), stored=1000)


def test_count_does_not_depend_on_what_ran_before(runner):
    first = runner.measure("usage/plain", 6, None)
    runner.measure("usage/hami", 6, None)

    assert runner.measure("usage/plain", 6, None) == first
    assert first.calls > 0


def test_case_is_stopped_when_it_has_made_too_many_calls(runner):
    assert runner.measure("plan/backlog", 48, 1000).is_stopped


def test_report_that_fails_early_has_no_count(runner):
    measurement = runner.measure("consolidate/plain", 1, None)

    assert "AssertionError" in measurement.error
    assert measurement.calls == 0
