"""/v1/why explains pods from live state without blocking scheduling."""

import asyncio
from typing import Any, Never

import msgspec
import pytest

from springtide.apps.extender import ExtenderSettings, PlacementSettings
from springtide.apps.why import WhyReport
from springtide.state.registry import PlacementPolicies
from tests.support.fakes.memory_cluster import MemoryCluster
from tests.support.harness.extender import (
    NODE,
    NODES,
    FailingCluster,
    FakeCluster,
    RunningExtender,
    run,
    running_extender,
    until,
)
from tests.support.harness.loopback import RawResponse, call

REGISTER = "hami.io/node-nvidia-register"
HANDSHAKE = "hami.io/node-handshake"


class Mute(MemoryCluster):
    """A cluster that delivers no events."""

    async def follow(self, *_: object, **__: object) -> Never:
        """Wait for ever."""
        await asyncio.Event().wait()
        raise AssertionError


async def ask(extender: RunningExtender, query: str) -> RawResponse:
    """Query the scheduler-facing listener."""
    return await call(extender.calls, "GET", f"/v1/why?{query}")


async def why(extender: RunningExtender, query: str) -> Any:
    """Return the answer about one pod."""
    found = await ask(extender, query)
    assert found.status == 200, found
    report = msgspec.json.decode(found.body, type=WhyReport)
    assert report.kind == "Why"
    (pod,) = report.pods
    return pod


@pytest.mark.parametrize(
    "query",
    ["pod=team/big", "pod=pod/big&namespace=team", "pod=big&namespace=team", "pod=pod/team/big"],
)
def test_a_pod_that_fits_nowhere_is_told_why_and_what_would_help(query: str) -> None:
    world = FakeCluster()
    world.add_node("a")
    world.add_pod("big", gpu=1, gpumem=90000)

    async def work() -> None:
        async with running_extender(FailingCluster(world.store)) as extender:
            pod = await why(extender, query)

            assert pod.pods == ("team/big",)
            assert not pod.fits
            assert pod.verdicts[0].reason == "2/2 CardInsufficientMemory"
            assert pod.changes[0].text == "request nvidia.com/gpumem: 24576 instead of 90000"

    run(work())


def test_what_is_reserved_but_not_written_yet_is_taken() -> None:
    world = FakeCluster()
    world.add_node("a")
    cluster = FailingCluster(world.store)
    first = world.add_pod("first", gpu=2, gpumem=20000)
    world.add_pod("next", gpu=1, gpumem=20000)

    async def work() -> None:
        async with running_extender(cluster) as extender:
            cluster.held.clear()
            filtering = asyncio.create_task(extender.filter(first, "a"))
            await until(lambda: extender.live.tracking.reservations)

            about_next = await why(extender, "pod=team/next")
            about_first = await why(extender, "pod=team/first")
            cluster.held.set()
            await filtering

            assert NODE not in first["metadata"].get("annotations", {})
            assert not about_next.fits
            assert about_next.verdicts[0].reason == "2/2 CardInsufficientMemory"
            assert about_first.fits

    run(work())


def test_devices_that_are_not_there_any_more_are_not_counted_on() -> None:
    world = FakeCluster()
    world.add_node("a")
    world.add_pod("train", gpu=1, gpumem=1000)

    async def work() -> None:
        async with running_extender(FailingCluster(world.store)) as extender:
            node = world.store.read(NODES, "", "a")
            registered = node["metadata"]["annotations"][REGISTER]
            gone = {"status": {"allocatable": {"nvidia.com/gpu": "0"}}}
            asked = {"metadata": {"annotations": {HANDSHAKE: "Requesting_2020-01-01 00:00:00"}}}
            world.store.merge(NODES, "", "a", {**gone, **asked})
            await until(lambda: extender.live.ledger.view(0, "NVIDIA") is None)

            pod = await why(extender, "pod=team/train")

            assert registered
            assert not pod.fits
            assert pod.verdicts[0].reason == "node unregistered"

    run(work())


def test_each_node_is_told_by_itself_where_that_is_asked() -> None:
    world = FakeCluster()
    world.add_node("a")
    world.add_node("b")
    world.add_pod("big", gpu=1, gpumem=90000)

    async def work() -> None:
        async with running_extender(FailingCluster(world.store)) as extender:
            pod = await why(extender, "pod=team/big&allNodes=true")

            assert [each.nodes for each in pod.verdicts] == [("a",), ("b",)]
            assert pod.verdicts[0].devices[0].devices[0].reason == "CardInsufficientMemory"

    run(work())


def test_it_is_answered_by_the_policies_and_resources_of_the_process() -> None:
    config = {"nvidia": {"resourceCountName": "example.com/gpu"}}
    choosing = PlacementSettings(policies=PlacementPolicies(node="spread"), device_config=config)
    world = FakeCluster()
    world.add_node("a")
    world.add_pod("train", gpu=1, gpumem=1000)

    async def work() -> None:
        async with running_extender(
            FailingCluster(world.store), settings=ExtenderSettings(choosing=choosing)
        ) as extender:
            pod = await why(extender, "pod=team/train")

            # No node has this resource, and the extender does not manage it.
            assert "Insufficient nvidia.com/gpu" in pod.verdicts[0].reason or pod.fits

    run(work())


@pytest.mark.parametrize(
    ("query", "status", "sentence"),
    [
        ("", 400, "The pod parameter is required"),
        ("pod=", 400, "The pod parameter is required"),
        ("&".join(f"pod=p{each}" for each in range(17)), 400, "names 17 pods"),
        (
            "pod=team/nobody",
            404,
            "There is no pod team/nobody in the input. Did you mean team/train?",
        ),
    ],
)
def test_questions_that_cannot_be_answered_are_told_why(
    query: str, status: int, sentence: str
) -> None:
    world = FakeCluster()
    world.add_node("a")
    world.add_pod("train", gpu=1)

    async def work() -> None:
        async with running_extender(FailingCluster(world.store)) as extender:
            found = await ask(extender, query)

            assert found.status == status
            assert sentence in msgspec.json.decode(found.body)["error"]

    run(work())


def test_before_the_cluster_is_known_there_is_no_answer() -> None:
    async def work() -> None:
        async with running_extender(Mute(FakeCluster().store), waits=False) as extender:
            found = await ask(extender, "pod=team/train")

            assert found.status == 503
            assert "caches have not synced yet" in msgspec.json.decode(found.body)["error"]

    run(work())


@pytest.mark.e2e
def test_of_many_questions_at_once_some_are_told_to_come_back() -> None:
    world = FakeCluster()
    world.add_node("a")
    world.add_pod("train", gpu=1)

    async def work() -> None:
        async with running_extender(FailingCluster(world.store)) as extender:
            found = await asyncio.gather(*(ask(extender, "pod=team/train") for _ in range(14)))
            after = await extender.filter(world.add_pod("next", gpu=1), "a")

            statuses = [each.status for each in found]
            assert statuses.count(503) == 14 - 9
            assert statuses.count(200) == 9
            assert after["NodeNames"] == ["a"]

    run(work())


def test_only_those_who_may_call_are_answered() -> None:
    async def work() -> None:
        async with running_extender(FailingCluster(FakeCluster().store)) as extender:
            assert (await extender.get("/v1/why?pod=a/b")).status == 404

    run(work())
