"""The installed autoscaler under seeded churn, judged by the API server's watch history."""

import os

import pytest

from tests.e2e.support.autoscaler.churn.bookings import GUIDED, generate_with_bookings
from tests.e2e.support.autoscaler.churn.checker import violations
from tests.e2e.support.autoscaler.churn.runner import run, run_with_kueue, start_springtide
from tests.e2e.support.autoscaler.churn.workload import generate

pytestmark = pytest.mark.timeout(900)

SEEDS = [1, 2]
SEEDS_WITH_KUEUE = range(3, 3 + int(os.environ.get("CHURN_SEEDS", "1")))


@pytest.mark.parametrize("seed", SEEDS)
def test_churn_runs_every_pod_without_useless_nodes_or_evictions(seed, tmp_path):
    history = run(generate(seed), tmp_path, start_springtide)

    assert violations(history) == [], f"the history and the logs are in {tmp_path}"
    assert "Traceback" not in (tmp_path / "logs" / "autoscaler.log").read_text()


@pytest.mark.soak
@pytest.mark.kueue
@pytest.mark.parametrize("seed", SEEDS_WITH_KUEUE)
@pytest.mark.parametrize("queue", ["", GUIDED], ids=["mixed", GUIDED])
def test_churn_with_kueue_a_buffer_and_a_failing_group_keeps_every_promise(seed, queue, tmp_path):
    history = run_with_kueue(generate_with_bookings(seed, queue), tmp_path)

    assert violations(history) == [], f"the history and the logs are in {tmp_path}"
    log = (tmp_path / "logs" / "autoscaler.log").read_text()
    assert "Traceback" not in log
    assert "is forbidden: User" not in log
