"""A drain evicts no pod for nothing, and its failure concerns no other node."""

from itertools import pairwise

import pytest

from springtide.apps.autoscaler.settings import DrainOptions
from springtide.base.annotations import SAFE_TO_EVICT
from springtide.edge.providers.port import ProviderError
from springtide.engine.scaledown.inputs import ScaleDownOptions
from springtide.model.provider import InstanceState
from tests.support.builders.gpu_clusters import hami_node, plain_node
from tests.support.builders.scale_down import budget, running_pod
from tests.support.fakes.cloud import STOCK_OUT, Pool, timestamp
from tests.support.harness.autoscaler import (
    BUDGET_KIND,
    NODE_KIND,
    POD_KIND,
    AutoscaledCluster,
)
from tests.support.harness.whole_gpus import WholeGpuCluster, whole_gpu_pool

FAST = {"scale_down": ScaleDownOptions(unneeded_s=30, recheck_s=30), "scan_s": 10}
READY = {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}
REMOVED = [("a", -1)]


def ready_pool(target):
    return Pool(target=target, boot_s=0, driver_s=0)


async def half_empty(*, small=1, gaps=(12000,), **pools):
    """Return a-1 with small pods of 2000 MiB and a large one of 6000, and nodes with these gaps."""
    cluster = AutoscaledCluster(a=ready_pool(1 + len(gaps)), **pools)
    cluster.deploy("little", small, 2000)
    cluster.deploy("wide", 1, 6000)
    cluster.deploy("filler", 1, 18000 - 2000 * small)
    for index, gap in enumerate(gaps):
        cluster.deploy(f"fixed{index}", 1, 24576 - gap, {SAFE_TO_EVICT: "false"})
    await cluster.run(5)
    cluster.deploy("filler", 0)
    await cluster.run(5)
    return cluster


def evicted(cluster):
    return [name.partition("-")[0] for name in cluster.cluster.evicted]


def patch_pods(cluster, app, patch):
    for pod in cluster.store.list_objects(POD_KIND):
        if pod["metadata"]["labels"]["app"] == app:
            cluster.store.merge(POD_KIND, "default", pod["metadata"]["name"], patch)


async def until(cluster, condition):
    for _ in range(400):
        if condition():
            return
        await cluster.run(5)
    pytest.fail("the condition never held")


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_no_pod_is_evicted_if_the_dry_run_of_one_fails():
    cluster = await half_empty()
    cluster.store.protected.add("little-0")
    cluster.start(**FAST)

    await cluster.run(200)

    assert (evicted(cluster), cluster.tainted) == ([], set())
    assert "default/little-0" in cluster.events("ScaleDownFailed")[0]


@pytest.mark.exhaustive
@pytest.mark.parametrize(("is_ready", "calls"), [(False, []), (True, REMOVED)])
@pytest.mark.virtual_time
async def test_two_pods_share_one_disruption_only_if_a_replacement_restores_it(is_ready, calls):
    cluster = await half_empty(small=2)
    cluster.store.create(BUDGET_KIND, "default", budget(1, app="little"))
    patch_pods(cluster, "little", READY if is_ready else {})
    cluster.start(**FAST)

    await cluster.run(100)
    patch_pods(cluster, "little", READY if is_ready else {})
    await cluster.run(100)

    assert (cluster.cloud.calls, len(evicted(cluster))) == (calls, 3 * is_ready)


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_drain_waits_for_a_slow_replacement_to_restore_the_budget():
    cluster = await half_empty(small=2)
    cluster.store.create(BUDGET_KIND, "default", budget(1, app="little"))
    patch_pods(cluster, "little", READY)
    cluster.start(**FAST)
    await until(cluster, lambda: len(evicted(cluster)) == 2)

    cluster.cluster.rejects_evictions = True
    await cluster.run(10)
    patch_pods(cluster, "little", READY)
    await cluster.run(400)
    cluster.cluster.rejects_evictions = False
    await cluster.run(60)

    assert (cluster.cloud.calls, cluster.events("ScaleDownFailed")) == (REMOVED, [])


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_drain_goes_on_soon_after_a_quick_replacement_has_restored_the_budget():
    cluster = await half_empty()
    evict, attempts_s = cluster.cluster.evict, []

    async def reject_once(pod, *, is_dry_run=False):
        attempts_s.extend([] if is_dry_run else [cluster.wall_clock.unix_s()])
        cluster.cluster.rejects_evictions = len(attempts_s) == 1
        await evict(pod, is_dry_run=is_dry_run)

    cluster.cluster.evict = reject_once
    cluster.start(**FAST)
    await cluster.run(100)

    assert attempts_s[1] - attempts_s[0] < 1


