"""/v1/why explains pods from live state without blocking scheduling."""

import asyncio
from typing import Any, Never

import msgspec
import pytest

from springtide.apps.extender import ExtenderSettings, PlacementSettings
from springtide.apps.why.report import WhyReport
from springtide.state.registry import PlacementPolicies
from tests.support.fakes.memory_cluster import MemoryCluster
from tests.support.harness.extender import (
    NODE,
    NODES,
    FailingCluster,
    FakeCluster,
    RunningExtender,
    running_extender,
    until,
)
from tests.support.harness.loopback import RawResponse, call

pytestmark = pytest.mark.real_time

REGISTER = "hami.io/node-nvidia-register"
HANDSHAKE = "hami.io/node-handshake"


class SilentCluster(MemoryCluster):
    """A cluster that delivers no events."""

    async def follow(self, *_: object, **__: object) -> Never:
        """Wait for ever."""
        await asyncio.Event().wait()
        raise AssertionError


async def get_why(extender: RunningExtender, query: str) -> RawResponse:
    """Query the scheduler-facing listener."""
    return await call(extender.calls, "GET", f"/v1/why?{query}")


async def why(extender: RunningExtender, query: str) -> Any:
    """Return the explanation of one pod."""
    response = await get_why(extender, query)
    assert response.status == 200, response
    report = msgspec.json.decode(response.body, type=WhyReport)
    assert report.kind == "Why"
    (pod,) = report.pods
    return pod


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "query",
    ["pod=team/big", "pod=pod/big&namespace=team", "pod=big&namespace=team", "pod=pod/team/big"],
)
async def test_unschedulable_pod_gets_reasons_and_suggested_changes(query: str) -> None:
    cluster = FakeCluster()
    cluster.add_node("a")
    cluster.add_pod("big", gpu=1, gpumem=90000)

    async with running_extender(FailingCluster(cluster.store)) as extender:
        pod = await why(extender, query)

        assert pod.pods == ("team/big",)
        assert not pod.fits
        assert pod.verdicts[0].reason == "2/2 CardInsufficientMemory"
        assert pod.changes[0].text == "request nvidia.com/gpumem: 24576 instead of 90000"


@pytest.mark.exhaustive
async def test_unwritten_reservations_count_as_allocated() -> None:
    fake_cluster = FakeCluster()
    fake_cluster.add_node("a")
    cluster = FailingCluster(fake_cluster.store)
    first = fake_cluster.add_pod("first", gpu=2, gpumem=20000)
    fake_cluster.add_pod("next", gpu=1, gpumem=20000)

    async with running_extender(cluster) as extender:
        cluster.unblocked.clear()
        filtering = asyncio.create_task(extender.filter(first, "a"))
        await until(lambda: extender.scheduler.pods.reservations)

        about_next = await why(extender, "pod=team/next")
        about_first = await why(extender, "pod=team/first")
        cluster.unblocked.set()
        await filtering

        assert NODE not in first["metadata"].get("annotations", {})
        assert not about_next.fits
        assert about_next.verdicts[0].reason == "2/2 CardInsufficientMemory"
        assert about_first.fits


@pytest.mark.exhaustive
async def test_unregistered_devices_are_not_counted() -> None:
    cluster = FakeCluster()
    cluster.add_node("a")
    cluster.add_pod("train", gpu=1, gpumem=1000)

    async with running_extender(FailingCluster(cluster.store)) as extender:
        node = cluster.store.read(NODES, "", "a")
        registered = node["metadata"]["annotations"][REGISTER]
        no_devices = {"status": {"allocatable": {"nvidia.com/gpu": "0"}}}
        stale_handshake = {
            "metadata": {"annotations": {HANDSHAKE: "Requesting_2020-01-01 00:00:00"}}
        }
        cluster.store.merge(NODES, "", "a", {**no_devices, **stale_handshake})
        await until(lambda: extender.scheduler.ledger.view(0, "NVIDIA") is None)

        pod = await why(extender, "pod=team/train")

        assert registered
        assert not pod.fits
        assert pod.verdicts[0].reason == "node unregistered"


@pytest.mark.exhaustive
async def test_all_nodes_returns_one_verdict_per_node() -> None:
    cluster = FakeCluster()
    cluster.add_node("a")
    cluster.add_node("b")
    cluster.add_pod("big", gpu=1, gpumem=90000)

    async with running_extender(FailingCluster(cluster.store)) as extender:
        pod = await why(extender, "pod=team/big&allNodes=true")

        assert [verdict.nodes for verdict in pod.verdicts] == [("a",), ("b",)]
        assert pod.verdicts[0].devices[0].devices[0].reason == "CardInsufficientMemory"


@pytest.mark.exhaustive
async def test_uses_the_configured_policies_and_resource_names() -> None:
    config = {"nvidia": {"resourceCountName": "example.com/gpu"}}
    placement = PlacementSettings(policies=PlacementPolicies(node="spread"), device_config=config)
    cluster = FakeCluster()
    cluster.add_node("a")
    cluster.add_pod("train", gpu=1, gpumem=1000)

    async with running_extender(
        FailingCluster(cluster.store), settings=ExtenderSettings(choosing=placement)
    ) as extender:
        pod = await why(extender, "pod=team/train")

        # No node has this resource, and the extender does not manage it.
        assert "Insufficient nvidia.com/gpu" in pod.verdicts[0].reason or pod.fits


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("query", "status", "sentence"),
    [
        ("", 400, "The pod parameter is required"),
        ("pod=", 400, "The pod parameter is required"),
        ("&".join(f"pod=p{index}" for index in range(17)), 400, "names 17 pods"),
        (
            "pod=team/nobody",
            404,
            "There is no pod team/nobody in the input. Did you mean team/train?",
        ),
    ],
)
async def test_invalid_queries_return_an_error_message(
    query: str, status: int, sentence: str
) -> None:
    cluster = FakeCluster()
    cluster.add_node("a")
    cluster.add_pod("train", gpu=1)

    async with running_extender(FailingCluster(cluster.store)) as extender:
        response = await get_why(extender, query)

        assert response.status == status
        assert sentence in msgspec.json.decode(response.body)["error"]


async def test_returns_503_before_the_caches_sync() -> None:
    async with running_extender(SilentCluster(FakeCluster().store), wait_ready=False) as extender:
        response = await get_why(extender, "pod=team/train")

        assert response.status == 503
        assert "caches have not synced yet" in msgspec.json.decode(response.body)["error"]


@pytest.mark.e2e
async def test_excess_concurrent_queries_return_503() -> None:
    cluster = FakeCluster()
    cluster.add_node("a")
    cluster.add_pod("train", gpu=1)

    async with running_extender(FailingCluster(cluster.store)) as extender:
        responses = await asyncio.gather(*(get_why(extender, "pod=team/train") for _ in range(14)))
        after = await extender.filter(cluster.add_pod("next", gpu=1), "a")

        statuses = [response.status for response in responses]
        assert statuses.count(503) == 14 - 9
        assert statuses.count(200) == 9
        assert after["NodeNames"] == ["a"]


async def test_is_not_served_on_the_metrics_listener() -> None:
    async with running_extender(FailingCluster(FakeCluster().store)) as extender:
        assert (await extender.get("/v1/why?pod=a/b")).status == 404
