"""The exported time from eviction or submission to running."""

from asyncio import sleep

import pytest

from springtide.base.timestamps import format_timestamp
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.gang_service import RESOURCES, LiveGangs

pytestmark = pytest.mark.virtual_time


def submit(live, context, name, size, **options):
    live.submit(name, size, **options)
    created = format_timestamp(context.wall_clock.unix_s())
    for rank in range(size):
        pod = live.store.objects[RESOURCES["Pod"]]["default", f"{name}-{rank}"]
        pod["metadata"]["creationTimestamp"] = created
        set_phase(live, f"{name}-{rank}", "Pending")


def set_phase(live, name, phase):
    live.store.merge(RESOURCES["Pod"], "default", name, {"status": {"phase": phase}})


def observed(context):
    """Return the number of training pods that have run, and their mean time."""
    sample, labels = context.metrics.registry.get_sample_value, {"workload": "training"}
    count = sample("springtide_gang_time_to_run_seconds_count", labels)
    return count, count and sample("springtide_gang_time_to_run_seconds_sum", labels) / count


async def test_the_pods_of_a_gang_count_until_the_last_one_runs():
    live = LiveGangs(GangCluster("a", "b"))
    async with live.running() as context:
        submit(live, context, "train", 2)
        await sleep(10)
        set_phase(live, "train-0", "Running")
        await sleep(90)
        assert observed(context) == (0, 0)
        set_phase(live, "train-1", "Running")
        await sleep(5)

        assert observed(context) == (2, pytest.approx(100, abs=2))


@pytest.mark.exhaustive
async def test_a_rank_counts_from_its_eviction_even_if_its_new_pod_comes_later():
    live = LiveGangs(GangCluster("a"))
    async with live.running() as context:
        submit(live, context, "train", 1)
        await sleep(10)
        submit(live, context, "urgent", 1, spec={"priority": 9})
        await sleep(60)
        assert "train-0" not in live.placement()
        live.remove("urgent-0")
        submit(live, context, "train", 1)
        await sleep(40)
        set_phase(live, "train-0", "Running")
        await sleep(5)

        assert observed(context) == (1, pytest.approx(100, abs=2))
