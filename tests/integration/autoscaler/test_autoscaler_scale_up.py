"""The controller adds the right nodes once, whatever happens to them on the way."""

import json
from math import inf

import pytest

from springtide.apps.why.request import WhyRequest
from springtide.apps.why.run import run as why
from springtide.edge.providers.port import ProviderError
from springtide.engine.autoscaler.registry import RegistryOptions
from springtide.engine.scaleup.inputs import ScaleUpLimits, ScaleUpOptions
from springtide.engine.scaleup.quotas import CapacityQuota
from springtide.runtime.leader_election import LeaderElectionConfig
from springtide.wire.autoscaler_status import describe_activity
from springtide.wire.documents import decode
from springtide.wire.k8s.gang_links import GANG_ANNOTATION, GANG_SIZE_ANNOTATION
from springtide.wire.source import InputSource
from tests.support.fakes.cloud import Pool
from tests.support.harness.autoscaler import NODE_KIND, AutoscaledCluster


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_a_cold_group_gets_packed_nodes_and_returns_to_zero():
    cluster = AutoscaledCluster(a=Pool(cards=2))
    cluster.start()
    await cluster.run(10)
    cluster.deploy("web", 5, 13000)

    await cluster.run(5)
    assert cluster.cloud.calls == [("a", 3)]
    assert (
        cluster.events("TriggeredScaleUp") == ["pod triggered scale-up: [{a 0->3 (max: 10)}]"] * 5
    )
    await cluster.run(130)
    assert not cluster.pending

    cluster.deploy("web", 0)
    await cluster.run(700)
    assert cluster.cloud.calls == [("a", 3), ("a", -3)]


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_a_full_warm_group_needs_no_description_even_back_at_zero():
    cluster = AutoscaledCluster(a=Pool(target=1, boot_s=0, driver_s=0))
    cluster.documents = []
    cluster.start()

    for replicas, seconds in [(2, 60), (0, 700), (1, 60)]:
        cluster.deploy("web", replicas, 20000)
        await cluster.run(seconds)

    assert cluster.cloud.calls == [("a", 1), ("a", -2), ("a", 1)]


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_a_slow_driver_and_restarts_cause_no_second_scale_up():
    cluster = AutoscaledCluster(a=Pool(driver_s=400), b=Pool(driver_s=400))
    # Placed in queue order, these pods would not fit on the nodes that were planned for them.
    cluster.deploy("a-small", 4, 6000)
    cluster.deploy("big", 4, 18000)
    cluster.deploy("picky", 1, 24000, nodeSelector={"pool": "b"})
    cluster.start()
    await cluster.run(5)
    planned = list(cluster.cloud.calls)

    for _ in range(4):
        cluster.process.cancel()
        cluster.start()
        await cluster.run(100)

    assert [name for name, _ in planned] == ["a", "b"]
    assert cluster.cloud.calls == planned
    assert "(a-1: no NVIDIA devices are registered)" in next(describe_activity(cluster.status))


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("failure", "code"),
    [
        ({"driver_s": inf}, "deviceRegistrationTimeout"),
        ({"boot_s": inf}, "timeout"),
        ({"available": 0, "stock_out": "silent"}, "timeout"),
        ({"cards": 1}, "deviceProfileMismatch"),
    ],
)
@pytest.mark.virtual_time
async def test_a_broken_group_is_backed_off_and_cleaned_up(failure, code):
    cluster = AutoscaledCluster(a=Pool(cards=2), b=Pool())
    vars(cluster.cloud.pools["a"]).update(failure)
    cluster.deploy("web", 2, 20000)
    cluster.start()

    await cluster.run(1100)
    assert cluster.status.backoffs["a"].error_code == code
    assert not cluster.pending

    cluster.deploy("web", 0)
    await cluster.run(700)
    assert [delta for name, delta in cluster.cloud.calls if name == "a"] == [1, -1]


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("stock_out", "seconds"), [("error", 5), ("instance", 5), ("silent", 1900)]
)
@pytest.mark.virtual_time
async def test_stock_outs_reach_the_third_choice(stock_out, seconds):
    empty = {"available": 0, "stock_out": stock_out}
    cluster = AutoscaledCluster(a=Pool(**empty), b=Pool(**empty), c=Pool())
    cluster.deploy("web", 1)
    cluster.start(registry=RegistryOptions(backoff_s_initial=1800))

    await cluster.run(seconds)

    assert cluster.targets == {"a": 0, "b": 0, "c": 1}