@pytest.mark.virtual_time
async def test_of_two_nodes_the_one_with_fewer_pods_is_drained():
    cluster = AutoscaledCluster(a=ready_pool(2))
    cluster.deploy("little", 3, 2000)
    cluster.deploy("filler", 1, 18000)
    cluster.deploy("wide", 1, 8000)
    await cluster.run(5)
    cluster.deploy("filler", 0)
    await cluster.run(5)
    cluster.start(**FAST)

    await cluster.run(200)

    assert (evicted(cluster), cluster.cloud.calls) == (["wide"], REMOVED)


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_pods_of_a_drain_keep_no_empty_node_if_they_fit_a_busy_one():
    cluster = WholeGpuCluster(a=whole_gpu_pool(target=3, boot_s=0, driver_s=0))
    cluster.deploy("little", 1, 2)
    cluster.deploy("whole", 1, 8)
    cluster.deploy("wide", 1, 5)
    await cluster.run(5)
    cluster.start(**FAST, drain=DrainOptions(after_taint_s=90))
    await until(cluster, lambda: cluster.tainted)

    cluster.deploy("whole", 0)
    await cluster.run(400)

    assert (evicted(cluster), list(cluster.cloud.pools["a"].machines)) == (["little"], ["a-3"])


@pytest.mark.exhaustive
@pytest.mark.parametrize("gaps", [(6000, 2000), (2000, 6000)])
@pytest.mark.virtual_time
async def test_large_pod_is_bound_before_the_small_one_is_evicted(gaps):
    cluster = await half_empty(gaps=gaps)
    cluster.start(**FAST)

    await cluster.run(300)

    assert (evicted(cluster), cluster.cloud.calls) == (["wide", "little"], REMOVED)
    assert not cluster.pending


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_replacement_without_room_gets_its_node_back_instead_of_a_new_one():
    cluster = await half_empty()
    evict = cluster.cluster.evict

    async def evict_and_take_the_room(pod, **options):
        await evict(pod, **options)
        if cluster.cluster.evicted:
            cluster.store.merge(NODE_KIND, "", "a-2", {"spec": {"unschedulable": True}})

    cluster.cluster.evict = evict_and_take_the_room
    cluster.start(**FAST)
    await cluster.run(300)

    assert (evicted(cluster), cluster.cloud.calls, cluster.pending) == (["wide"], [], [])


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_drain_is_cancelled_if_the_room_is_taken_before_the_first_eviction():
    cluster = await half_empty()
    cluster.start(**FAST, drain=DrainOptions(after_taint_s=60))
    await until(cluster, lambda: cluster.tainted)

    cluster.deploy("newcomer", 1, 11000)
    await cluster.run(300)

    assert (evicted(cluster), cluster.cloud.calls, cluster.tainted) == ([], [], set())


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_drain_stops_if_a_replacement_is_not_bound_in_time():
    cluster = await half_empty()
    cluster.deploy("wide", 1, 6000, schedulingGates=[{"name": "queue"}], nodeSelector={"pool": "x"})
    cluster.start(**FAST)

    await cluster.run(250)

    assert (evicted(cluster), cluster.cloud.calls, cluster.tainted) == (["wide"], [], set())
    assert "was not scheduled" in cluster.events("ScaleDownFailed")[0]


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("replicas", "order", "calls"), [(0, ["wide", "little"], REMOVED), (1, ["wide"], [])]
)
@pytest.mark.virtual_time
async def test_drain_goes_on_without_a_replacement_only_if_the_owner_wants_none(
    replicas, order, calls
):
    cluster = await half_empty()
    owner = {"metadata": {"name": "wide"}, "spec": {"replicas": replicas}, "status": {}}
    cluster.store.create(("apps", "replicasets"), "default", owner)
    cluster.start(**FAST)
    await until(cluster, lambda: cluster.cluster.evicted)

    cluster.deploy("wide", 0)
    await cluster.run(200)

    assert (evicted(cluster), cluster.cloud.calls) == (order, calls)


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_pod_that_is_replaced_only_after_a_long_grace_period_is_awaited():
    cluster = await half_empty()
    patch_pods(cluster, "wide", {"spec": {"terminationGracePeriodSeconds": 1800}})
    cluster.store.is_graceful = True
    cluster.start(**FAST)

    await cluster.run(1700)
    assert (evicted(cluster), cluster.tainted) == (["wide"], {"a-1"})
    cluster.store.is_graceful = False
    cluster.store.delete(POD_KIND, "default", cluster.cluster.evicted[0], {})
    await cluster.run(60)

    assert (evicted(cluster), cluster.cloud.calls) == (["wide", "little"], REMOVED)


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_failed_drains_back_off_longer_each_time_and_across_restarts():
    cluster = await half_empty()
    cluster.cluster.rejects_evictions = True
    starts_s = []

    for _ in range(4):
        process = cluster.start(**FAST)
        await until(cluster, lambda: cluster.tainted)
        starts_s.append(cluster.wall_clock.unix_s())
        await until(cluster, lambda: not cluster.tainted)
        process.cancel()

    pauses_s = [later - earlier for earlier, later in pairwise(starts_s)]
    assert [pause_s // 180 for pause_s in pauses_s] == [1, 2, 4]


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_failed_drain_delays_no_other_node():
    cluster = await half_empty(b=ready_pool(0))
    cluster.cluster.rejects_evictions = True
    cluster.start(**FAST, delay_after_failure_s=3000)
    await until(cluster, lambda: cluster.events("ScaleDownFailed"))

    cluster.cloud.pools["b"].target = 1
    await cluster.run(200)

    assert cluster.cloud.calls == [("b", -1)]
    assert cluster.status.cluster_wide.scale_down.unremovable["DrainBackoff"] == 1


@pytest.mark.exhaustive
@pytest.mark.parametrize(("outage_s", "calls"), [(40, REMOVED), (150, [])])
@pytest.mark.virtual_time
async def test_only_a_long_provider_outage_cancels_a_drain(outage_s, calls):
    cluster = await half_empty()
    cluster.start(**FAST)
    await until(cluster, lambda: cluster.cluster.evicted)

    cluster.cloud.is_down = True
    await cluster.run(outage_s)
    cluster.cloud.is_down = False
    await cluster.run(25)

    assert (cluster.cloud.calls, bool(cluster.events("ScaleDownFailed"))) == (calls, not calls)


@pytest.mark.exhaustive
@pytest.mark.parametrize("is_applied", [False, True])
@pytest.mark.virtual_time
async def test_throttled_deletion_removes_the_node_once(is_applied):
    cluster = await half_empty()
    delete = cluster.cloud.delete_instances

    async def throttle_once(group, ids):
        cluster.cloud.delete_instances = delete
        if is_applied:
            await delete(group, ids)
        raise ProviderError("throttled")

    cluster.cloud.delete_instances = throttle_once
    cluster.start(**FAST)
    await cluster.run(120)

    assert (cluster.cloud.calls, cluster.events("ScaleDownFailed")) == (REMOVED, [])


@pytest.mark.exhaustive
@pytest.mark.parametrize("killed_s", range(40, 75, 5))
@pytest.mark.virtual_time
async def test_node_is_removed_after_a_crash_at_any_point(killed_s):
    cluster = await half_empty(gaps=(6000, 2000))
    cluster.start(**FAST)
    await cluster.run(killed_s)

    cluster.process.cancel()
    cluster.start(**FAST)
    await cluster.run(200)

    assert (evicted(cluster), cluster.cloud.calls) == (["wide", "little"], REMOVED)


@pytest.mark.exhaustive
@pytest.mark.parametrize(("is_local", "calls"), [(False, []), (True, REMOVED)])
@pytest.mark.virtual_time
async def test_local_cooldown_pauses_only_the_group_that_grew(is_local, calls):
    cluster = await half_empty(b=ready_pool(0))
    cluster.deploy("other", 1, 20000, nodeSelector={"pool": "b"})
    cluster.start(**FAST, is_delay_local=is_local)
    await cluster.run(20)
    cluster.deploy("other", 0)

    await cluster.run(300)

    assert cluster.cloud.calls == [("b", 1), *calls]


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("kind", "priority", "annotations", "calls"),
    [
        ("ReplicaSet", -11, {}, REMOVED),
        ("ReplicaSet", -10, {}, []),
        ("ReplicaSet", -11, {SAFE_TO_EVICT: "false"}, []),
        ("Job", -11, {}, []),
        ("Job", -11, {SAFE_TO_EVICT: "true"}, REMOVED),
    ],
)
@pytest.mark.virtual_time
async def test_pod_below_the_priority_cutoff_keeps_no_node(kind, priority, annotations, calls):
    cluster = AutoscaledCluster(a=ready_pool(1))
    cluster.deploy("backfill", 1, 24000, annotations, priority=priority)
    await cluster.run(5)
    owner = {"kind": kind, "name": "backfill", "uid": "backfill", "controller": True}
    patch_pods(cluster, "backfill", {"metadata": {"ownerReferences": [owner]}})
    cluster.start(**FAST)

    await cluster.run(200)

    assert (cluster.cloud.calls, len(evicted(cluster))) == (calls, len(calls))


