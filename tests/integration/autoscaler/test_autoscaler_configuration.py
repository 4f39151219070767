"""How the autoscaler combines its flags and files with what the provider reports."""

import pytest
from msgspec.structs import replace

from springtide.engine.scaleup.inputs import ScaleUpLimits
from springtide.engine.scaleup.quotas import CapacityQuota
from springtide.wire.config.nodegroups import TemplateEntry
from springtide.wire.providers.groups import describe_group
from tests.support.fakes.cloud import Pool
from tests.support.harness.autoscaler import AutoscaledCluster


@pytest.mark.virtual_time
async def test_a_device_limit_that_matches_no_group_is_reported_once():
    cluster = AutoscaledCluster(a=Pool())
    quotas = tuple(CapacityQuota(limits=((name, 64),)) for name in ("nvidia-a100", "NVIDIA", "cpu"))
    cluster.start(limits=ScaleUpLimits(quotas=quotas))

    await cluster.run(100)

    (entry,) = (entry for entry in cluster.logs if entry.get("reason") == "UnmatchedLimit")
    assert "--gpu-total=nvidia-a100 matches no group" in entry["message"]
    assert "NVIDIA" in entry["message"]


@pytest.mark.virtual_time
async def test_a_template_that_the_provider_completed_is_used_and_it_receives_the_requests():
    cluster, requests = AutoscaledCluster(a=Pool()), []
    list_groups = cluster.cloud.groups
    template = TemplateEntry(
        labels={"pool": "a", "tier": "gold"}, capacity={"cpu": "32", "memory": "128Gi"}
    )

    async def groups(nodes):
        (group,) = await list_groups(nodes)
        return [replace(group, group=describe_group("a", (0, 9), template), is_configured=True)]

    async def increase_size_for(_group, count, amounts):
        requests.append((count, [pod["nvidia.com/gpu"] for pod in amounts]))

    cluster.cloud.groups, cluster.cloud.increase_size_for = groups, increase_size_for
    cluster.deploy("web", 1, nodeSelector={"tier": "gold"})
    cluster.start()

    await cluster.run(10)

    assert requests == [(1, [1])]
