"""When a loop starts, in virtual time."""

import asyncio

import pytest

from tests.support.fakes.cloud import Pool
from tests.support.harness.autoscaler import AutoscaledCluster

pytestmark = pytest.mark.virtual_time


async def add_pods(cluster, count, every_s):
    for replicas in range(1, count + 1):
        cluster.deploy("web", replicas, 20_000)
        cluster.replicate()
        await asyncio.sleep(every_s)


async def test_an_autoscaler_without_an_election_waits_for_no_predecessor():
    cluster = AutoscaledCluster(a=Pool())
    await add_pods(cluster, 1, 0)
    cluster.start()

    await asyncio.sleep(0.3)

    assert cluster.cloud.calls == [("a", 1)]


async def test_a_burst_of_pods_is_planned_together_as_soon_as_it_ends():
    cluster = AutoscaledCluster(a=Pool())
    cluster.start()
    await cluster.run(5)

    await add_pods(cluster, 3, 0.06)
    await asyncio.sleep(0.15)

    assert cluster.cloud.calls == [("a", 3)]


@pytest.mark.exhaustive
@pytest.mark.parametrize("every_s", [0.05, 0.25])
async def test_a_stream_of_pods_causes_two_loops_a_second(every_s):
    cluster = AutoscaledCluster(a=Pool(max_size=100))
    cluster.start()
    await cluster.run(5)

    await add_pods(cluster, round(3 / every_s), every_s)

    assert 5 <= len(cluster.cloud.calls) <= 6
