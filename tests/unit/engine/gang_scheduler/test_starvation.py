"""Later jobs stop overtaking a job that has waited for `starvation-timeout`."""

import pytest
from msgspec.structs import replace

from springtide.model.npu import ASCEND_910 as NPU
from tests.unit.engine.gang_scheduler.test_fair_share import HIGH, cluster_of, running


def protected(size, timeout_s=1, **queues):
    cluster = cluster_of(size, **queues)
    cluster.config = replace(cluster.config, starvation_s=timeout_s)
    return cluster


def stream(cluster, large, *, chips, lifetime, **small):
    """Start a small job in every cycle, and return whether the large job has run."""
    for step in range(2 * lifetime + 8):
        cluster.delete_pods(f"small{step - lifetime:02}")
        cluster.add_job(f"small{step:02}", chips=chips, **small)
        cluster.cycle()
        cluster.add_job("large", **large)
    return running(cluster, "large") > 0


@pytest.mark.exhaustive
@pytest.mark.parametrize("timeout_s", [0, 3])
@pytest.mark.parametrize(
    ("nodes", "large", "chips", "queues"),
    [
        (3, {"size": 3}, 8, {}),
        (1, {}, 1, {}),
        (1, {"chips": {"cpu": 192}}, {"cpu": 1}, {}),
        (4, {"size": 2}, 8, {"default": {"capability": {NPU: 16}}}),
    ],
    ids=["gang", "pod", "cpu", "queue limit"],
)
def test_a_stream_of_small_jobs_delays_a_large_one_until_the_timeout(
    nodes, large, chips, queues, timeout_s
):
    cluster = protected(nodes, timeout_s, **queues)

    assert stream(cluster, large, chips=chips, lifetime=2) == bool(timeout_s)


@pytest.mark.exhaustive
def test_a_job_may_set_its_own_timeout():
    large = {"annotations": {"volcano.sh/sla-waiting-time": "3s"}}

    assert stream(protected(1, 0), large, chips=1, lifetime=2)


@pytest.mark.exhaustive
def test_a_job_within_its_share_is_protected_from_another_queue():
    cluster = protected(1, default={"deserved": {NPU: 8}}, other={"reclaimable": False})

    assert stream(cluster, {}, chips=1, lifetime=2, queue="other")


def test_only_the_emptiest_nodes_that_the_job_needs_are_held():
    cluster = protected(3)
    for index, chips in enumerate((4, 1, 2)):
        spec = {"nodeSelector": {"kubernetes.io/hostname": f"n0{index}"}}
        cluster.add_job(f"busy{index}", chips=chips, spec=spec)
    for name in ("large", "large2"):
        cluster.add_job(name)
    cluster.cycle()
    cluster.cycle()
    cluster.add_job("later", 8, chips=2, minMember=1)
    cluster.cycle()

    assert set(cluster.nodes_of("later")) == {"n00", "n02", None}


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("size", "busy", "later", "is_held"),
    [
        (3, {}, {}, True),
        (4, {}, {}, False),  # The gang never fits.
        (3, {"spec": HIGH}, {}, False),
        (3, {"kind": "ReplicaSet"}, {}, False),  # A service does not end.
        (3, {}, {"spec": HIGH}, False),
        (3, {}, {"queue": "quota"}, False),
        (3, {}, {"queue": "urgent"}, False),
    ],
)
def test_who_is_kept_off_the_nodes_of_a_starved_gang(size, busy, later, is_held):
    cluster = protected(3, quota={"deserved": {NPU: 8}}, urgent={"priority": 1})
    cluster.add_job("busy", spec=busy.get("spec"))
    owner = {"kind": busy.get("kind", "Job"), "name": "busy", "uid": "busy", "controller": True}
    cluster.pods["busy-0"]["metadata"]["ownerReferences"] = [owner]
    cluster.add_job("gang", size)
    cluster.cycle()
    cluster.cycle()
    cluster.add_job("later", **later)

    waiting = cluster.cycle().waiting

    assert running(cluster, "later") == (not is_held)
    assert not is_held or "the starved job default/gang" in waiting["default/later"].message


def test_a_leader_gets_its_workers_on_nodes_that_are_held():
    cluster = protected(2)
    group = {"minMember": 1, "minResources": {NPU: 16}}
    cluster.add_job("staged", 1, **group)
    cluster.cycle()
    cluster.add_job("gang", 2)
    cluster.cycle()
    cluster.cycle()
    cluster.add_job("staged", 2, **group)

    cluster.cycle()

    assert running(cluster, "staged") == 2