async def with_one_node():
    """Return a group whose only node stays, and whose next instances never join."""
    pool = Pool(target=1, min_size=1, boot_s=0, driver_s=0)
    cluster = AutoscaledCluster(a=pool)
    cluster.deploy("first", 1, 20000)
    await cluster.run(5)
    pool.boot_s = float("inf")
    return cluster


async def with_unregistered_instance(instance, provider_id, *, is_failed=False):
    """Return a group with a node and an instance without one, and a busy node in no group."""
    cluster = await with_one_node()
    cluster.cloud.pools["a"].target = 2
    await cluster.run(5)
    machines = cluster.cloud.pools["a"].machines
    machines[instance] = machines.pop("a-2")
    vars(machines[instance]).update(
        state=InstanceState.CREATING, failure=STOCK_OUT if is_failed else None
    )
    cluster.store.create(NODE_KIND, "", hami_node("x-1", 1) | {"spec": {"providerID": provider_id}})
    cluster.store.create(POD_KIND, "default", running_pod(node="x-1", meta={"annotations": {}}))
    cluster.start()
    await cluster.run(1100)
    return cluster


@pytest.mark.exhaustive
@pytest.mark.parametrize("is_failed", [False, True])
@pytest.mark.parametrize("provider_id", ["k3s://x-1", "", "aws://I-1"])
@pytest.mark.virtual_time
async def test_instance_that_may_be_a_busy_node_is_kept(provider_id, is_failed):
    cluster = await with_unregistered_instance("aws:///z/i-1", provider_id, is_failed=is_failed)

    assert not cluster.cloud.calls
    assert "may be node x-1" in cluster.status.node_groups[0].scale_down.waiting_for


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("instance", "provider_id"),
    [("aws:///z/i-1", "aws:///z/i-2"), ("unlaunched://a/0", ""), ("machine://a/m", "aws:///z/i-2")],
)
@pytest.mark.virtual_time
async def test_instance_that_cannot_be_the_busy_node_is_deleted(instance, provider_id):
    cluster = await with_unregistered_instance(instance, provider_id, is_failed=True)

    assert cluster.cloud.calls == REMOVED


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("ready_s", "is_attached", "is_deleted"),
    [(-1000, False, True), (30, False, False), (-1000, True, False)],
    ids=["older node", "newer node", "attached instance"],
)
@pytest.mark.virtual_time
async def test_node_without_an_id_keeps_no_instance_that_was_requested_after_its_start(
    ready_s, is_attached, is_deleted
):
    cluster = await with_one_node()
    cluster.cloud.pools["a"].target += is_attached
    since = timestamp(cluster.wall_clock.unix_s() + ready_s)
    node = plain_node("x-1")
    node["status"]["conditions"] = [
        {"type": "Ready", "status": "True", "lastTransitionTime": since}
    ]
    cluster.store.create(NODE_KIND, "", node)
    metadata = {"annotations": {}, "labels": {"app": "x"}}
    cluster.store.create(POD_KIND, "default", running_pod(node="x-1", meta=metadata))
    cluster.deploy("web", 1)
    cluster.start()

    await cluster.run(1000)

    assert (("a", -1) in cluster.cloud.calls) == is_deleted


