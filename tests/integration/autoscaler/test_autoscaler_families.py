"""The controller scales groups of every device family."""

import asyncio

import pytest

from springtide.state.registry import default_device_config
from tests.support.builders.families import SAMPLES
from tests.support.fakes.cloud import Pool
from tests.support.harness.autoscaler import (
    POD_KIND,
    TICK_S,
    UNSCHEDULABLE,
    AutoscaledCluster,
)


@pytest.mark.parametrize("name", SAMPLES)
@pytest.mark.virtual_time
@pytest.mark.sampled
async def test_a_group_scales_up_once_despite_a_slow_driver_and_returns_to_zero(name):
    sample = SAMPLES[name]
    pool = Pool(
        target=1, boot_s=0, driver_s=0, registered_node=lambda node, _: sample.node_object(node)
    )
    cluster = AutoscaledCluster(a=pool)
    cluster.documents = [default_device_config()]
    cluster.start()
    await cluster.run(40)

    pool.driver_s = 120
    pods = [f"p{index}" for index in range(2 * sample.per_node + 1)]
    for pod in pods:
        status = {"phase": "Pending", "conditions": [UNSCHEDULABLE]}
        cluster.store.create(POD_KIND, "default", sample.pod_object(pod) | {"status": status})
    # The scheduler of the harness knows only NVIDIA, so the pods stay pending.
    for _ in range(180 // TICK_S):
        cluster.cloud.tick()
        await asyncio.sleep(TICK_S)
    assert cluster.cloud.calls == [("a", 2)]

    for pod in pods:
        cluster.store.delete(POD_KIND, "default", pod, {})
    await cluster.run(800)
    assert cluster.targets == {"a": 0}
