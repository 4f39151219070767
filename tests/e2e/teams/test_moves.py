"""A replica that Kueue admits moves for a stranded job, and its quota costs no running job."""

import pytest

from tests.e2e.support.endpoints import never_fewer_endpoints
from tests.e2e.support.team_pools import TeamPool, team_bed
from tests.support.harness.polling import consistently, eventually

pytestmark = [pytest.mark.e2e, pytest.mark.kueue, pytest.mark.operators, pytest.mark.timeout(600)]


@pytest.fixture
def bed(programs, tmp_path):
    with team_bed(programs, tmp_path, moves_replicas=True) as running:
        yield running
        running.check_log()


def scatter(pool):
    """Run the guide's two replicas on two nodes, which leaves five nodes for three jobs of two."""
    pool.create_queues()
    (chat,) = pool.read("chat.yaml")
    chat["spec"]["replicas"] = 1
    pool.create([chat])
    (first,) = eventually(lambda: pool.running("serving"))
    node = f"/api/v1/nodes/{first['spec']['nodeName']}"
    pool.plane.patch(node, {"spec": {"unschedulable": True}})
    consistently(lambda: pool.gpus("serving") == 4, for_s=1)
    pool.scale(2)
    eventually(lambda: pool.gpus("serving") == 8)
    pool.plane.patch(node, {"spec": {"unschedulable": False}})


def start(pool, *teams):
    """Start the first two jobs, submit the third, and return the pods that run."""
    for count, team in enumerate(teams, start=1):
        pool.submit(team)
        eventually(lambda: len(training(pool)), min(2 * count, 4).__eq__)
        # Kueue orders its victims by their admission, in whole seconds.
        consistently(lambda: len(training(pool)) >= 2, for_s=1.1)
    return training(pool)


def training(pool):
    return {pod["metadata"]["uid"] for team in ("team-a", "team-b") for pod in pool.running(team)}


def test_the_stranded_job_lends_its_quota_to_the_successor_and_then_starts(bed):
    pool = TeamPool(bed)
    scatter(pool)
    with never_fewer_endpoints(pool.plane, "serving", 2):
        running = start(pool, "team-a", "team-a", "team-b")

        eventually(lambda: len(training(pool)) == 6, timeout_s=120)

    assert running < training(pool)
    assert pool.outcomes() == []


def test_nothing_moves_if_kueue_would_take_the_quota_from_a_running_job(bed):
    pool = TeamPool(bed)
    scatter(pool)
    running = start(pool, "team-b", "team-b", "team-a")
    replicas = pool.pods("serving")

    consistently(
        lambda: (training(pool), len(pool.pods("serving"))),
        (running, len(replicas)).__eq__,
        for_s=40,
    )
