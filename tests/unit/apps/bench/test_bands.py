"""Curve bands across arrival orders."""

import numpy as np
import pytest

from springtide.apps.bench.bands import band, bands
from springtide.apps.bench.worker import run_job
from tests.support.builders.bench_jobs import job

NAN = float("nan")


def test_a_band_has_mean_and_deviation_at_each_percent() -> None:
    result = band([np.array([1.0, 4.0]), np.array([3.0, 4.0])])

    assert result.mean.tolist() == [2.0, 4.0]
    assert result.sd.tolist() == [pytest.approx(2**0.5), 0.0]


def test_curves_count_where_they_have_a_value() -> None:
    result = band([np.array([1.0, NAN, 5.0, NAN]), np.array([3.0, 2.0])])

    assert result.mean.tolist() == pytest.approx([2.0, 2.0, 5.0, NAN], nan_ok=True)
    assert result.sd.tolist() == [pytest.approx(2**0.5), 0.0, 0.0, 0.0]


@pytest.mark.exhaustive
def test_policies_keep_the_order_of_the_runs() -> None:
    result = bands([run_job(job(policy)) for policy in ("random", "fgd", "random")])

    assert [(entry.trace, entry.policy) for entry in result] == [("own", "random"), ("own", "fgd")]
    assert not result[0].alloc_pct.sd.any()