@pytest.mark.virtual_time
async def test_a_partial_stock_out_moves_only_the_failed_nodes_to_the_next_group():
    cluster = AutoscaledCluster(a=Pool(available=2), b=Pool())
    cluster.deploy("web", 3, 20000)
    cluster.start()

    await cluster.run(200)

    assert cluster.cloud.calls == [("a", 3), ("a", -1), ("b", 1)]


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_an_instance_that_is_too_late_is_deleted():
    cluster = AutoscaledCluster(a=Pool(max_size=1, boot_s=420))
    cluster.deploy("web", 1)
    cluster.start(registry=RegistryOptions(provision_s=300))

    await cluster.run(430)

    assert cluster.targets == {"a": 0}
    assert cluster.events("DeleteUnregistered") == ["Removed unregistered node a-1"]


@pytest.mark.virtual_time
async def test_a_backoff_survives_a_restart_doubles_and_is_explained_by_why():
    cluster = AutoscaledCluster(a=Pool(available=0))
    cluster.deploy("web", 1)
    cluster.start()
    await cluster.run(60)
    cluster.process.cancel()
    cluster.start()

    await cluster.run(300)

    assert cluster.cloud.calls == [("a", 1), ("a", -1)] * 2
    dump = json.dumps(cluster.pending + cluster.store.list_objects(("", "configmaps"))).encode()
    report = why(decode([InputSource("dump", dump)]), WhyRequest(), clock=cluster.wall_clock)
    assert "Autoscaler: a is in backoff until 08:15 UTC: out of stock." in report.input.notes


@pytest.mark.exhaustive
@pytest.mark.parametrize(("max_size", "calls"), [(3, []), (4, [("a", 4)])])
@pytest.mark.virtual_time
async def test_a_gang_gets_all_of_its_nodes_or_none(max_size, calls):
    cluster = AutoscaledCluster(a=Pool(max_size=max_size))
    cluster.deploy("train", 4, 20000, {GANG_ANNOTATION: "train", GANG_SIZE_ANNOTATION: "4"})
    cluster.start()

    await cluster.run(100)

    assert cluster.cloud.calls == calls
    assert calls or "gang default/train needs 4 pods" in cluster.events("NotTriggerScaleUp")[0]


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "limits",
    [
        ScaleUpLimits(nodes_total_max=3),
        ScaleUpLimits(quotas=(CapacityQuota(limits=(("cpu", 96),)),)),
    ],
)
@pytest.mark.parametrize("seconds", [10, 90])
@pytest.mark.virtual_time
async def test_upcoming_nodes_count_once_against_limits(limits, seconds):
    cluster = AutoscaledCluster(a=Pool(), b=Pool())
    cluster.deploy("web", 2, 20000)
    cluster.start(limits=limits)
    await cluster.run(seconds)

    cluster.deploy("web", 1, 20000)
    cluster.deploy("other", 5, 20000, nodeSelector={"pool": "b"})
    await cluster.run(10)

    assert cluster.targets == {"a": 2, "b": 1}


@pytest.mark.virtual_time
async def test_oversized_expendable_and_delayed_pods_add_no_node():
    cluster = AutoscaledCluster(a=Pool())
    cluster.deploy("huge", 1, 30000)
    cluster.deploy("cheap", 1, 20000, priority=-11)
    cluster.deploy("late", 1, 20000, {"cluster-autoscaler.kubernetes.io/pod-scale-up-delay": "1m"})
    cluster.start()

    await cluster.run(50)
    assert not cluster.cloud.calls
    assert "CardInsufficientMemory" in cluster.events("NotTriggerScaleUp")[0]

    await cluster.run(20)
    assert cluster.cloud.calls == [("a", 1)]


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_a_group_is_raised_to_its_minimum_once():
    cluster = AutoscaledCluster(a=Pool(min_size=2))
    cluster.start(scale_up=ScaleUpOptions(raises_to_minimum=True))

    await cluster.run(1000)

    assert cluster.cloud.calls == [("a", 2)]


