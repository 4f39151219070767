"""The installed autoscaler under seeded churn, judged by the API server's watch history."""

import pytest

from tests.e2e.support.autoscaler.churn.checker import violations
from tests.e2e.support.autoscaler.churn.runner import run, start_springtide
from tests.e2e.support.autoscaler.churn.workload import generate

pytestmark = pytest.mark.timeout(900)

SEEDS = [1, 2, *(pytest.param(seed, marks=pytest.mark.soak) for seed in range(3, 23))]


@pytest.mark.parametrize("seed", SEEDS)
def test_churn_runs_every_pod_without_useless_nodes_or_evictions(seed, tmp_path):
    history = run(generate(seed), tmp_path, start_springtide)

    assert violations(history) == [], f"the history and the logs are in {tmp_path}"
    assert "Traceback" not in (tmp_path / "logs" / "autoscaler.log").read_text()
