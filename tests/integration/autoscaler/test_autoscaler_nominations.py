"""Nominations make a scale-up plan come true under a scheduler that spreads pods."""

import pytest

from springtide.edge.cluster import InvalidObjectError
from tests.support.harness.autoscaler import POD_KIND
from tests.support.harness.whole_gpus import WholeGpuCluster, whole_gpu_pool


def mixed_sizes(**pool):
    cluster = WholeGpuCluster(a=whole_gpu_pool(**pool))
    cluster.deploy("one", 16, 1)
    cluster.deploy("whole", 2, 8)
    return cluster


def nominations(cluster):
    return {
        pod["metadata"]["name"]: node
        for pod in cluster.pending
        if (node := pod["status"].get("nominatedNodeName"))
    }


@pytest.mark.exhaustive
@pytest.mark.parametrize(("nominates", "nodes"), [(True, 4), (False, 6)])
@pytest.mark.virtual_time
async def test_small_pods_leave_room_for_large_ones_only_with_nominations(nominates, nodes):
    cluster = mixed_sizes()
    cluster.start(nominates_pods=nominates)

    await cluster.run(400)

    assert (cluster.pending, cluster.purchases) == ([], nodes)


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_pods_that_complement_each_other_are_paired_as_nodes_arrive_one_by_one():
    cluster = WholeGpuCluster(a=whole_gpu_pool())
    cluster.deploy("three", 4, 3)
    cluster.deploy("five", 4, 5)
    cluster.start()
    await cluster.run(20)
    for index, machine in enumerate(cluster.cloud.pools["a"].machines.values()):
        machine.registers_s += 15 * index

    await cluster.run(400)

    assert (cluster.pending, cluster.purchases) == ([], 4)


@pytest.mark.virtual_time
async def test_pods_of_one_size_are_not_nominated():
    cluster = WholeGpuCluster(a=whole_gpu_pool())
    cluster.deploy("web", 16, 1)
    cluster.start()

    await cluster.run(110)

    assert (len(cluster.pending), nominations(cluster)) == (16, {})


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_nominated_pods_keep_their_upcoming_nodes_after_a_restart():
    cluster = mixed_sizes(driver_s=600)
    process = cluster.start()
    await cluster.run(110)
    before = nominations(cluster)

    process.cancel()
    cluster.deploy("whole", 3, 8)
    cluster.start()
    await cluster.run(40)

    assert len(before) == 2
    assert before.items() <= nominations(cluster).items()
    assert cluster.purchases == 5


@pytest.mark.virtual_time
async def test_a_nomination_is_withdrawn_when_the_plan_does_not_need_it():
    cluster = mixed_sizes(driver_s=600)
    cluster.start()
    await cluster.run(110)
    assert nominations(cluster)
    cluster.is_scheduler_down = True

    cluster.deploy("one", 0)
    await cluster.run(40)

    assert nominations(cluster) == {}


@pytest.mark.virtual_time
async def test_a_nomination_by_the_scheduler_is_not_overwritten():
    cluster = mixed_sizes(driver_s=600)
    cluster.start()
    await cluster.run(110)
    pod = min(nominations(cluster))
    cluster.is_scheduler_down = True

    cluster.store.merge(POD_KIND, "default", pod, {"status": {"nominatedNodeName": "elsewhere"}})
    await cluster.run(70)

    assert nominations(cluster)[pod] == "elsewhere"


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_no_node_is_added_while_the_scheduler_has_yet_to_fill_the_new_ones():
    cluster = mixed_sizes(boot_s=0, driver_s=0)
    cluster.is_scheduler_down = True
    cluster.start()

    await cluster.run(200)

    assert cluster.purchases == 4


@pytest.mark.parametrize(
    ("message", "is_logged"),
    [("may not be set on pods that are already bound to a node", False), ("denied", True)],
)
@pytest.mark.virtual_time
async def test_a_rejected_nomination_is_logged_unless_the_pod_is_bound(message, is_logged):
    async def reject(*_):
        raise InvalidObjectError(message)

    cluster = mixed_sizes()
    cluster.cluster.patch_status = reject
    cluster.start()

    await cluster.run(110)

    assert any(entry["event"] == "nominations_not_written" for entry in cluster.logs) == is_logged
