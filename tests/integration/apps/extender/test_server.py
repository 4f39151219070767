"""Filter and bind through a running extender, including failures."""

import asyncio

import pytest

from springtide.edge.cluster import ApiServerError, ConflictError
from springtide.engine.extender import DeviceSchedulerSettings
from tests.support.builders.records import card
from tests.support.harness.extender import (
    NODE,
    PHASE,
    QUOTAS,
    SCHEDULER,
    FailingCluster,
    FakeCluster,
    new_scheduler,
    running_extender,
    until,
)

pytestmark = pytest.mark.real_time


def two_nodes() -> FakeCluster:
    """Return two nodes with two cards each."""
    cluster = FakeCluster()
    cluster.add_node("a")
    cluster.add_node("b")
    return cluster


@pytest.mark.exhaustive
async def test_a_pod_gets_a_node_and_is_bound_to_it() -> None:
    cluster = two_nodes()

    async with running_extender(FailingCluster(cluster.store)) as extender:
        pod = cluster.add_pod("train", gpu=1, gpumem=3000, gpucores=30)
        result = await extender.filter(pod, "a", "b")
        node = result["NodeNames"][0]
        written = cluster.annotations("train")
        error = await extender.bind(pod, node)
        await extender.wait_idle()

        assert result == {
            "Nodes": None,
            "NodeNames": [node],
            "FailedNodes": None,
            "FailedAndUnresolvableNodes": None,
            "Error": "",
        }
        assert written[NODE] == node
        assert cluster.pod("train")["metadata"]["labels"][NODE] == node
        assert error == ""
        assert cluster.pod("train")["spec"]["nodeName"] == node
        assert cluster.annotations("train")[PHASE] == "allocating"
        assert (cluster.lock(node) or "").endswith(",team,train")
        assert [event["count"] for event in cluster.events("FilteringSucceed")] == [1]
        assert [event["count"] for event in cluster.events("BindingSucceed")] == [1]
        assert [record["pod"] for record in extender.log.of("filter")] == ["team/train"]


@pytest.mark.exhaustive
async def test_writes_at_bind_defers_all_writes_to_the_bind() -> None:
    cluster = two_nodes()
    settings = DeviceSchedulerSettings(scheduler_name=SCHEDULER, writes_at_bind=True)

    async with running_extender(
        FailingCluster(cluster.store), scheduler=new_scheduler(settings)
    ) as extender:
        pod = cluster.add_pod("train", gpu=1, gpumem=3000, gpucores=30)
        result = await extender.filter(pod, "a")
        written = cluster.annotations("train")
        error = await extender.bind(pod, "a")
        await extender.wait_idle()

        assert result["NodeNames"] == ["a"]
        assert written == {}
        assert error == ""
        assert cluster.annotations("train")[NODE] == "a"
        assert cluster.annotations("train")[PHASE] == "allocating"
        assert cluster.pod("train")["metadata"]["labels"][NODE] == "a"
        assert cluster.pod("train")["spec"]["nodeName"] == "a"


@pytest.mark.exhaustive
async def test_unwritten_reservation_is_not_bound_after_the_lease_expires() -> None:
    fake_cluster = two_nodes()
    cluster = FailingCluster(fake_cluster.store)
    settings = DeviceSchedulerSettings(scheduler_name=SCHEDULER, writes_at_bind=True)

    async with running_extender(cluster, scheduler=new_scheduler(settings)) as extender:
        pod = fake_cluster.add_pod("train", gpu=1)
        await extender.filter(pod, "a")
        await extender.wait_idle()
        cluster.unblocked.clear()
        binding = asyncio.create_task(extender.bind(pod, "a"))
        await until(lambda: extender.server.driver.binds)
        extender.server.driver.holds_lease = lambda: False
        cluster.unblocked.set()
        error = await binding

        assert error == "this replica is no longer the leader; the pod will be rescheduled"
        assert fake_cluster.lock("a") is None
        assert fake_cluster.annotations("train") == {}
        assert "nodeName" not in fake_cluster.pod("train")["spec"]


