"""The autoscaler deletes only what is this cluster's, and makes AWS terminate nothing."""

import asyncio
import json
import random
from math import inf

import pytest
from msgspec.structs import replace

from springtide.engine.autoscaler.ownership import LAUNCH_MEMORY_S
from springtide.engine.autoscaler.registry import RegistryOptions
from springtide.engine.scaledown.inputs import ScaleDownOptions
from tests.support.builders.gpu_clusters import plain_node
from tests.support.fakes.cloud import Pool
from tests.support.harness.autoscaler import NODE_KIND, AutoscaledCluster
from tests.support.harness.aws_cluster import aws_cluster
from tests.support.sampling import sampled

pytestmark = pytest.mark.virtual_time

WHOLE = 20_000
CONFIG_MAPS = ("", "configmaps")
QUICK = {
    "registry": RegistryOptions(provision_s=150),
    "scale_down": ScaleDownOptions(unneeded_s=20, recheck_s=20),
    "delay_after_add_s": 0,
}
ZONES = ("us-east-1a", "us-east-1b")


def restart(cluster):
    cluster.process.cancel()
    cluster.start(**QUICK)


def messages(cluster):
    return {problem.name: problem.message for problem in cluster.status.problems}


def tag(cluster, key="eks:cluster-name", **owners):
    for name, owner in owners.items():
        cluster.account.groups[name].tags[key.format(owner)] = owner


@pytest.mark.parametrize("pool", [{}, {"available": 0}, {"available": 0, "stock_out": "silent"}])
async def test_group_without_a_node_here_is_left_alone_and_reported(pool):
    cluster = AutoscaledCluster(theirs=Pool(target=3, is_foreign=True, **pool), ours=Pool())
    cluster.deploy("web", 1, WHOLE)
    cluster.start(**QUICK)

    await cluster.run(400)

    assert (cluster.cloud.calls, cluster.pending) == ([("ours", 1)], [])
    assert cluster.problems == {("NodeGroup", "theirs", "Invalid")}
    assert "no node here, and 3 instances that Springtide did not" in messages(cluster)["theirs"]


async def test_no_pod_waits_for_a_foreign_group_again_after_a_restart():
    cluster = AutoscaledCluster(theirs=Pool(target=3, is_foreign=True), ours=Pool())
    cluster.start(**QUICK)
    await cluster.run(200)

    restart(cluster)
    cluster.deploy("web", 1, WHOLE)
    await cluster.run(10)

    assert cluster.cloud.calls == [("ours", 1)]


async def test_own_group_that_somebody_else_starts_is_awaited_without_an_alarm():
    cluster = AutoscaledCluster(a=Pool(target=1), b=Pool())
    cluster.deploy("web", 1, WHOLE)
    cluster.start(**QUICK)
    await cluster.run(200)
    assert (cluster.cloud.calls, cluster.pending) == ([], [])

    cluster.deploy("web", 2, WHOLE)
    await cluster.run(10)

    assert (cluster.cloud.calls, cluster.events("NodeGroupError")) == ([("a", 1)], [])


async def test_frozen_group_is_scaled_again_once_a_node_of_it_joins():
    cluster = AutoscaledCluster(a=Pool(target=1, boot_s=250))
    cluster.start(**QUICK)
    await cluster.run(200)
    assert cluster.problems

    await cluster.run(300)

    assert (cluster.problems, cluster.targets) == (set(), {"a": 0})


async def test_unregistered_instance_beside_a_node_of_its_group_is_removed():
    pool = Pool(target=1, min_size=1)
    cluster = AutoscaledCluster(a=pool)
    await cluster.run(130)
    pool.boot_s, pool.target = inf, 2
    cluster.start(**QUICK)

    await cluster.run(200)

    assert (cluster.cloud.calls, cluster.problems) == ([("a", -1)], set())


async def test_failed_replacement_of_the_last_node_is_removed():
    pool = Pool(target=1)
    cluster = AutoscaledCluster(a=pool)
    await cluster.run(130)
    cluster.start(**QUICK | {"scale_down": ScaleDownOptions()})
    await cluster.run(10)

    pool.boot_s, pool.machines = inf, {}
    cluster.store.delete(NODE_KIND, "", "a-1", {})
    await cluster.run(250)

    assert (cluster.targets, cluster.problems) == ({"a": 0}, set())


@pytest.mark.parametrize("pool", [{"boot_s": inf}, {"available": 0, "stock_out": "silent"}])
async def test_own_launch_that_never_registers_is_removed_after_a_crash_right_behind_it(pool):
    cluster = AutoscaledCluster(a=Pool(**pool))

    async def crash():
        if cluster.cloud.calls:
            await asyncio.Event().wait()

    cluster.cloud.around_call = crash
    cluster.deploy("web", 2, WHOLE)
    cluster.start(**QUICK)
    await cluster.run(10)
    del cluster.cloud.around_call

    restart(cluster)
    await cluster.run(250)

    assert (cluster.cloud.calls, cluster.problems) == ([("a", 2), ("a", -2)], set())


