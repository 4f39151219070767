"""An error affects only its scope, and the status and a metric name that scope and its class."""

import pytest

from springtide.engine.scaledown.inputs import ScaleDownOptions
from springtide.model.provider import ErrorClass
from tests.support.fakes.cloud import Pool
from tests.support.harness.autoscaler import AutoscaledCluster

pytestmark = pytest.mark.virtual_time

WHOLE = 20_000
QUICK = {"boot_s": 5, "driver_s": 5}
EAGER = {
    "scan_s": 10,
    "scale_down": ScaleDownOptions(unneeded_s=20, recheck_s=5),
    "delay_after_add_s": 0,
}


@pytest.mark.exhaustive
@pytest.mark.parametrize("readable_s", [0, 15])
async def test_unreadable_group_is_frozen_while_others_scale_up_and_down(readable_s):
    cluster = AutoscaledCluster(a=Pool(target=2, **QUICK), b=Pool(**QUICK))
    cluster.start(**EAGER)
    await cluster.run(readable_s)
    cluster.cloud.pools["a"].read_error = ErrorClass.UNAVAILABLE
    await cluster.run(60)
    assert (cluster.targets, cluster.tainted) == ({"a": 2, "b": 0}, set())

    cluster.deploy("web", 3, WHOLE)
    await cluster.run(30)
    assert (cluster.targets, cluster.pending) == ({"a": 2, "b": 1}, [])
    assert (cluster.problems, cluster.status.message) == ({("NodeGroup", "a", "Unavailable")}, "")
    cluster.deploy("web", 0)
    await cluster.run(60)
    assert cluster.targets == {"a": 2, "b": 0}

    cluster.cloud.pools["a"].read_error = None
    await cluster.run(60)
    assert (cluster.targets, cluster.problems) == ({"a": 0, "b": 0}, set())


async def test_nodes_that_a_frozen_group_still_delivers_are_not_bought_again():
    cluster = AutoscaledCluster(a=Pool(boot_s=100, driver_s=5), b=Pool(**QUICK))

    async def freeze():
        cluster.cloud.pools["a"].read_error = ErrorClass.THROTTLED if cluster.cloud.calls else None

    cluster.cloud.around_call = freeze
    cluster.deploy("web", 2, WHOLE)
    cluster.start(**EAGER)

    await cluster.run(130)

    assert (cluster.cloud.calls, cluster.pending) == ([("a", 2)], [])


async def test_outage_of_the_provider_is_a_problem_of_the_cluster():
    cluster = AutoscaledCluster(a=Pool())
    cluster.cloud.is_down = True
    cluster.start()

    await cluster.run(5)

    assert cluster.problems == {("Cluster", "", "Failed")}
