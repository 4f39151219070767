"""The life cycle of affinity cache entries."""

import pytest

from springtide.engine.gang_scheduler.affinity_cache import AffinityCache
from springtide.engine.gang_scheduler.allocate import allocate_job
from springtide.engine.gang_scheduler.cycle import Purpose
from springtide.policies.gang.registry import build_scheduler
from tests.support.harness.gang_cluster import GangCluster


@pytest.fixture
def cluster():
    cluster = GangCluster("b", "c")
    cluster.add_job("train", 2)
    cluster.cycle()
    cluster.add_node("a")
    return cluster


def test_entries_are_kept_by_owner_and_rank():
    cache = AffinityCache()
    assert len(cache) == 0

    cache.restore("o1", {0: "a", 1: "b"}, last_seen_s=0)
    cache.restore("o1", {1: "stale"}, last_seen_s=0)
    cache.restore("o2", {0: "c"}, last_seen_s=0)

    assert [cache.preferred(owner) for owner in ("o1", "o2", "o9")] == [
        {0: "a", 1: "b"},
        {0: "c"},
        {},
    ]
    assert len(cache) == 3


def test_pods_without_accelerators_are_not_recorded():
    cluster = GangCluster("a")
    cluster.add_job("web", 2, chips=0)

    assert len(cluster.cycle().assignments) == 2
    assert len(cluster.scheduler.history.cache) == 0


def test_entries_outlive_pods_and_cycles(cluster):
    cluster.delete_pods("train")
    cluster.groups.clear()

    cluster.cycle()

    assert cluster.scheduler.history.cache.preferred("train") == {0: "b", 1: "c"}


def test_an_allocation_is_visible_at_once_and_rolled_back(cluster):
    cache = cluster.scheduler.history.cache
    cluster.delete_pods("train")
    cluster.add_job("train", 2)
    del cluster.nodes["b"]

    for now_s in (10, 11):
        with cluster.scheduler.session(*cluster.snapshot(), now_s=now_s) as session:
            with session.trial():
                allocate_job(session, session.jobs["default/train"])
                assert cache.preferred("train") == {0: "a", 1: "c"}
            assert cache.preferred("train") == {0: "b", 1: "c"}


def test_only_a_binding_overwrites_an_entry(cluster):
    cluster.delete_pods("train")
    cluster.add_job("train", 2)
    del cluster.nodes["b"]

    assert cluster.decide().assignments
    assert cluster.scheduler.history.cache.preferred("train")[0] == "b"
    cluster.cycle()
    assert cluster.scheduler.history.cache.preferred("train")[0] == "a"


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("is_pending", "hours", "size"), [(False, 71, 2), (False, 73, 0), (True, 90, 2)]
)
def test_owners_expire_three_days_after_they_disappear(cluster, is_pending, hours, size):
    cluster.delete_pods("train")
    if is_pending:
        cluster.add_job("train", 9)

    for _ in range(2):
        cluster.now_s += hours * 1800
        cluster.cycle()

    assert len(cluster.scheduler.history.cache) == size


def test_a_new_scheduler_learns_from_running_and_terminating_pods(cluster):
    cluster.scheduler = build_scheduler(Purpose.LIVE)
    cluster.pods["train-1"]["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"

    cluster.cycle()

    assert cluster.scheduler.history.cache.preferred("train") == {0: "b", 1: "c"}


def test_a_job_is_looked_up_once_per_cycle(cluster):
    lookups = []

    class CountingCache(AffinityCache):
        def preferred(self, owner):
            lookups.append(owner)
            return super().preferred(owner)

    cluster.scheduler.history.cache = CountingCache()
    cluster.add_job("infer", 8, chips=1)

    cluster.cycle()

    assert lookups == ["infer"]


def test_a_lost_cache_costs_only_the_preference(cluster):
    cluster.delete_pods("train")
    cluster.add_job("train", 2)
    cluster.scheduler = build_scheduler(Purpose.LIVE)

    cluster.cycle()

    assert cluster.nodes_of("train") == ["a", "b"]
