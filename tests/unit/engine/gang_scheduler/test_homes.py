"""An evicted workload keeps its home, with or without pods."""

import msgspec
import pytest

from springtide.base.timestamps import format_timestamp
from springtide.engine.gang_scheduler.evicted import ABSENT_S_MAX
from springtide.model.gang_job import WaitReason
from springtide.state.gang_policies.stored_records import restore_entries
from springtide.wire.gang_records import CacheEntry
from tests.support.harness.peak_cluster import HOUR_S, PeakCluster


def evicted_gang(**config):
    """`train` is evicted from three nodes and has no pods. One replica runs on the first."""
    cluster = PeakCluster(3, **config)
    cluster.train("train", range(3), hours=1)
    assert cluster.peak(1) == ["train"]
    return cluster


@pytest.mark.parametrize("restarts", [False, True])
def test_a_held_home_is_kept_while_the_job_has_no_pods(restarts):
    cluster = evicted_gang(return_hold_s=24 * HOUR_S)
    cluster.delete_pods("chat")
    if restarts:
        cluster.change_leader()
    cluster.add_job("new", 2)
    cluster.now_s += 600

    assert "the evicted job default/train" in cluster.cycle().waiting["default/new"].message
    cluster.add_job("train", 3)
    cluster.cycle()
    assert cluster.nodes_of("train") == ["n0", "n1", "n2"]


@pytest.mark.parametrize(("hold_s", "later_s"), [(0, 0), (60, 60), (24 * HOUR_S, ABSENT_S_MAX)])
def test_a_home_is_free_without_a_hold_after_it_and_if_the_pods_stay_away(hold_s, later_s):
    cluster = evicted_gang(return_hold_s=hold_s)
    cluster.add_job("new", 2)
    cluster.now_s += later_s

    assert len(cluster.cycle().assignments) == 2


def test_a_gang_holds_its_nodes_while_its_last_pods_are_evicted():
    cluster = PeakCluster(3, return_hold_s=HOUR_S)
    cluster.train("train", range(3))
    cluster.serve("chat", 1)
    cluster.add_job("new", 1)
    cluster.decide()
    del cluster.pods["train-0"], cluster.pods["train-1"]

    assert {item.job for item in cluster.decide().assignments} == {"default/chat"}


def test_a_job_that_has_shrunk_holds_only_the_nodes_that_it_needs():
    cluster = evicted_gang(return_hold_s=HOUR_S)
    cluster.add_job("train", 2)
    cluster.add_job("new", 1)

    cluster.cycle()

    assert cluster.nodes_of("new") == ["n2"]


@pytest.mark.parametrize("job", ["new", "chat"])
def test_others_avoid_a_home_even_if_it_has_their_image(job):
    cluster = evicted_gang()
    cluster.add_node("n1", images=[f"{job}:1"])
    cluster.add_node("spare")
    cluster.scheduler.history.cache.restore("chat", {1: "n1"}, last_seen_s=cluster.now_s)
    cluster.serve("chat", 2) if job == "chat" else cluster.add_job("new", 1)

    assert [item.node for item in cluster.cycle().assignments] == ["spare"]


def test_a_scale_in_is_steered_while_the_job_has_no_pods():
    cluster = evicted_gang(steers_scale_in=True)
    cluster.add_node("spare")
    cluster.peak(2)

    at_home, other = (cluster.pods[f"chat-{index}"]["metadata"]["uid"] for index in range(2))
    assert cluster.result.deletion_costs[at_home] < cluster.result.deletion_costs[other]


def test_a_starved_job_does_not_bar_a_gang_from_its_home():
    cluster = PeakCluster(5, starvation_s=60)
    cluster.train("train", [0, 1])
    cluster.train("long", [2, 3, 4], hours=9)
    cluster.add_job("big", 4)
    cluster.peak(1)
    cluster.add_job("train", 2)
    cluster.now_s += 60
    cluster.cycle()
    cluster.add_job("tiny", 1)
    assert "the starved job default/big" in cluster.cycle().waiting["default/tiny"].message

    cluster.delete_pods("chat")
    cluster.delete_pods("tiny")
    cluster.cycle()

    assert cluster.nodes_of("train") == ["n0", "n1"]


