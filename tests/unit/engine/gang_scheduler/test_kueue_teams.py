"""Among Kueue's jobs, the team above its share loses first and starts last."""

import pytest

from tests.support.builders import kueue
from tests.support.builders.gang_objects import add_objects
from tests.support.builders.kueue_teams import KueueTeams


def weight(value):
    return 0, {"fairSharing": {"weight": value}}


def test_the_team_that_borrows_loses_although_the_others_job_is_the_cheapest():
    cluster = KueueTeams(5, a=16, b=16, spare=16).admit("b1", "b2", size=2).admit("a1")

    assert cluster.peak(1) == ["b2"]


def test_a_high_priority_does_not_protect_what_a_team_has_borrowed():
    cluster = KueueTeams(3, a=8, b=8, spare=8).admit("a1")
    cluster.admit("b1", "b2", priority=900, pod_priority=900)

    assert cluster.peak(1) == ["b2"]


def test_teams_within_their_quotas_lose_the_cheapest_job():
    cluster = KueueTeams(5, a=16, b=32).admit("b1", "b2", size=2).admit("a1")

    assert cluster.peak(1) == ["a1"]


@pytest.mark.parametrize("other_team", ["a2", "b1"])
def test_the_workloads_priority_counts_instead_of_the_pods(other_team):
    cluster = KueueTeams(3, a=24, b=24).admit("a1", size=2, priority=10, pod_priority=200)
    cluster.admit(other_team, priority=500)

    assert cluster.peak(1) == ["a1"]


def test_a_workloads_priority_does_not_expose_pods_of_the_preemptors_priority():
    cluster = KueueTeams(2, a=0, b=16).admit("a1", priority=1, pod_priority=1000).admit("b1")

    assert cluster.peak(1) == ["b1"]


@pytest.mark.parametrize("steps", [[6], [1] * 6, [2, 4]])
@pytest.mark.parametrize("weights", [("2", "1"), (1, "500m")])
def test_what_a_peak_leaves_follows_the_weights(weights, steps):
    cluster = KueueTeams(12, a=weight(weights[0]), b=weight(weights[1]), spare=96)
    cluster.admit(*(f"{team}{index}" for team in "ba" for index in range(6)))
    teams = [name[0] for step in steps for name in cluster.peak(step)]

    assert (teams.count("a"), teams.count("b")) == (2, 4)


def test_a_team_of_weight_zero_loses_all_that_it_borrows_first():
    cluster = KueueTeams(4, a=weight("0"), b=0, spare=32).admit("a1", "b1", "b2", "b3")

    assert cluster.peak(1) == ["a1"]


def test_a_cohort_that_borrows_loses_before_a_team_that_borrows_within_its_own():
    inner = {"cohortName": "research"}
    cluster = KueueTeams(4, a=(0, inner), idle=(24, inner), b=0, spare=8)
    add_objects(cluster, kueue.cohort("research", "all"))
    cluster.admit("b1", "a1", "a2", "a3")

    assert cluster.peak(1) == ["b1"]


def test_jobs_on_nodes_that_the_replica_cannot_use_still_count_for_their_team():
    cluster = KueueTeams(3, a=8, b=8, spare=8).admit("b1", "a1", "b2")
    cluster.nodes[cluster.nodes_of("b2")[0]]["spec"]["unschedulable"] = True

    assert cluster.peak(1) == ["b1"]


def test_a_job_that_an_eviction_would_end_stays_the_last_victim():
    cluster = KueueTeams(2, a=8, b=0, spare=8).admit("a1", "b1")
    del cluster.pods["b1-0"]["metadata"]["ownerReferences"]

    assert cluster.peak(1) == ["a1"]


def test_a_job_outside_kueue_keeps_its_place_by_priority():
    cluster = KueueTeams(3, a=0, b=16).admit("a1", "b1")
    cluster.add_job("own", spec={"priority": 1})
    cluster.cycle()

    assert (cluster.peak(1), cluster.peak(1)) == (["own"], ["a1"])


def test_a_team_whose_queue_cannot_be_read_is_not_taken_for_a_borrower():
    unreadable = 0, {"cohortName": "other", "newField": 1}
    cluster = KueueTeams(3, a=8, b=unreadable).admit("b1", size=2).admit("a1")

    assert cluster.peak(1) == ["a1"]


def test_the_team_within_its_quota_gets_the_first_free_node():
    cluster = KueueTeams(2, a=8, b=8, spare=8).admit("b1")
    cluster.admit("b2", "z", starts=False).admit("a1", starts=False)
    cluster.cycle()

    assert (cluster.nodes_of("a1"), cluster.nodes_of("b2")) == (["n1"], [None])


def test_the_workload_of_the_highest_priority_gets_the_first_free_node():
    cluster = KueueTeams(1, a=16).admit("a1", starts=False).admit("a2", priority=500)

    assert (cluster.nodes_of("a1"), cluster.nodes_of("a2")) == ([None], ["n0"])


@pytest.mark.parametrize(("condition", "victims"), [("Evicted", []), ("Finished", ["default/a1"])])
def test_a_replica_waits_for_kueues_victim_to_save_its_checkpoint(condition, victims):
    cluster = KueueTeams(2, a=0, b=0, spare=16).admit("a1", "b1")
    cluster.others["Workload", "job-b1"]["status"] = {
        "conditions": [{"type": condition, "status": "True"}]
    }
    cluster.terminate("b1-0", grace_s=900)
    cluster.add_replicas(1)
    cluster.decide()
    cluster.now_s += 600

    assert [eviction.job for eviction in cluster.decide().evictions] == victims
