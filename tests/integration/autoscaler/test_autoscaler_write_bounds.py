"""Writes outside the plan have a bound, and a batch that fails halfway counts by what it did."""

import json

import pytest

from springtide.edge.providers.port import ProviderError
from springtide.engine.autoscaler.registry import RegistryOptions
from springtide.engine.scaledown.inputs import ScaleDownOptions
from springtide.engine.scaleup.inputs import ScaleUpLimits
from springtide.engine.scaleup.quotas import CapacityQuota
from springtide.model.provider import ErrorClass
from tests.support.fakes.aws_account import ATTEMPTS
from tests.support.fakes.cloud import Pool
from tests.support.harness.autoscaler import AutoscaledCluster
from tests.support.harness.aws_cluster import aws_cluster

pytestmark = pytest.mark.virtual_time

WHOLE = 20_000
EAGER = {"scale_down": ScaleDownOptions(unneeded_s=5, recheck_s=5), "delay_after_add_s": 0}
SLOW = {"scan_s": 30, "scales_down": False}
RESIZE, TERMINATE = "SetDesiredCapacity", "TerminateInstanceInAutoScalingGroup"


async def cancel_launches(cluster, count=1, **settings):
    """Leave two busy instances under our protection, and no pending pod."""
    group = cluster.account.groups["a"]
    cluster.deploy("web", 2, WHOLE)
    await cluster.run(30)
    cluster.deploy("web", 2 + count, WHOLE)
    cluster.start(**SLOW | settings)
    await cluster.run(35)
    assert (group.desired, protected(group)) == (2, 2)
    cluster.deploy("web", 2, WHOLE)
    group.stock = 99
    return group


def launch_late(cluster, group):
    """AWS keeps an instance beyond the capacity if it is protected from its start."""
    group.protects_new = True
    cluster.account.launch(group)


def protected(group):
    return sum(instance.is_protected for instance in group.instances[:2])


def sold_out():
    return aws_cluster(a={"desired": 2, "stock": 2})


async def test_a_launch_ahead_during_the_protection_buys_nothing():
    with sold_out() as cluster:
        group = await cancel_launches(cluster)

        group.surge = 1
        await cluster.run(180)

        assert (group.desired, len(group.alive), protected(group)) == (2, 3, 0)


@pytest.mark.parametrize(("cancelled", "surge"), [(1, 3), (3, 1)])
@pytest.mark.parametrize(
    "restarts", [False, pytest.param(True, marks=pytest.mark.exhaustive)], ids=["stays", "restarts"]
)
async def test_a_launch_ahead_that_looks_late_raises_the_capacity_once(cancelled, surge, restarts):
    with sold_out() as cluster:
        group = await cancel_launches(cluster, cancelled)

        group.surge, group.protects_new = surge, True
        while group.desired == 2:
            await cluster.run(5)
        if restarts:
            cluster.process.cancel()
            cluster.start(**SLOW)
        await cluster.run(180)

        assert (group.desired, protected(group)) == (3, 0)


@pytest.mark.parametrize("is_throttled", [False, True])
async def test_a_late_launch_is_covered_before_the_busy_instances_are_released(is_throttled):
    with sold_out() as cluster:
        group = await cancel_launches(cluster)
        cluster.account.fail(RESIZE, "Throttling", count=ATTEMPTS * is_throttled)

        launch_late(cluster, group)
        await cluster.run(240)

        assert (group.desired, len(cluster.account.launched), protected(group)) == (3, 3, 0)
        (message,) = cluster.events("TargetCorrected")
        assert message == (
            "Group a: size set to 3 instead of 2 (max: 10), because 1 instance started after "
            "a launch was cancelled"
        )


@pytest.mark.parametrize(
    ("limits", "max_size", "reason"),
    [
        (ScaleUpLimits(), 2, "max node group size reached"),
        (ScaleUpLimits(nodes_total_max=3), 10, "max total nodes in cluster reached"),
        (ScaleUpLimits(quotas=(CapacityQuota(limits=(("cpu", 96),)),)), 10, "exceeded quota"),
    ],
    ids=["group", "nodes", "cores"],
)
async def test_a_correction_obeys_the_limits_of_a_scale_up(limits, max_size, reason):
    with sold_out() as cluster:
        group = await cancel_launches(cluster, limits=limits)

        cluster.cloud.sizes["a"] = 0, max_size
        group.surge, group.protects_new = 1, True
        await cluster.run(240)

        (message,) = cluster.events("TargetNotCorrected")
        assert (group.desired, protected(group), reason in message) == (2, 2, True)


@pytest.mark.parametrize("cause", ["limit", "pending instance"])
async def test_the_protection_ends_after_ten_minutes_whatever_the_surplus(cause):
    with sold_out() as cluster:
        group = await cancel_launches(cluster)
        group.surge = 1
        if cause == "limit":
            group.protects_new, group.max_size = True, 2
        else:
            group.launch_hook_s = 3600

        await cluster.run(550)
        assert protected(group) == 2
        await cluster.run(70)

        assert (group.desired, protected(group)) == (2, 0)