@pytest.mark.parametrize(("return_wait_s", "waits"), [(None, True), (30, True), (0, False)])
def test_a_gang_waits_as_long_as_a_pull_before_it_takes_anothers_home(return_wait_s, waits):
    cluster = PeakCluster(6, return_wait_s=return_wait_s)
    cluster.add_node("n4", images=["small:1"])
    cluster.train("large", range(4))
    cluster.train("small", [4, 5])
    assert cluster.peak(2) == ["small"]
    cluster.add_job("small", 2)
    assert cluster.peak(3) == ["large"]

    if waits:
        result = cluster.cycle()
        assert result.waiting["default/small"].reason is WaitReason.RETURN_WAIT
        assert result.due_s - cluster.now_s == pytest.approx((30 << 30) / 50e6, abs=3)
        cluster.now_s = result.due_s
        cluster.cycle()
    assert all(cluster.nodes_of("small"))


@pytest.mark.parametrize(("hours", "is_half_evicted"), [(2, True), (0, False)])
def test_a_new_leader_does_not_take_a_restarted_gang_for_a_half_evicted_one(hours, is_half_evicted):
    cluster = evicted_gang()
    cluster.change_leader()
    cluster.now_s += 60
    cluster.train("train", [1, 2], hours=hours, minMember=3)
    gang_input = cluster.snapshot()[0]
    (job,) = (job for job in gang_input.jobs if job.key == "default/train")

    cluster.scheduler.history.observe(gang_input, cluster.now_s)

    assert cluster.scheduler.history.evicted.is_half_evicted(job) is is_half_evicted


def test_an_evicted_job_keeps_its_place_in_the_queue_although_its_pods_are_new():
    cluster = evicted_gang()
    cluster.change_leader()
    cluster.delete_pods("chat")
    cluster.add_job("new", 3)
    cluster.add_job("train", 3)
    for name, pod in cluster.pods.items():
        age_s = 60 if name.startswith("new") else 0
        pod["metadata"]["creationTimestamp"] = format_timestamp(cluster.now_s - age_s)

    assert {item.job for item in cluster.cycle().assignments} == {"default/train"}


def test_a_hold_passes_to_the_new_owner_of_the_same_gang():
    cluster = evicted_gang(return_hold_s=24 * HOUR_S)
    cluster.add_job("train", 3, owner="second attempt")
    cluster.add_job("new", 2)
    cluster.cycle()
    cluster.now_s += 2 * ABSENT_S_MAX
    assert not cluster.cycle().assignments

    cluster.delete_pods("chat")
    cluster.cycle()

    assert cluster.nodes_of("train") == ["n0", "n1", "n2"]
    assert not cluster.scheduler.history.evicted.homes


def test_the_nodes_of_ranks_that_have_succeeded_are_not_held():
    cluster = PeakCluster(4, return_hold_s=HOUR_S)
    cluster.train("train", range(4))
    cluster.cycle()
    for rank in (0, 1):
        cluster.pods[f"train-{rank}"]["status"]["phase"] = "Succeeded"

    cluster.peak(3)

    assert cluster.scheduler.history.evicted.homes["default/train"].nodes == {2: "n2", 3: "n3"}


def test_a_scale_in_first_clears_the_home_that_frees_the_most_nodes_for_each_replica():
    cluster = PeakCluster(10, steers_scale_in=True)
    cluster.train("small", [0, 1])
    cluster.train("large", range(2, 10))
    assert [cluster.peak(2), cluster.peak(5)] == [["small"], ["large"]]
    cluster.cycle()

    uids = [cluster.pods[f"chat-{index}"]["metadata"]["uid"] for index in range(5)]
    costs = [cluster.result.deletion_costs[uid] for uid in uids]
    assert max(costs[2:]) < min(costs[:2])


