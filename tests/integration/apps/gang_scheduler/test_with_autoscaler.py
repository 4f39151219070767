"""The gang scheduler and the autoscaler share holds, gangs and requests through the pods."""

import pytest

from springtide.edge.cluster import ForbiddenError, Interrupted
from springtide.engine.scaledown.inputs import ScaleDownOptions
from tests.support.builders.gang_objects import add_objects, operator_workload
from tests.support.fakes.cloud import Pool
from tests.support.harness.scaled_gangs import ScaledGangs, stock_pool

pytestmark = [pytest.mark.virtual_time, pytest.mark.exhaustive]

SETTLE_S = 150
"""Enough to buy a node, or to remove one."""
HOME = ["a-1", "a-2", "a-3"]


async def cluster_of(**pools):
    cluster = ScaledGangs(**pools)
    await cluster.run(130)
    options = ScaleDownOptions(unneeded_s=40)
    cluster.scaled.start(scan_s=10, scale_down=options, delay_after_add_s=40)
    return cluster


async def peak(cluster, seconds=SETTLE_S):
    cluster.submit("train", 3)
    await cluster.run(5)
    assert cluster.nodes("train") == HOME
    cluster.submit("chat", 1, 1, priority=9)
    await cluster.run(seconds)


@pytest.mark.parametrize("max_size", [3, 6])
async def test_a_return_hold_keeps_its_nodes_and_buys_none(max_size):
    cluster = await cluster_of(a=stock_pool(3, max_size))
    async with cluster.scheduler(return_hold_s=3600):
        await peak(cluster)
        assert cluster.nominations("train") == HOME
        reason, message = cluster.condition("train")
        assert reason == "WaitingForPreviousNode"
        assert message.startswith(
            "evicted for PodGroup/default/chat; previous node a-1 is busy, "
            "and return-hold waits for it until "
        )
        assert "HeldForWaitingPod" in str(cluster.scaled.store.list_objects(("", "configmaps")))
        deleted = {"metadata": {"deletionTimestamp": "2030-01-01T00:00:00Z"}}
        cluster.live.store.merge(("", "pods"), "default", "chat-0", deleted)
        await cluster.run(5)
        assert cluster.condition("train")[0] == "WaitingForPreviousNode"
        cluster.end("chat")
        await cluster.run(5)

    assert (cluster.nodes("train"), cluster.calls) == (HOME, [])


async def test_without_a_hold_the_empty_nodes_go():
    cluster = await cluster_of(a=stock_pool(3, 3))
    async with cluster.scheduler():
        await peak(cluster)

    assert (cluster.nominations("train"), cluster.scaled.targets) == ([None] * 3, {"a": 1})


async def test_a_rank_within_the_tolerance_gets_a_new_node():
    cluster = await cluster_of(a=stock_pool(3, 6))
    async with cluster.scheduler(return_hold_s=3600, return_tolerance_percent=34):
        await peak(cluster, 30)
        assert cluster.nominations("train") == [None, *HOME[1:]]
        await cluster.run(SETTLE_S)

    assert (cluster.nodes("train"), cluster.calls) == (["a-4", *HOME[1:]], [("a", 1)])


async def test_a_hold_survives_a_crash_before_the_pods_are_back_and_ends_on_time():
    cluster = await cluster_of(a=stock_pool(3, 3))
    async with cluster.scheduler(return_hold_s=100):
        await peak(cluster, 5)
    assert not cluster.pods("train")

    async with cluster.scheduler(return_hold_s=100):
        await cluster.run(80)
    assert cluster.nominations("train") == HOME

    await cluster.run(20)
    async with cluster.scheduler(return_hold_s=100):
        assert cluster.nominations("train") == [None] * 3


async def test_a_new_leader_finishes_the_eviction_of_a_gang():
    cluster = await cluster_of(a=stock_pool(3, 3))
    cluster.live.store.protected.add("train-2")
    async with cluster.scheduler():
        await peak(cluster, 10)
    assert cluster.nodes("train") == [None, None, "a-3"]
    cluster.live.store.protected.clear()

    async with cluster.scheduler(partial_gang_s=10):
        await cluster.run(20)

    assert cluster.nodes("train") == [None] * 3


async def test_reserved_nodes_stay_while_a_victim_leaves():
    cluster = await cluster_of(a=stock_pool(3, 3))
    cluster.live.store.protected.add("low-0")
    async with cluster.scheduler():
        cluster.submit("low", 1)
        await cluster.run(5)
        cluster.submit("urgent", 3, priority=9)
        await cluster.run(SETTLE_S)
        assert cluster.nominations("urgent") == HOME
        cluster.end("low")
        await cluster.run(5)

    assert (cluster.nodes("urgent"), cluster.calls) == (HOME, [])