async def test_a_stored_hold_without_a_count_covers_one_instance():
    with aws_cluster(a={"desired": 2}) as cluster:
        await cluster.run(30)
        group = cluster.account.groups["a"]
        for instance in group.instances:
            instance.is_protected = True
        ids = [instance.id for instance in group.instances]
        state = json.dumps({"holds": {"a": {"added": ids, "known": ids}}, "version": 1})
        status = {"metadata": {"name": "cluster-autoscaler-status"}, "data": {"provider": state}}
        cluster.store.create(("", "configmaps"), "kube-system", status)
        group.surge, group.protects_new = 2, True
        cluster.start(**SLOW)

        await cluster.run(180)

        assert (group.desired, protected(group)) == (3, 0)


async def test_the_cancellation_of_a_launch_that_never_began_has_an_event():
    cluster = AutoscaledCluster(a=Pool(available=0, stock_out="silent"))
    cluster.deploy("web", 1, WHOLE)
    cluster.start(registry=RegistryOptions(provision_s=30))

    await cluster.run(90)

    assert cluster.events("RevertedScaleUp") == ["Group a: size set to 0 instead of 1"]


@pytest.mark.parametrize(
    ("code", "count"), [("ScalingActivityInProgress", 1), ("ResourceContention", ATTEMPTS)]
)
async def test_one_rejected_termination_does_not_give_back_the_other_nodes(code, count):
    with aws_cluster(a={"desired": 3}) as cluster:
        cluster.account.fail(TERMINATE, code, count=count, after=TERMINATE)
        cluster.start(**EAGER)

        await cluster.run(80)

        assert (cluster.targets, cluster.events("ScaleDownFailed")) == ({"a": 0}, [])
        assert len(cluster.events("ScaleDown")) == 3


async def test_no_instance_is_terminated_during_a_launch_ahead_that_is_not_listed_yet():
    with aws_cluster(a={"desired": 2}) as cluster:
        cluster.deploy("web", 2, WHOLE)
        cluster.start(**EAGER)
        await cluster.run(40)
        cluster.cloud.boot_s, group = 3600, cluster.account.groups["a"]

        group.surge = 1
        cluster.deploy("web", 1, WHOLE)
        await cluster.run(40)

        assert TERMINATE not in cluster.account.calls


async def test_our_own_protection_lets_no_replacement_be_removed_as_empty():
    with sold_out() as cluster:
        group = await cancel_launches(cluster, scan_s=10, scales_down=True, **EAGER)

        group.surge = 1
        await cluster.run(80)

        assert (group.desired, TERMINATE in cluster.account.calls) == (2, False)


def delete_only_the_first(cloud):
    """Like a gRPC server that works through a batch, and does not say how far it got."""
    delete = cloud.delete_instances

    async def delete_instances(group, ids):
        await delete(group, ids[:1])
        if ids[1:]:
            raise ProviderError("busy", kind=ErrorClass.CONFLICT)

    cloud.delete_instances = delete_instances


async def test_drained_nodes_wait_for_as_long_as_their_batch_makes_progress():
    cluster = AutoscaledCluster(a=Pool(target=6, boot_s=0, driver_s=0))
    delete_only_the_first(cluster.cloud)
    cluster.start(**EAGER)

    await cluster.run(300)

    assert (cluster.targets, cluster.events("ScaleDownFailed")) == ({"a": 0}, [])


async def test_each_failed_instance_that_a_broken_batch_has_deleted_is_counted():
    cluster = AutoscaledCluster(a=Pool(available=0))
    delete_only_the_first(cluster.cloud)
    cluster.deploy("web", 3, WHOLE)
    cluster.start()

    await cluster.run(150)

    assert (cluster.targets, len(cluster.events("DeleteUnregistered"))) == ({"a": 0}, 3)


@pytest.mark.parametrize("kind", [ErrorClass.THROTTLED, ErrorClass.OUT_OF_RESOURCES])
async def test_a_scale_up_that_fails_halfway_is_counted_by_the_nodes_that_it_got(kind):
    cluster = AutoscaledCluster(a=Pool(), b=Pool())
    increase = cluster.cloud.increase_size

    async def get_only_two(group, _):
        del cluster.cloud.increase_size
        await increase(group, 2)
        raise ProviderError("no more", kind=kind)

    cluster.cloud.increase_size = get_only_two
    cluster.deploy("web", 3, WHOLE)
    cluster.start()

    await cluster.run(200)

    assert (sum(cluster.targets.values()), cluster.pending) == (3, [])
    assert "group a size set to 2 instead of 0" in cluster.events("ScaledUpGroup")[0]
    (metric,) = cluster.context.metrics.scaled_up.collect()
    assert metric.samples[0].value == 3