async def test_only_the_own_launch_leaves_a_group_that_another_cluster_also_uses():
    pool = Pool(is_foreign=True)
    cluster = AutoscaledCluster(a=pool)
    cluster.deploy("web", 1, WHOLE)
    cluster.start(**QUICK)
    await cluster.run(40)

    pool.target += 2
    restart(cluster)
    await cluster.run(900)

    assert list(pool.machines) == ["a-2", "a-3"]
    assert cluster.problems == {("NodeGroup", "a", "Invalid")}


async def test_launch_that_was_never_seen_proves_nothing_after_a_long_absence():
    pool = Pool(is_foreign=True, available=0, stock_out="silent")
    cluster = AutoscaledCluster(a=pool)
    cluster.deploy("web", 1, WHOLE)
    cluster.start(**QUICK)
    await cluster.run(40)
    cluster.process.cancel()
    await asyncio.sleep(LAUNCH_MEMORY_S)

    pool.available = inf
    cluster.start(**QUICK)
    await cluster.run(400)

    assert list(pool.machines) == ["a-1"]


@pytest.mark.parametrize("text", ["{", '{"version": 2, "time": 1, "groups": {}}'])
async def test_unreadable_record_proves_nothing(text):
    cluster = AutoscaledCluster(a=Pool(boot_s=inf))
    cluster.deploy("web", 1, WHOLE)
    cluster.start(**QUICK)
    await cluster.run(40)
    (stored,) = cluster.store.list_objects(CONFIG_MAPS)
    assert json.loads(stored["data"]["ownInstances"])["groups"] == {
        "a": {"target": 1, "running": [], "starting": ["a-1"]}
    }
    namespace, name = stored["metadata"]["namespace"], stored["metadata"]["name"]
    cluster.store.merge(CONFIG_MAPS, namespace, name, {"data": {"ownInstances": text}})

    restart(cluster)
    await cluster.run(400)

    assert cluster.targets == {"a": 1}
    assert any("data.ownInstances" in entry.get("message", "") for entry in cluster.logs)


def report_joins(cluster, *others):
    """List the machines that have joined a cluster, as Cluster API does."""
    list_groups = cluster.cloud.groups

    async def groups(nodes):
        listed = await list_groups(nodes)
        running = (i for group in listed for i in group.instances if i.state == "Running")
        members = frozenset((*others, *(instance.id for instance in running)))
        known = {"cluster_names": frozenset({"ns/work"}), "cluster_members": members}
        return [replace(group, **known) for group in listed]

    cluster.cloud.groups = groups


@pytest.mark.parametrize("is_here", [True, False])
async def test_empty_group_grows_only_if_its_control_plane_is_this_cluster(is_here):
    cluster = AutoscaledCluster(a=Pool(is_foreign=not is_here))
    report_joins(cluster, "control-0")
    spec = {"providerID": "control-0" if is_here else "management"}
    cluster.store.create(NODE_KIND, "", plain_node("control") | {"spec": spec})
    cluster.deploy("web", 1, WHOLE)
    cluster.start(**QUICK)

    await cluster.run(70)

    assert cluster.targets == {"a": int(is_here)}
    assert ("have joined the cluster ns/work" in messages(cluster).get("a", "")) != is_here


async def test_own_launch_that_has_joined_another_cluster_stays_and_is_the_last():
    cluster = AutoscaledCluster(a=Pool(is_foreign=True))
    report_joins(cluster)
    cluster.deploy("web", 1, WHOLE)
    cluster.start(**QUICK)

    await cluster.run(1500)

    assert (cluster.cloud.calls, list(messages(cluster))) == ([("a", 1)], ["a"])


@pytest.mark.parametrize("was_seen", [True, False])
async def test_machine_that_has_lost_its_node_is_deleted_only_if_the_node_was_seen(was_seen):
    cluster = AutoscaledCluster(a=Pool(target=2, min_size=1))
    report_joins(cluster)
    await cluster.run(130)
    cluster.start(**QUICK | {"scales_down": False})
    await cluster.run(10)

    cluster.store.delete(NODE_KIND, "", "a-2", {})
    cluster.cloud.pools["a"].is_foreign = True  # Its deletion has no node to remove.
    if not was_seen:
        cluster.process.cancel()
        cluster.start(**QUICK | {"scales_down": False})
    await cluster.run(250)

    assert cluster.targets == {"a": 1 if was_seen else 2}
    (group,) = cluster.status.node_groups
    assert ("a-2 is kept, because it has joined" in group.scale_down.waiting_for) != was_seen


