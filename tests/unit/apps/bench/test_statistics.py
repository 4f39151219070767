"""Means and standard deviations over seeds."""

import math

import pytest

from springtide.apps.bench.run import aggregate_runs, mean_and_sd
from tests.support.builders.bench_jobs import run_report


def test_standard_deviation_is_that_of_a_sample() -> None:
    stats = mean_and_sd([2.0, 4.0, 4.0, 4.0, 5.0, 5.0, 7.0, 9.0])

    assert stats.mean == 5.0
    assert stats.sd == pytest.approx(math.sqrt(32 / 7))


def test_one_value_has_no_standard_deviation() -> None:
    stats = mean_and_sd([2.5])

    assert (stats.mean, stats.sd) == (2.5, None)


def test_values_far_from_zero_keep_their_spread() -> None:
    stats = mean_and_sd([1e12 + 1, 1e12 + 2, 1e12 + 3])

    assert stats.sd == pytest.approx(1.0)


def test_runs_are_aggregated_by_trace_and_policy() -> None:
    runs = [
        run_report("fgd", at_100=95.0),
        run_report("fgd", at_100=96.0),
        run_report("fgd", trace="other", at_100=90.0),
        run_report("bestfit", at_100=93.0),
    ]

    aggregates = aggregate_runs(runs)

    assert [(entry.trace, entry.policy, entry.runs) for entry in aggregates] == [
        ("default", "fgd", 2),
        ("other", "fgd", 1),
        ("default", "bestfit", 1),
    ]
    at_100 = aggregates[0].alloc_pct["100"]
    assert at_100 is not None
    assert at_100.mean == 95.5


def test_a_value_that_one_run_lacks_has_no_mean() -> None:
    aggregates = aggregate_runs([run_report("fgd", at_100=95.0), run_report("fgd", at_100=None)])

    assert aggregates[0].alloc_pct["100"] is None


def test_nothing_is_compared_with_the_reference_on_another_cluster() -> None:
    aggregates = aggregate_runs([run_report("fgd")])

    assert aggregates[0].times_as_shipped is None
    assert aggregates[0].times_report_off is None