@pytest.mark.exhaustive
async def test_full_node_objects_are_returned_unchanged() -> None:
    cluster = two_nodes()

    async with running_extender(FailingCluster(cluster.store)) as extender:
        pod = cluster.add_pod("train", gpu=1)
        items = [{"metadata": {"name": name}, "x": {"y": [name]}} for name in ("a", "b")]
        body = {"Pod": pod, "Nodes": {"metadata": {}, "items": items}, "NodeNames": None}
        result = await extender.post("/filter", body)

        node = cluster.annotations("train")[NODE]
        assert result["NodeNames"] is None
        assert result["Nodes"]["items"] == [item for item in items if item["x"] == {"y": [node]}]


@pytest.mark.exhaustive
async def test_a_pod_without_devices_keeps_all_of_its_nodes() -> None:
    cluster = two_nodes()

    async with running_extender(FailingCluster(cluster.store)) as extender:
        pod = cluster.add_pod("web")
        result = await extender.filter(pod, "b", "nowhere", "a")
        error = await extender.bind(pod, "b")

        assert result["NodeNames"] == ["b", "nowhere", "a"]
        assert error == ""
        assert cluster.pod("web")["spec"]["nodeName"] == "b"
        assert NODE not in cluster.annotations("web")


async def test_a_pod_that_fits_nowhere_gets_a_reason_for_each_node() -> None:
    cluster = two_nodes()

    async with running_extender(FailingCluster(cluster.store)) as extender:
        result = await extender.filter(
            cluster.add_pod("huge", gpu=1, gpumem=90000), "a", "b", "nowhere"
        )
        await extender.wait_idle()

        assert result["NodeNames"] is None
        assert result["FailedNodes"] == {
            "a": "2/2 CardInsufficientMemory",
            "b": "2/2 CardInsufficientMemory",
            "nowhere": "node unregistered",
        }
        assert cluster.events("FilteringFailed")
        assert extender.log.of("filter")[0]["reasons"] == {
            "CardInsufficientMemory": 2,
            "node unregistered": 1,
        }


async def test_a_call_without_any_nodes_is_an_error() -> None:
    cluster = two_nodes()

    async with running_extender(FailingCluster(cluster.store)) as extender:
        result = await extender.post("/filter", {"Pod": cluster.add_pod("train", gpu=1)})

        assert "missing both" in result["Error"]


async def test_reservation_is_released_when_its_write_fails() -> None:
    fake_cluster = FakeCluster()
    fake_cluster.add_node("a", card("only"))

    cluster = FailingCluster(fake_cluster.store)
    async with running_extender(cluster) as extender:
        cluster.errors = [ConflictError("somebody was faster"), ApiServerError("it is on fire")]
        pod = fake_cluster.add_pod("train", gpu=1)
        first, second = await extender.filter(pod, "a"), await extender.filter(pod, "a")
        allocations = list(extender.scheduler.allocations.all())
        other = await extender.filter(fake_cluster.add_pod("other", gpu=1), "a")

        assert "somebody was faster" in first["Error"]
        assert "it is on fire" in second["Error"]
        assert allocations == []
        assert other["NodeNames"] == ["a"]


@pytest.mark.exhaustive
async def test_failed_refilter_removes_the_earlier_annotations() -> None:
    fake_cluster = FakeCluster()
    fake_cluster.add_node("a", card("only"))

    cluster = FailingCluster(fake_cluster.store)
    async with running_extender(cluster) as extender:
        pod = fake_cluster.add_pod("train", gpu=1)
        await extender.filter(pod, "a")
        await until(lambda: NODE in fake_cluster.annotations("train"))
        cluster.errors = [ApiServerError("it is on fire")]
        again = await extender.filter(fake_cluster.pod("train"), "a")

        assert "it is on fire" in again["Error"]
        await until(lambda: not fake_cluster.annotations("train").get(NODE))
        assert list(extender.scheduler.allocations.all()) == []


@pytest.mark.exhaustive
async def test_concurrent_filters_of_one_pod_reserve_its_devices_once() -> None:
    fake_cluster = two_nodes()

    cluster = FailingCluster(fake_cluster.store)
    async with running_extender(cluster) as extender:
        pod = fake_cluster.add_pod("train", gpu=1)
        cluster.unblocked.clear()
        calls = [asyncio.create_task(extender.filter(pod, "a", "b")) for _ in range(3)]
        await until(lambda: extender.scheduler.pods.reservations)
        cluster.unblocked.set()
        results = [await task for task in calls]

        assert len({result["NodeNames"][0] for result in results}) == 1
        assert len(list(extender.scheduler.allocations.all())) == 1
        extender.scheduler.ledger.check()