@pytest.mark.parametrize("key", ["eks:cluster-name", "kubernetes.io/cluster/{}"])
@pytest.mark.parametrize("size", [0, 3])
async def test_aws_group_that_names_another_cluster_is_frozen_at_once(key, size):
    with aws_cluster(theirs={"desired": size}, ours={"desired": 1}, empty={}) as cluster:
        tag(cluster, key, theirs="production", ours="staging", empty="staging")
        cluster.cloud.foreign = {"theirs"}
        await cluster.run(30)
        cluster.deploy("web", 2, WHOLE)
        cluster.start(**QUICK)

        await cluster.run(20)

        assert cluster.targets == {"theirs": size, "ours": 2, "empty": 0}
        assert list(messages(cluster)) == ["theirs"]
        assert (
            "cluster production, but the groups with nodes here name staging"
            in (messages(cluster)["theirs"])
        )


@pytest.mark.parametrize(("second", "launched"), [("staging", ["a"]), ("production", [])])
async def test_empty_aws_groups_grow_only_if_they_name_one_cluster(second, launched):
    with aws_cluster(a={}, b={}) as cluster:
        tag(cluster, a="staging", b=second)
        cluster.deploy("web", 1, WHOLE)
        cluster.start(**QUICK)

        await cluster.run(20)

        assert cluster.account.launched == launched
        assert bool(cluster.problems) != bool(launched)


async def three_busy_nodes_in_one_zone(cluster, mib=WHOLE):
    group = cluster.account.groups["a"]
    cluster.account.tick()
    for number, instance in enumerate(group.instances):
        instance.zone = ZONES[number // 3]
    cluster.deploy("web", 3, mib)
    await cluster.run(30)
    cluster.start(**QUICK)
    return group


@pytest.mark.parametrize(("suspended", "left"), [((), [3, 2]), (("AZRebalance",), [3, 0])])
async def test_scale_down_unbalances_zones_only_if_aws_would_not_react(suspended, left):
    with aws_cluster(a={"desired": 6, "zones": ZONES, "suspended": suspended}) as cluster:
        group = await three_busy_nodes_in_one_zone(cluster)

        await cluster.run(200)

        assert (list(map(group.count_in, ZONES)), len(cluster.account.launched)) == (left, 6)
        assert [node.reason for node in cluster.status.idle_nodes] == ["ZoneBalance"] * left[1]
        assert not cluster.tainted


async def test_idle_nodes_of_all_zones_leave_together():
    with aws_cluster(a={"desired": 6, "zones": ZONES}) as cluster:
        await three_busy_nodes_in_one_zone(cluster)
        cluster.deploy("web", 0)

        await cluster.run(50)

        assert (cluster.targets, len(cluster.account.launched)) == ({"a": 0}, 6)


async def test_pods_move_to_the_node_that_the_balance_keeps():
    with aws_cluster(a={"desired": 6, "zones": ZONES}) as cluster:
        await three_busy_nodes_in_one_zone(cluster, 6000)

        await cluster.run(300)

        assert (cluster.targets, cluster.pending) == ({"a": 1}, [])
        assert len(cluster.account.launched) == 6


async def test_drained_node_stays_if_its_zone_has_lost_another_meanwhile():
    with aws_cluster(a={"desired": 6, "zones": ZONES}) as cluster:
        group = await three_busy_nodes_in_one_zone(cluster)
        while not cluster.tainted:
            await cluster.run(5)
        (name,) = cluster.tainted
        lost = next(item for item in group.instances[3:] if not name.endswith(item.id[2:]))
        group.instances.remove(lost)
        group.desired -= 1

        await cluster.run(100)

        assert (list(map(group.count_in, ZONES)), cluster.tainted) == ([3, 2], set())
        assert len(cluster.account.launched) == 6


@pytest.mark.parametrize("seed", sampled(range(12), stride=12))
async def test_no_history_on_aws_ends_a_foreign_instance_or_causes_a_rebalancing(seed):
    rng = random.Random(seed)
    ours = {"zones": (*ZONES, "us-east-1c"), "max_size": 12, "launch_s": 5}
    with aws_cluster(theirs={"desired": 4}, a=ours, empty={}) as cluster:
        if seed % 2:
            tag(cluster, theirs="production", empty="production", a="staging")
        cluster.cloud.foreign = {"theirs", "empty"}
        group, rebalanced = cluster.account.groups["a"], []
        group.desired, cluster.account.on_replaced = 1, rebalanced.append
        await cluster.run(40)
        foreign = list(cluster.account.groups["theirs"].instances)
        cluster.start(**QUICK)

        for _ in range(12):
            app, mib = rng.choice([("web", 6000), ("train", WHOLE)])
            cluster.deploy(app, rng.choice([0, 1, 3, 9]), mib)
            group.termination_hook_s = rng.choice([0, 30])
            if rng.random() < 0.3:
                restart(cluster)
            await cluster.run(rng.choice([15, 45, 120]))
        for app in ("web", "train"):
            cluster.deploy(app, 0)
        await cluster.run(300)

        assert (cluster.account.groups["theirs"].alive, rebalanced) == (foreign, [])
        assert cluster.targets == {"theirs": 4, "a": 0, "empty": 0}
