"""Two teams and inference share GPUs, with Kueue's quotas and the chart's permissions."""

import pytest

from springtide.base.kueue_keys import QUEUE_LABEL
from springtide.model.deletion_costs import COST_ANNOTATION
from tests.e2e.support.helm_cluster import doctor
from tests.e2e.support.intercepting_proxy import RequestMatcher
from tests.e2e.support.kueue import GROUP
from tests.e2e.support.recipes import run_recipe
from tests.e2e.support.team_pools import (
    GUIDE,
    JOB_GPUS,
    REPLICA_GPUS,
    TAINT,
    TEAMS,
    TeamPool,
    jobs_that_fit,
    team_bed,
)
from tests.support.fakes.kubernetes.behavior import STOP_S
from tests.support.harness.polling import consistently, eventually

pytestmark = [pytest.mark.e2e, pytest.mark.kueue, pytest.mark.operators, pytest.mark.timeout(600)]

FAIR_SHARES = {0: [(0, 0)], 1: [(16, 0)], 2: [(16, 16), (32, 0)], 3: [(32, 16)]}
"""The GPUs of teams A and B at weights of 2 to 1, by the number of jobs that fit.

With two jobs, the team that is ahead has 16 GPUs per unit of weight either way.
"""
STEADY_S = 3
REPLICA_BIND = RequestMatcher(method="POST", path="/serving/pods/", body='"Binding"')
SECOND_RANK_BIND = RequestMatcher(method="POST", path="-workers-0-1-", body='"Binding"')


@pytest.fixture
def bed(programs, tmp_path):
    with team_bed(programs, tmp_path) as running:
        yield running
        running.check_log()
        methods = {method for method, path in running.proxy.requests if GROUP in path}
        assert methods == {"GET"}


def usage(pool):
    return tuple(pool.gpus(namespace) for namespace in ("serving", *TEAMS))


def settle(pool, allowed):
    """Wait until inference, team A and team B have one of these numbers of GPUs, and keep it."""
    reached = eventually(lambda: usage(pool), allowed.__contains__)
    eventually(pool.held_gpus, sum(reached).__eq__)
    consistently(lambda: usage(pool), reached.__eq__, for_s=STEADY_S)


def settle_fairly(pool, replicas):
    """All replicas run, and as many jobs as the other GPUs allow: none waits beside free nodes."""
    shares = FAIR_SHARES[jobs_that_fit(replicas)]
    settle(pool, [(replicas * REPLICA_GPUS, *share) for share in shares])
    assert pool.outcomes() == []


def play(pool, *counts):
    for replicas in counts:
        pool.scale(replicas)
        settle_fairly(pool, replicas)


def play_with_a_kill(pool, replicas, matcher):
    held = pool.bed.proxy.hold(matcher)
    pool.scale(replicas)
    pool.bed.kill_at(held)
    pool.bed.start()
    settle_fairly(pool, replicas)


def has_cost(pod):
    return COST_ANNOTATION in pod["metadata"].get("annotations", {})


def test_the_guide_can_be_followed_and_doctor_finds_no_trap(bed, tmp_path_factory):
    pool = TeamPool(bed)
    _, page = GUIDE.read_text("utf-8").split("## 1. ")
    steps, undo = page.split("## Undo the steps")
    peak, ebb = steps.split("Then end the peak")

    run_recipe(bed, peak, tmp_path_factory.mktemp("peak"), lambda: None, repeat_s=60)
    eventually(lambda: all(map(has_cost, pool.running("serving"))))
    run_recipe(bed, ebb, tmp_path_factory.mktemp("ebb"), lambda: None, repeat_s=60)

    settle_fairly(pool, 2)
    assert doctor(bed.plane) == []
    run_recipe(bed, undo, tmp_path_factory.mktemp("undo"), lambda: None)
    assert not bed.kubelets.pods


def test_a_day_with_two_kills_serves_inference_keeps_the_shares_and_ends_no_job(bed):
    pool = TeamPool(bed)
    pool.create_queues()
    pool.create(pool.read("chat.yaml"))
    pool.submit("team-b", 3)
    settle(pool, [(8, 0, 48)])
    pool.submit("team-a", 3)
    settle_fairly(pool, 2)

    play(pool, 5, 2, 9)
    play_with_a_kill(pool, 14, REPLICA_BIND)
    play_with_a_kill(pool, 10, SECOND_RANK_BIND)
    play(pool, 6, 3, 2)

    for finished in (3, 6):
        eventually(lambda: sum(usage(pool)[1:]), (3 * JOB_GPUS).__eq__)
        for pod in pool.running("team-a") + pool.running("team-b"):
            bed.kubelets.end(pod, 0)
        eventually(pool.outcomes, (["Succeeded"] * finished).__eq__)
    settle(pool, [(8, 0, 0)])


def test_no_second_job_is_evicted_while_the_victim_of_kueue_saves_its_checkpoint(bed):
    pool = TeamPool(bed)
    pool.create_queues()
    pool.create(pool.read("chat.yaml"))
    (job,) = pool.read("team-b.yaml")
    job["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = 300
    job["spec"]["template"]["metadata"] = {"annotations": {STOP_S: "25"}}
    pool.create([job] * 3)
    settle(pool, [(8, 0, 48)])
    before = uids(pool.running("team-b"))

    pool.scale(4)

    settle(pool, [(16, 0, 32)])
    assert uids(pool.running("team-b")) < before


def test_inference_outside_kueue_evicts_the_team_that_borrows_and_not_the_youngest_job(bed):
    pool = TeamPool(bed, nodes=6)
    queues = pool.read("queues.yaml")
    for queue in queues:
        if queue["kind"] == "ClusterQueue":
            queue["spec"].pop("fairSharing", None)
            queue["spec"]["resourceGroups"][0]["flavors"][0]["resources"][0]["nominalQuota"] = 16
    pool.create(queues)
    pool.submit("team-b", 2)
    settle(pool, [(0, 0, 32)])
    pool.submit("team-a")
    settle(pool, [(0, 16, 32)])
    youngest = pool.running("team-a")
    (chat,) = pool.read("chat.yaml")
    del chat["metadata"]["labels"][QUEUE_LABEL]
    chat["spec"]["replicas"] = 4
    chat["spec"]["template"]["spec"]["tolerations"] = [TAINT]

    pool.create([chat])

    settle(pool, [(16, 16, 16)])
    assert uids(pool.running("team-a")) == uids(youngest)
    pool.scale(0)
    settle(pool, [(0, 16, 32)])
    assert pool.outcomes() == []


def uids(pods):
    return {pod["metadata"]["uid"] for pod in pods}