@pytest.mark.virtual_time
async def test_empty_node_stays_if_its_instance_also_runs_a_busy_node():
    cluster = AutoscaledCluster(a=ready_pool(1))
    await cluster.run(5)
    cluster.store.create(NODE_KIND, "", hami_node("x-1", 1) | {"spec": {"providerID": "a-1"}})
    cluster.store.create(POD_KIND, "default", running_pod(node="x-1", meta={"annotations": {}}))
    cluster.start(**FAST)

    await cluster.run(100)

    assert not cluster.cloud.calls
    assert "node x-1" in cluster.events("ScaleDownFailed")[0]


async def handed_over():
    """Return a cluster in companion mode whose node a-1 is drained, and the protected nodes."""
    cluster, protected = await half_empty(), set()

    async def protect(_nodes, names):
        protected.clear()
        protected.update(names)

    cluster.cloud.protect = protect
    cluster.start(**FAST, consolidates=True)
    await until(cluster, lambda: cluster.cluster.evicted)
    await cluster.run(40)
    assert (evicted(cluster), cluster.tainted, protected) == (["wide", "little"], {"a-1"}, {"a-2"})
    return cluster


@pytest.mark.exhaustive
@pytest.mark.parametrize("is_restarted", [False, True])
@pytest.mark.virtual_time
async def test_companion_keeps_a_drained_node_empty_until_the_other_autoscaler_removes_it(
    is_restarted,
):
    cluster = await handed_over()
    if is_restarted:
        cluster.process.cancel()
        cluster.start(**FAST, consolidates=True)
        await cluster.run(15)
        assert cluster.tainted == {"a-1"}
    await cluster.run(700)
    assert cluster.tainted == {"a-1"}

    del cluster.cloud.pools["a"].machines["a-1"]
    cluster.cloud.pools["a"].target = 1
    cluster.store.delete(NODE_KIND, "", "a-1", {})
    await cluster.run(30)

    assert (cluster.cloud.calls, cluster.events("ScaleDownFailed")) == ([], [])
    assert "Scale-down: node a-1 removed" in cluster.events("ScaleDown")


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_companion_gives_back_a_node_that_the_other_autoscaler_keeps():
    cluster = await handed_over()

    await cluster.run(1850)

    assert (cluster.cloud.calls, cluster.tainted) == ([], set())
    assert "other autoscaler" in cluster.events("ScaleDownFailed")[0]
    annotations = cluster.store.read(NODE_KIND, "", "a-1")["metadata"]["annotations"]
    assert "springtide.io/drain-backoff" in annotations


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_companion_gives_back_a_drained_node_instead_of_requesting_a_new_one():
    cluster = await handed_over()

    cluster.deploy("newcomer", 1, 20000)
    await cluster.run(60)

    assert (cluster.cloud.calls, cluster.pending) == ([], [])