def test_a_scale_in_clears_the_homes_while_one_gang_holds_places_in_the_others():
    cluster = PeakCluster(8, steers_scale_in=True)
    cluster.add_node("n6", images=["small:1"])
    cluster.train("large", range(2, 6))
    cluster.train("small", [6, 7])
    assert [cluster.peak(2), cluster.peak(4)] == [[], ["small"]]
    cluster.add_job("small", 2)
    assert cluster.peak(5) == ["large"]
    cluster.add_job("large", 4)

    assert cluster.cycle().waiting["default/small"].reason is WaitReason.RETURN_WAIT

    uids = [cluster.pods[f"chat-{index}"]["metadata"]["uid"] for index in range(5)]
    costs = [cluster.result.deletion_costs[uid] for uid in uids]
    outside, in_small_home, in_large_home = costs[:2], costs[2:4], costs[4]
    assert in_large_home < min(in_small_home)
    assert max(in_small_home) < min(outside)


def test_a_home_outlasts_a_pod_that_is_seen_before_its_pod_group():
    cluster = PeakCluster(4)
    cluster.train("train", range(4))
    owners = cluster.groups["train"]["metadata"]["ownerReferences"]
    cluster.peak(1)
    cluster.add_job("train", 1)
    cluster.pods["train-0"]["metadata"]["ownerReferences"] = owners
    del cluster.groups["train"]

    cluster.cycle()

    home = cluster.scheduler.history.evicted.homes["default/train"]
    assert (home.wanted.minimum, len(home.nodes)) == (4, 4)


def test_a_scale_in_clears_a_held_home_before_room_for_a_new_job():
    cluster = PeakCluster(4, steers_scale_in=True, return_hold_s=HOUR_S)
    cluster.train("train", [0, 1])
    cluster.peak(2)
    cluster.peak(4)
    del cluster.pods["chat-0"]
    cluster.add_job("new", 2)
    cluster.cycle()

    uids = [cluster.pods[f"chat-{index}"]["metadata"]["uid"] for index in (1, 2, 3)]
    other, *at_home = (cluster.result.deletion_costs[uid] for uid in uids)
    assert max(at_home) < other


def test_a_hold_that_release_0_5_stored_applies_once_the_job_has_pods():
    cluster = evicted_gang(return_hold_s=HOUR_S)
    cluster.restart_scheduler()
    entry = {"owner": "train", "seen": cluster.now_s, "nodes": {0: "n0", 1: "n1", 2: "n2"}}
    entry |= {"evicted": cluster.now_s, "preemptor": "default/chat"}
    restore_entries(cluster.scheduler.history, [msgspec.convert(entry, CacheEntry)])
    cluster.add_job("train", 3)
    cluster.add_job("new", 2)

    assert "the evicted job default/train" in cluster.cycle().waiting["default/new"].message


def backing_off():
    """A Job of three is evicted and has no pods. It would fit again, with the node `spare`."""
    cluster = PeakCluster(3)
    cluster.train("train", range(3), hours=1)
    for pod in cluster.pods.values():
        pod["metadata"]["ownerReferences"] = cluster.groups["train"]["metadata"]["ownerReferences"]
    cluster.peak(1)
    cluster.add_node("spare")
    cluster.add_job("later", 2)
    return cluster


def test_a_gang_that_would_fit_keeps_its_turn_during_the_back_off():
    cluster = backing_off()
    assert "until its pods are created again" in cluster.cycle().waiting["default/later"].message
    cluster.change_leader()
    assert not cluster.cycle().assignments

    cluster.add_job("train", 3)

    assert {item.job for item in cluster.cycle().assignments} == {"default/train"}


@pytest.mark.parametrize("case", ["no longer fits", "stays away", "is outranked", "is younger"])
def test_a_gang_in_its_back_off_keeps_no_turn_that_is_not_its_own(case):
    cluster = backing_off()
    cluster.cycle()
    if case == "no longer fits":
        del cluster.nodes["spare"]
    elif case == "stays away":
        cluster.now_s += ABSENT_S_MAX
    elif case == "is outranked":
        cluster.pods["later-0"]["spec"]["priority"] = 1
    else:
        cluster.groups["later"]["metadata"]["creationTimestamp"] = "2020-01-01T00:00:00Z"

    assert len(cluster.cycle().assignments) == 2
