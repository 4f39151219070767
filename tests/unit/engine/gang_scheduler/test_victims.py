"""Victims are chosen once for all demand, and lose the least work."""

import pytest

from springtide.base.timestamps import format_timestamp
from springtide.model.gang_job import CHECKPOINT_ANNOTATION, WaitReason
from tests.support.harness.peak_cluster import HOUR_S, PeakCluster, evicted_jobs


def two_gangs(small_hours=0, large_hours=0, size=6):
    cluster = PeakCluster(size)
    cluster.train("large", range(4), hours=large_hours)
    cluster.train("small", [4, 5], hours=small_hours)
    return cluster


def test_pods_that_come_in_batches_evict_only_the_gang_that_is_enough_for_all():
    cluster, victims = two_gangs(), []
    for replicas in (1, 3, 3, 3, 3):
        cluster.serve("chat", replicas, is_new=True)
        victims.append(evicted_jobs(cluster.cycle()))

    assert victims == [[], [], [], ["large"], []]
    assert all(cluster.nodes_of("chat"))


def test_pods_that_never_stop_arriving_evict_after_five_seconds():
    cluster, victims = two_gangs(), []
    for replicas in range(1, 7):
        cluster.serve("chat", replicas, gpus=1, is_new=True)
        victims.append(evicted_jobs(cluster.cycle()))

    assert victims == [[]] * 5 + [["small"]]


def test_a_pod_that_waits_for_further_pods_asks_for_a_cycle_and_for_no_node():
    cluster = two_gangs(size=7)
    cluster.serve("chat", 2, is_new=True)

    result = cluster.cycle()

    assert cluster.nodes_of("chat") == ["n6", None]
    assert result.waiting["default/chat"].reason is WaitReason.NOT_ENOUGH_PODS
    # The next cycle follows the bind, and then asks for the end of the wait.
    start_s = cluster.now_s
    assert (result.due_s, cluster.cycle().due_s) == (start_s + 1, start_s + 2)


def test_two_services_share_one_victim():
    cluster = two_gangs()
    cluster.serve("chat", 1)
    cluster.serve("code", 2)

    assert evicted_jobs(cluster.cycle()) == ["large"]
    assert len(cluster.cycle().assignments) == 3


def test_one_gang_of_four_goes_in_place_of_two_with_five_pods():
    cluster = two_gangs(size=9)
    cluster.train("medium", [6, 7, 8])

    assert cluster.peak(4) == ["large"]


def test_a_job_that_could_only_use_the_spare_room_costs_no_victim():
    cluster = two_gangs(size=7)
    cluster.train("useless", [6], gpus=1, spec={"priority": -1})
    cluster.train("safe", [6], gpus=7, spec={"priority": 1000})
    cluster.add_job("queued", 3)
    cluster.serve("chat", 1)
    cluster.serve("code", 2)

    assert evicted_jobs(cluster.cycle()) == ["large"]


def test_a_victim_of_lower_priority_is_spared_once_a_higher_one_must_go():
    cluster = PeakCluster(6)
    cluster.train("large", range(4), spec={"priority": 5})
    cluster.train("small", [4, 5], hours=99)
    cluster.serve("chat", 1)
    assert evicted_jobs(cluster.decide()) == ["small"]
    cluster.restart_scheduler()

    cluster.serve("code", 2)

    assert evicted_jobs(cluster.cycle()) == ["large"]


@pytest.mark.parametrize(
    ("small_hours", "large_hours", "victim"),
    [(0, 0, "small"), (21, 21, "small"), (21, 1, "large"), (0.05, 0, "small"), (-9, 0, "small")],
)
def test_jobs_that_never_save_lose_the_time_since_their_start(small_hours, large_hours, victim):
    cluster = two_gangs(small_hours, large_hours)
    for group in cluster.groups.values():
        group["metadata"]["annotations"][CHECKPOINT_ANNOTATION] = "2000-01-01T00:00:00Z"

    assert cluster.peak(1) == [victim]


@pytest.mark.parametrize(("large_hours", "victim"), [(0.1, "large"), (0.2, "small"), (9, "small")])
def test_a_job_that_states_no_checkpoint_loses_half_an_hour_at_most(large_hours, victim):
    cluster = PeakCluster(5)
    cluster.train("large", range(3), hours=large_hours)
    cluster.train("small", [3, 4], hours=21)

    assert cluster.peak(1) == [victim]


@pytest.mark.parametrize("place", ["group", "last pod"])
@pytest.mark.parametrize(("hours", "victim"), [(0.1, "small"), (20, "large"), (-5, "small")])
def test_only_the_work_since_a_stated_checkpoint_counts(place, hours, victim):
    cluster = two_gangs(small_hours=21, large_hours=1)
    holder = cluster.groups["small"] if place == "group" else cluster.pods["small-1"]
    saved = format_timestamp(cluster.now_s - hours * HOUR_S)
    holder["metadata"]["annotations"][CHECKPOINT_ANNOTATION] = saved

    assert not cluster.snapshot()[0].problems
    assert cluster.peak(1) == [victim]


@pytest.mark.parametrize("text", ["", "yesterday", "2027-01-15T08:00:00", "1800000000"])
def test_an_invalid_checkpoint_is_reported_and_makes_no_victim(text):
    cluster = two_gangs(small_hours=21, large_hours=1)
    cluster.groups["small"]["metadata"]["annotations"][CHECKPOINT_ANNOTATION] = text

    (problem,) = cluster.snapshot()[0].problems

    assert CHECKPOINT_ANNOTATION in problem.field
    assert "use one such as 2026-01-31T12:00:00Z" in problem.message
    assert cluster.peak(1) == ["large"]


@pytest.mark.parametrize("steps", [[2], [2, 4]])
def test_no_job_is_the_victim_of_every_peak(steps):
    cluster, homes, peaks = PeakCluster(6), {"a": [0, 1], "b": [2, 3], "c": [4, 5]}, []
    for name, nodes in homes.items():
        cluster.train(name, nodes)
    for _ in range(9):
        cluster.now_s += 12 * HOUR_S
        peaks.append({name for replicas in steps for name in cluster.peak(replicas)})
        cluster.delete_pods("chat")
        cluster.now_s += 600
        for name in peaks[-1]:
            cluster.train(name, homes[name])
        cluster.cycle()

    assert peaks[0] == peaks[1]
    assert not set.intersection(*peaks)


def test_evictions_without_an_alternative_do_not_count_against_a_later_job():
    cluster = PeakCluster(2)
    cluster.train("small", [0, 1])
    for _ in range(8):
        cluster.peak(2)
        cluster.delete_pods("chat")
        cluster.train("small", [0, 1])
        cluster.cycle()
    for index in range(2, 6):
        cluster.add_node(f"n{index}")
    cluster.train("large", range(2, 6))

    assert cluster.peak(1) == ["small"]