@pytest.mark.parametrize("becomes_ready", [True, False])
@pytest.mark.virtual_time
async def test_last_ready_pod_of_a_service_waits_for_the_first_replacement(becomes_ready):
    cluster = await half_empty(small=2)
    patch_pods(cluster, "little", READY)
    cluster.start(**FAST, drain=DrainOptions(readiness_s=200))
    await cluster.run(150)
    assert evicted(cluster) == ["wide", "little"]

    patch_pods(cluster, "little", READY if becomes_ready else {})
    await cluster.run(150)

    assert evicted(cluster).count("little") == 1 + becomes_ready
    assert (cluster.cloud.calls, cluster.tainted) == (REMOVED * becomes_ready, set())


@pytest.mark.virtual_time
async def test_last_ready_pod_also_waits_for_a_new_sibling_that_has_no_node_yet():
    cluster = await half_empty()
    patch_pods(cluster, "little", READY)
    cluster.deploy("little", 2, 2000, nodeSelector={"pool": "other"})
    cluster.start(**FAST, drain=DrainOptions(readiness_s=200))

    await cluster.run(150)
    assert evicted(cluster) == ["wide"]


@pytest.mark.virtual_time
async def test_sibling_that_has_long_been_unready_holds_no_drain():
    cluster = await half_empty()
    patch_pods(cluster, "little", READY)
    owner = {"kind": "ReplicaSet", "name": "little", "uid": "little", "controller": True}
    metadata = {"ownerReferences": [owner], "creationTimestamp": timestamp(1e9)}
    patch_pods(cluster, "fixed0", {"metadata": metadata})
    cluster.start(**FAST)

    await cluster.run(100)

    assert cluster.cloud.calls == REMOVED


