"""The autoscaler exports how long device pods wait."""

import pytest

from tests.support.fakes.cloud import Pool
from tests.support.harness.autoscaler import AutoscaledCluster


@pytest.mark.parametrize(("memory_mib", "expected_s"), [(8000, []), (900_000, [1000])])
@pytest.mark.virtual_time
async def test_a_wait_lasts_only_if_no_scale_up_helps(memory_mib, expected_s):
    cluster = AutoscaledCluster(a=Pool())
    cluster.deploy("chat", 1, memory_mib)
    cluster.start()

    await cluster.run(1000)

    (waits,) = cluster.context.metrics.pod_waits.collect()
    assert [sample.value for sample in waits.samples] == pytest.approx(expected_s, abs=30)
