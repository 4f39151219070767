"""The scheduler against controllers that create pods in batches."""

import pytest

from springtide.apps.gang.workloads import HOUR_S
from tests.support.harness.gang_simulation import cluster, indexed_job, service, simulated

SCALE_OUT = (*cluster(10), service(4, 7), indexed_job("large", 4), indexed_job("small", 2))
HELD_HOME = (
    *cluster(4, "{return-hold: 24h}"),
    service(0, 1, 0),
    indexed_job("first", 4),
    indexed_job("newcomer", 2),
)


def test_a_scale_out_in_batches_evicts_only_the_gang_that_is_enough():
    totals = simulated(*SCALE_OUT)

    assert (totals["training"].gangs_evicted, totals["training"].evictions) == (1, 4)
    assert totals["inference"].starts == 3


def test_a_held_home_is_kept_from_a_job_that_would_fit():
    totals = simulated(*HELD_HOME)["training"]

    assert (totals.starts, totals.returned) == (4, 4)
    assert totals.work_seconds == pytest.approx(4 * 16 * HOUR_S, rel=0.01)