@pytest.mark.exhaustive
async def test_binds_to_one_node_wait_for_it_in_order() -> None:
    cluster = FakeCluster()
    cluster.add_node("a")

    async with running_extender(FailingCluster(cluster.store)) as extender:
        pods = [cluster.add_pod(f"p{index}", gpu=1, gpumem=100, gpucores=1) for index in range(4)]
        for pod in pods:
            assert (await extender.filter(pod, "a"))["NodeNames"] == ["a"]
        binds = [asyncio.create_task(extender.bind(pod, "a")) for pod in pods]
        lock_holders = []
        for bind in binds:
            assert await bind == ""
            lock_holders.append((cluster.lock("a") or "").rpartition(",")[2])
            cluster.allocate("a")

        assert sorted(lock_holders) == ["p0", "p1", "p2", "p3"]
        assert not extender.scheduler.pods.reservations


async def test_bind_of_an_unknown_pod_node_or_reservation_returns_an_error() -> None:
    cluster = two_nodes()

    async with running_extender(FailingCluster(cluster.store)) as extender:
        pod = cluster.add_pod("train", gpu=1)
        unknown = {"metadata": {"name": "x", "namespace": "team", "uid": "y"}}

        assert "not found" in await extender.bind(unknown, "a")
        assert "not found" in await extender.bind(pod, "nowhere")
        assert "no devices reserved" in await extender.bind(pod, "a")


@pytest.mark.exhaustive
async def test_reservation_survives_a_restart_between_filter_and_bind() -> None:
    fake_cluster = FakeCluster()
    fake_cluster.add_node("a", card("only"))

    cluster = FailingCluster(fake_cluster.store)
    pod = fake_cluster.add_pod("train", gpu=1)
    async with running_extender(cluster) as before:
        await before.filter(pod, "a")
    async with running_extender(cluster) as after:
        rejected = await after.filter(fake_cluster.add_pod("late", gpu=1), "a")
        uids = [allocation.uid for allocation in after.scheduler.allocations.all()]
        error = await after.bind(fake_cluster.pod("train"), "a")
        fake_cluster.allocate("a")
        fake_cluster.store.delete(("", "pods"), "team", "train", {})
        await until(lambda: not list(after.scheduler.allocations.all()))
        placed = await after.filter(fake_cluster.pod("late"), "a")

        assert rejected["FailedNodes"]
        assert uids == [pod["metadata"]["uid"]]
        assert error == ""
        assert placed["NodeNames"] == ["a"]
        after.scheduler.ledger.check()


async def test_filter_waits_for_the_caches_to_sync() -> None:
    cluster = two_nodes()
    cluster.store.create(
        QUOTAS, "team", {"metadata": {"name": "q", "namespace": "team"}, "spec": {}}
    )

    async with running_extender(FailingCluster(cluster.store), wait_ready=False) as extender:
        pod = cluster.add_pod("train", gpu=1)
        result = await extender.filter(pod, "a", "b")

        assert result["NodeNames"]
        assert extender.log.of("rebuilt")


@pytest.mark.exhaustive
async def test_recreated_node_keeps_the_allocations_of_its_pods() -> None:
    cluster = FakeCluster()
    cluster.add_node("a", card("only"))

    async with running_extender(FailingCluster(cluster.store)) as extender:
        pod = cluster.add_pod("train", gpu=1)
        await extender.filter(pod, "a")
        await extender.bind(pod, "a")
        cluster.allocate("a")
        cluster.store.delete(("", "nodes"), "", "a", {})
        deleted = await extender.filter(cluster.add_pod("other", gpu=1), "a")
        cluster.add_node("a", card("only"))
        recreated = await extender.filter(cluster.pod("other"), "a")

        assert deleted["FailedNodes"] == {"a": "node unregistered"}
        assert "a" in recreated["FailedNodes"]
        assert recreated["FailedNodes"]["a"] != "node unregistered"
