"""A dry run cannot write, even where the code forgets to ask whether it may."""

import asyncio

import pytest

from springtide.apps.autoscaler.context import AutoscalerContext
from springtide.apps.autoscaler.dry_run import DryRunWriteError, read_only_provider
from springtide.runtime.controller import ControllerRunner
from tests.integration.autoscaler.test_autoscaler_companion import cluster_on, serve, warm
from tests.support.fakes.cloud import Pool
from tests.support.harness.autoscaler import AutoscaledCluster

pytestmark = pytest.mark.virtual_time


@pytest.mark.parametrize(
    ("cloud", "call"), [("aks", "create"), ("karpenter", "create"), ("own", "increase a by 1")]
)
async def test_write_without_its_guard_is_refused_and_reported_as_a_bug(monkeypatch, cloud, call):
    running = Pool(target=1, boot_s=0, driver_s=0)
    cluster = AutoscaledCluster(a=running) if cloud == "own" else warm(cluster_on(cloud))
    cluster.deploy("large", 1, 900_000)
    await serve(cluster, 4, seconds=10)
    version = cluster.store.version
    monkeypatch.setattr(AutoscalerContext, "may_write", True)

    cluster.start(is_dry_run=True)
    await asyncio.sleep(10)

    assert cluster.store.version == version
    bugs = "".join(entry["traceback"] for entry in cluster.logs if entry["event"] == "bug")
    for refused in (call, "patch_data", "record"):
        assert f"A dry run has tried to write: {refused}." in bugs


async def test_provider_of_a_dry_run_removes_nothing():
    cloud = AutoscaledCluster(a=Pool()).cloud
    provider = read_only_provider(cloud)
    (group,) = await provider.groups({})

    with pytest.raises(DryRunWriteError):
        await provider.decrease_target(group, 1)
    with pytest.raises(DryRunWriteError):
        await provider.delete_instances(group, ["a-0"])

    assert cloud.calls == []


@pytest.mark.parametrize(("role", "left"), [("leader", 0), ("dry run", 2), ("former leader", 2)])
async def test_only_the_leader_withdraws_placeholders(monkeypatch, role, left):
    is_leader = True
    monkeypatch.setattr(ControllerRunner, "is_leader", lambda _: is_leader)
    cluster = warm(cluster_on("aks"))
    cluster.groups.clear()  # Cluster Autoscaler is down.
    cluster.start()
    await serve(cluster, 6, seconds=10)

    if role == "dry run":
        cluster.process.cancel()
        cluster.start(is_dry_run=True)
    is_leader = role != "former leader"
    await serve(cluster, 2, seconds=70)

    assert len(cluster.placeholders) == left