@pytest.mark.parametrize(
    ("labels", "annotations", "calls"),
    [
        ({"notebook-name": "mine"}, {}, []),
        ({"notebooks.kubeflow.org/workspace-name": "mine"}, {}, []),
        ({"component": "singleuser-server"}, {}, []),
        ({"notebook-name": "mine"}, {SAFE_TO_EVICT: "true"}, REMOVED),
        ({"component": "hub"}, {}, REMOVED),
    ],
)
@pytest.mark.parametrize("priority_cutoff", [-10, 10], ids=["ordinary", "expendable"])
@pytest.mark.virtual_time
async def test_notebook_keeps_its_node_unless_it_is_safe_to_evict(
    labels, annotations, calls, priority_cutoff
):
    cluster = await half_empty()
    patch_pods(cluster, "little", {"metadata": {"labels": labels, "annotations": annotations}})
    cluster.start(**FAST, priority_cutoff=priority_cutoff)

    await cluster.run(100)

    assert cluster.cloud.calls == calls
    reasons = {node.name: node.reason for node in cluster.status.idle_nodes}
    assert reasons.get("a-1") == (None if calls else "Notebook")


@pytest.mark.parametrize(("value", "calls"), [("all", []), ("void", REMOVED)])
@pytest.mark.virtual_time
async def test_pod_that_may_use_gpus_without_a_request_keeps_its_node(value, calls):
    cluster = await half_empty()
    pod = running_pod("direct", "a-1", meta={"annotations": {}, "labels": {"app": "direct"}})
    pod["spec"]["containers"][0]["env"] = [{"name": "NVIDIA_VISIBLE_DEVICES", "value": value}]
    cluster.store.create(POD_KIND, "default", pod)
    cluster.start(**FAST)

    await cluster.run(300)

    assert cluster.cloud.calls == calls