@pytest.mark.virtual_time
async def test_an_unhealthy_cluster_is_left_alone():
    cluster = AutoscaledCluster(a=Pool(target=4), b=Pool())
    await cluster.run(1000)
    for name in cluster.cloud.pools["a"].machines:
        lost = {"status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}}
        cluster.store.merge(NODE_KIND, "", name, lost)
    cluster.deploy("web", 1, nodeSelector={"pool": "b"})
    cluster.start()

    await cluster.run(60)

    assert not cluster.cloud.calls
    assert cluster.status.cluster_wide.health.status == "Unhealthy"


@pytest.mark.virtual_time
async def test_only_the_leader_acts_and_a_standby_takes_over():
    cluster = AutoscaledCluster(a=Pool())
    processes = []
    for identity in "xy":
        lease = LeaderElectionConfig(namespace="n", name="l", identity=identity, is_beside=False)
        processes.append(cluster.start(lease))
        await cluster.run(5)

    processes[0].cancel()
    cluster.deploy("web", 1)
    await cluster.run(5)
    assert not cluster.cloud.calls

    await cluster.run(30)
    assert cluster.cloud.calls == [("a", 1)]


@pytest.mark.virtual_time
async def test_an_increase_that_the_listing_does_not_show_is_not_repeated():
    cluster, calls = AutoscaledCluster(a=Pool(), b=Pool()), []

    async def ignore(group, _count):
        calls.append(group.name)

    cluster.cloud.increase_size = ignore
    cluster.deploy("web", 1)
    cluster.start()

    await cluster.run(50)
    assert calls == ["a"]

    await cluster.run(50)
    assert calls == ["a", "b"]


@pytest.mark.virtual_time
async def test_a_deleted_instance_that_is_still_listed_is_not_deleted_again():
    cluster, calls = AutoscaledCluster(a=Pool(available=0)), []

    async def lag(_group, ids):
        calls.append(ids)

    cluster.cloud.delete_instances = cluster.cloud.decrease_target = lag
    cluster.deploy("web", 1)
    cluster.start()

    await cluster.run(200)

    assert calls == [["a-1"]]


@pytest.mark.virtual_time
async def test_a_long_error_is_truncated_in_the_status():
    async def fail(*_):
        raise ProviderError("x" * 600)

    cluster = AutoscaledCluster(a=Pool())
    cluster.cloud.increase_size = fail
    cluster.deploy("web", 1)
    cluster.start()

    await cluster.run(5)

    info = cluster.status.node_groups[0].scale_up.backoff_info
    assert info["errorMessage"] == "x" * 489 + "<truncated>"


@pytest.mark.virtual_time
async def test_a_price_of_zero_is_a_price():
    cluster = AutoscaledCluster(a=Pool(), reserved=Pool())
    for group, price in zip(cluster.documents[0]["groups"], (1, 0), strict=True):
        group["price"] = price
    cluster.deploy("web", 1)
    cluster.start(expanders=("least-waste",), optimize_s=5)

    await cluster.run(5)

    assert cluster.cloud.calls == [("reserved", 1)]
    assert not [record for record in cluster.logs if record.get("is_fault")]


@pytest.mark.virtual_time
async def test_configuration_without_effect_is_logged():
    cluster = AutoscaledCluster(a=Pool(max_size=10))
    cluster.documents[0]["groups"][0]["maxSize"] = 2
    cluster.documents[1]["spec"]["devices"][0]["vendor"] = "Nvida"
    cluster.start()

    await cluster.run(100)

    logged = " ".join(
        record["message"] for record in cluster.logs if record["event"] == "configuration"
    )
    assert logged.count("The profile is ignored") == logged.count("0 to 10 nodes") == 1


@pytest.mark.virtual_time
async def test_a_cold_group_without_a_profile_is_not_scaled_up():
    cluster = AutoscaledCluster(a=Pool())
    del cluster.documents[1]
    cluster.deploy("web", 1)
    cluster.start()

    await cluster.run(5)

    assert not cluster.cloud.calls
    assert "node unregistered" in cluster.events("NotTriggerScaleUp")[0]


@pytest.mark.virtual_time
async def test_free_memory_on_different_cards_does_not_add_up():
    cluster = AutoscaledCluster(a=Pool(target=1, cards=2, boot_s=0, driver_s=0))
    cluster.deploy("web", 3, 13000)
    cluster.start()

    await cluster.run(5)

    assert cluster.cloud.calls == [("a", 1)]