@pytest.mark.parametrize(("gpus", "held"), [(5, HOME), (8, [None, *HOME[1:]])])
async def test_a_starved_gang_keeps_its_room_and_still_gets_a_node_if_it_can(gpus, held):
    cluster = await cluster_of(a=stock_pool(3, 3), spare=stock_pool(0, 2))
    async with cluster.scheduler(starvation_s=10):
        cluster.submit("long", 1, gpus)
        await cluster.run(5)
        cluster.submit("large", 3, nodeSelector={"pool": "a"})
        await cluster.run(20)
    cluster.submit("small", 1, 2)
    await cluster.run(5)

    async with cluster.scheduler(starvation_s=10):
        await cluster.run(SETTLE_S)
        assert (cluster.nominations("large"), cluster.nodes("small")) == (held, ["spare-4"])
        cluster.scaled.cloud.pools["a"].max_size = 9
        await cluster.run(100)

    assert all(cluster.nodes("large"))
    assert cluster.calls == [("spare", 1), ("a", 1)]


def add_workload(cluster, kind, size, gpus):
    workload, pods = operator_workload(kind, size - 1, gpus)
    cluster.objects.pods |= pods
    add_objects(cluster.objects, workload)


@pytest.mark.parametrize("kind", ["Job", "LeaderWorkerSet"])
@pytest.mark.parametrize(("max_size", "calls"), [(3, []), (4, [("a", 4)])])
async def test_a_gang_without_a_pod_group_gets_all_of_its_nodes_or_none(kind, max_size, calls):
    cluster = await cluster_of(a=stock_pool(0, max_size))
    async with cluster.scheduler():
        add_workload(cluster, kind, 4, 8)
        await cluster.run(100)

    assert (cluster.calls, all(cluster.nodes("w"))) == (calls, bool(calls))


@pytest.mark.parametrize("is_gang", [True, False])
async def test_no_rank_is_drained_even_if_an_earlier_release_bound_it(is_gang):
    cluster = await cluster_of(a=stock_pool(2, 2))
    add_workload(cluster, "Job", 2, 1)
    for pod, node in zip(cluster.objects.pods.values(), HOME, strict=False):
        pod["spec"]["nodeName"] = node
        annotations = pod["metadata"]["annotations"]
        annotations["cluster-autoscaler.kubernetes.io/safe-to-evict"] = "true"
        if not is_gang:
            annotations |= {"springtide.io/gang": "w", "springtide.io/gang-min-size": "1"}
    await cluster.run(5)
    cluster.objects.pods.clear()

    async with cluster.scheduler():
        await cluster.run(SETTLE_S)

    assert len(cluster.scaled.cluster.evicted) == (not is_gang)


@pytest.mark.parametrize(("max_size", "calls"), [(1, []), (2, [("whole", 2)])])
async def test_only_stock_nodes_are_bought_for_a_gang(max_size, calls):
    shared = Pool(target=1, min_size=1, cards=8)
    cluster = await cluster_of(shared=shared, whole=stock_pool(0, max_size))
    async with cluster.scheduler():
        cluster.submit("train", 2, 5)
        await cluster.run(100)

    assert (cluster.calls, all(cluster.nodes("train"))) == (calls, bool(calls))


@pytest.mark.parametrize(
    ("config", "pool", "victims"),
    [
        ({}, {"max_size": 4}, {"train"}),
        ({"eviction_delay_s": 20}, {"max_size": 4}, set()),
        ({"min_run_s": 20}, {"max_size": 4}, set()),
        ({"eviction_delay_s": 20}, {"max_size": 3}, {"train"}),
        ({"eviction_delay_s": 20}, {"max_size": 4, "available": 3}, {"train"}),
    ],
    ids=["default", "delay", "young victim", "full pool", "stock-out"],
)
async def test_a_pod_buys_or_evicts(config, pool, victims):
    cluster = await cluster_of(a=stock_pool(3, **pool))
    async with cluster.scheduler(**config):
        await peak(cluster, 100)

    assert (all(cluster.nodes("chat")), cluster.victims) == (True, victims)


async def test_a_second_job_and_a_new_leader_wait_for_the_same_node():
    cluster = await cluster_of(a=stock_pool(3, 4, boot_s=100))
    async with cluster.scheduler(eviction_delay_s=20):
        await peak(cluster, 20)
        cluster.submit("code", 1, 1, priority=9)
        await cluster.run(30)

    async with cluster.scheduler(eviction_delay_s=20):
        assert cluster.condition("code")[1].endswith("it evicts nothing while new nodes start")
        await cluster.run(70)

    assert (cluster.nodes("chat") + cluster.nodes("code"), cluster.victims) == (["a-4"] * 2, set())


async def test_the_scheduler_works_without_the_permission_to_watch_events():
    cluster = await cluster_of(a=stock_pool(3, 3))
    follow = cluster.live.follow

    async def deny_events(kind, deliver, **scope):
        if kind.resource.kind != "Event":
            await follow(kind, deliver, **scope)
        await deliver(Interrupted(ForbiddenError("denied"), 1))

    cluster.live.follow = deny_events
    async with cluster.scheduler():
        await peak(cluster, 10)

    assert cluster.nodes("chat") == ["a-1"]
    assert "list and watch on events" in str(
        cluster.live.get("springtide-gang-status", "ConfigMap")
    )


