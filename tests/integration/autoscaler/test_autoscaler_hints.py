"""`autoscaler --optimize cost` keeps its plan while the nodes start."""

import json

import pytest

from springtide.model.placement_hint import HINT_ANNOTATION
from tests.support.fakes.cloud import Pool
from tests.support.harness.autoscaler import AutoscaledCluster

OPTIMIZE = {"optimize_s": 60, "expanders": ("least-waste",)}


def tight_workload(*prices, **cheap):
    """Six cards hold these pods in pairs, but first fit needs eight."""
    cluster = AutoscaledCluster(cheap=Pool(**cheap), dear=Pool())
    for group, price in zip(cluster.documents[0]["groups"], prices, strict=False):
        group["price"] = price
    cluster.deploy("a", 6, 8000)
    cluster.deploy("b", 6, 16000)
    return cluster


def hints(cluster):
    return [json.loads(pod["metadata"]["annotations"][HINT_ANNOTATION]) for pod in cluster.pending]


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_neither_later_loops_nor_a_restart_add_nodes():
    cluster = tight_workload(1, 2, boot_s=600)
    process = cluster.start(**OPTIMIZE)
    await cluster.run(100)
    before = hints(cluster)

    process.cancel()
    cluster.start(**OPTIMIZE)
    await cluster.run(100)

    assert cluster.targets == {"cheap": 6, "dear": 0}
    assert hints(cluster) == before
    assert len({hint["slot"] for hint in before}) == 6


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_later_pods_share_the_nodes_that_are_starting():
    cluster = tight_workload(1, 2, boot_s=600)
    cluster.deploy("a", 0)
    cluster.start(**OPTIMIZE)

    for replicas in range(7):
        cluster.deploy("a", replicas, 8000)
        await cluster.run(35)

    assert cluster.targets == {"cheap": 6, "dear": 0}
    assert [hint["devices"] for hint in hints(cluster)] == [[0]] * 12


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_a_stock_out_moves_the_hints_to_another_group():
    cluster = tight_workload(1, 2, available=0, stock_out="error")
    cluster.start(**OPTIMIZE)

    await cluster.run(50)

    assert cluster.targets == {"cheap": 0, "dear": 6}
    assert {hint["group"] for hint in hints(cluster)} == {"dear"}


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_pods_run_even_if_the_scheduler_ignores_the_hints():
    cluster = tight_workload(1, 2)
    cluster.start(**OPTIMIZE)

    await cluster.run(400)

    assert (cluster.pending, cluster.targets) == ([], {"cheap": 8, "dear": 0})


@pytest.mark.virtual_time
async def test_a_missing_price_is_logged_and_does_not_stop_scale_up():
    cluster = tight_workload(1)
    cluster.start(**OPTIMIZE)

    await cluster.run(200)

    assert not cluster.pending
    assert any("needs a price for dear" in record.get("message", "") for record in cluster.logs)