@pytest.mark.parametrize(
    ("priority", "queue", "count"), [(5, "default", 1), (0, "other", 1), (0, "default", 3)]
)
async def test_a_gang_that_may_take_held_nodes_gets_only_the_rest(priority, queue, count):
    cluster = await cluster_of(a=stock_pool(3, 9))
    async with cluster.scheduler(return_hold_s=3600):
        await peak(cluster, 10)
        cluster.submit("next", 3, priority=priority, preemptionPolicy="Never")
        cluster.objects.groups["next"]["spec"]["queue"] = queue
        await cluster.run(100)

    assert (all(cluster.nodes("next")), cluster.calls) == (True, [("a", count)])


async def test_a_starved_gang_gets_a_node_under_another_scheduler_name():
    cluster = await cluster_of(a=stock_pool(3, 3, min_size=3))
    async with cluster.scheduler("gangs", starvation_s=10):
        cluster.submit("first", 1, 5, schedulerName="gangs")
        cluster.submit("large", 3, schedulerName="gangs")
        await cluster.run(30)
        cluster.scaled.cloud.pools["a"].max_size = 9
        await cluster.run(100)

    assert (all(cluster.nodes("large")), cluster.calls) == (True, [("a", 1)])


async def test_a_leader_evicts_for_its_workers_once_its_own_node_has_come():
    cluster = await cluster_of(a=stock_pool(2, 6))
    workload, pods = operator_workload("LeaderWorkerSet", 2, 8, startupPolicy="LeaderReady")
    pods["w-0"]["spec"]["priority"] = 9
    async with cluster.scheduler():
        cluster.submit("train", 2)
        await cluster.run(5)
        cluster.objects.pods["w-0"] = pods["w-0"]
        add_objects(cluster.objects, workload)
        await cluster.run(90)

    assert (all(cluster.nodes("w")), cluster.victims) == (True, {"train"})


async def test_a_slow_eviction_does_not_use_up_the_hold():
    cluster = await cluster_of(a=stock_pool(3, 3))
    cluster.live.store.protected |= {"train-0", "train-1", "train-2"}
    async with cluster.scheduler(return_hold_s=30):
        await peak(cluster, 40)
        cluster.live.store.protected.clear()
        await cluster.run(15)

    assert cluster.nominations("train") == HOME


def end_job(cluster, how):
    jobs = ("batch", "jobs")
    failed = {"status": {"conditions": [{"type": "Failed", "status": "True"}]}}
    if how == "deleted":
        cluster.live.store.delete(jobs, "default", "w", {})
    else:
        patch = failed if how == "failed" else {"spec": {"suspend": True}}
        cluster.live.store.merge(jobs, "default", "w", patch)


async def evict_job_that_backs_off(cluster):
    """Leave the Job `w` evicted and without pods, after a peak that has passed."""
    add_workload(cluster, "Job", 3, 8)
    pods, cluster.objects.pods = cluster.objects.pods, {}
    await cluster.run(5)
    for pod in pods.values():
        uid = cluster.live.get("w", "Job")["metadata"]["uid"]
        pod["metadata"]["ownerReferences"][0]["uid"] = uid
    cluster.objects.pods = pods
    await cluster.run(5)
    assert cluster.nodes("w") == HOME
    cluster.objects.pods, cluster.objects.others = {}, {}
    cluster.submit("chat", 1, 1, priority=9)
    await cluster.run(10)
    cluster.end("chat")
    assert not cluster.pods("w")


@pytest.mark.parametrize("how", ["deleted", "failed", "suspended"])
async def test_a_home_stays_while_its_job_has_no_pods_and_goes_when_the_job_ends(how):
    cluster = await cluster_of(a=stock_pool(3, 3))
    async with cluster.scheduler(return_hold_s=3600):
        await evict_job_that_backs_off(cluster)
        await cluster.run(SETTLE_S)
        assert cluster.scaled.targets == {"a": 3}
        statuses = str(cluster.scaled.store.list_objects(("", "configmaps")))
        assert "the evicted Job/default/w" in statuses
        assert "not been created again yet, and return-hold keeps a-1, a-2" in statuses
        end_job(cluster, how)
        await cluster.run(2 * SETTLE_S)

    assert cluster.scaled.targets == {"a": 0}


async def test_the_homes_of_a_scheduler_that_is_gone_expire():
    cluster = await cluster_of(a=stock_pool(3, 3))
    async with cluster.scheduler(return_hold_s=86400):
        await evict_job_that_backs_off(cluster)
    await cluster.run(500)
    assert cluster.scaled.targets == {"a": 3}

    await cluster.run(700 + SETTLE_S)

    assert cluster.scaled.targets == {"a": 0}
