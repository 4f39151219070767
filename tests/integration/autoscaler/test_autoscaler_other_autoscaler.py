"""The autoscaler beside a Cluster Autoscaler, whose clock is years behind."""

import json

import pytest

from springtide.edge.cluster import ClusterUnreachableError, ForbiddenError
from springtide.wire.autoscaler_status import decode_status
from tests.support.fakes.cloud import Pool, timestamp
from tests.support.harness.autoscaler import NODE_KIND, AutoscaledCluster

pytestmark = pytest.mark.virtual_time

LEASES, CONFIG_MAPS = ("coordination.k8s.io", "leases"), ("", "configmaps")
NAMESPACE, LEASE, STATUS = "kube-system", "cluster-autoscaler", "cluster-autoscaler-status"
SETTINGS = {"other_leases": ((NAMESPACE, LEASE),), "scan_s": 10}


async def run_beside(cluster, seconds, groups=("a",), status_lag_s=0):
    """Renew the other autoscaler's Lease and, unless `groups` is None, its status."""
    store = cluster.store
    for kind, name in ((LEASES, LEASE), (CONFIG_MAPS, STATUS)):
        if not store.list_objects(kind):
            store.create(kind, NAMESPACE, {"metadata": {"name": name}})
    for _ in range(seconds // 5):
        now_s = 1e9 + cluster.wall_clock.monotonic_s()
        spec = {"holderIdentity": "ca-0", "leaseDurationSeconds": 40, "renewTime": timestamp(now_s)}
        store.merge(LEASES, NAMESPACE, LEASE, {"spec": spec})
        if groups is not None:
            status = {
                "clusterWide": {"health": {"lastProbeTime": timestamp(now_s - status_lag_s)}},
                "nodeGroups": [{"name": name} for name in groups],
            }
            store.merge(CONFIG_MAPS, NAMESPACE, STATUS, {"data": {"status": json.dumps(status)}})
        await cluster.run(5)


def fail_lease_reads(cluster, error):
    async def read_lease(*_):
        raise error

    cluster.cluster.read_lease = read_lease


async def test_nothing_changes_until_the_other_lease_has_been_idle_for_its_duration():
    cluster = AutoscaledCluster(a=Pool(target=1))
    await run_beside(cluster, 130)
    (node,) = cluster.store.list_objects(NODE_KIND)
    taint = {"key": "ToBeDeletedByClusterAutoscaler", "value": "1", "effect": "NoSchedule"}
    cluster.store.merge(NODE_KIND, "", node["metadata"]["name"], {"spec": {"taints": [taint]}})
    cluster.deploy("web", 40)
    cluster.start(**SETTINGS)
    await run_beside(cluster, 120)
    await cluster.run(25)
    assert (cluster.cloud.calls, len(cluster.tainted), cluster.status.writer) == ([], 1, "")
    (event,) = cluster.events("OtherAutoscalerActive")
    assert "(ca-0) holds Lease kube-system/cluster-autoscaler, and it manages group a" in event
    (stored,) = cluster.store.list_objects(CONFIG_MAPS)
    assert decode_status(stored["data"]["pausedStatus"], "").message == event

    await cluster.run(60)
    assert cluster.targets["a"] > 1
    assert (cluster.tainted, cluster.status.writer) == (set(), "springtide")
    assert set(cluster.store.list_objects(CONFIG_MAPS)[0]["data"]) == {
        "status",
        "groups",
        "templates",
        "ownInstances",
    }


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("other", "settings", "acts"),
    [
        ({"groups": ["b"]}, {"status_config_map": "own"}, True),
        ({"groups": ["b"]}, {}, False),
        ({"groups": ["b"], "status_lag_s": 600}, {"status_config_map": "own"}, False),
        ({"groups": ["b", "MachinePool/default/a"]}, {"status_config_map": "own"}, False),
        ({"groups": []}, {"status_config_map": "own"}, False),
        ({"groups": None}, {"status_config_map": "own"}, False),
    ],
)
async def test_only_groups_known_to_differ_are_scaled(other, settings, acts):
    cluster = AutoscaledCluster(a=Pool())
    cluster.deploy("web", 1)
    await run_beside(cluster, 5, **other)
    cluster.start(**SETTINGS, **settings)
    await run_beside(cluster, 60, **other)
    assert cluster.targets == {"a": int(acts)}


async def test_a_dry_run_plans_beside_the_other_autoscaler():
    cluster = AutoscaledCluster(a=Pool())
    cluster.deploy("web", 1)
    cluster.start(**SETTINGS, is_dry_run=True)
    await run_beside(cluster, 30)
    assert "would_scale_up" in {entry["event"] for entry in cluster.logs}


async def test_the_status_stands_in_for_a_forbidden_lease():
    cluster = AutoscaledCluster(a=Pool())
    fail_lease_reads(cluster, ForbiddenError("forbidden"))
    cluster.deploy("web", 1)
    await run_beside(cluster, 5)
    cluster.start(**SETTINGS)
    await run_beside(cluster, 120)
    assert cluster.targets == {"a": 0}
    await cluster.run(90)
    assert cluster.targets == {"a": 1}
    assert len(cluster.events("OtherAutoscalerUnknown")) == 1


async def test_a_failing_lease_request_pauses_the_autoscaler():
    cluster = AutoscaledCluster(a=Pool())
    fail_lease_reads(cluster, ClusterUnreachableError("cut"))
    cluster.deploy("web", 1)
    cluster.start(**SETTINGS)
    await cluster.run(60)
    assert cluster.targets == {"a": 0}


async def write_status_alone(cluster, seconds, lag_s):
    """Do as an autoscaler without leader election."""
    if not cluster.store.list_objects(CONFIG_MAPS):
        cluster.store.create(CONFIG_MAPS, NAMESPACE, {"metadata": {"name": STATUS}})
    for _ in range(seconds // 5):
        health = {"lastProbeTime": timestamp(cluster.wall_clock.unix_s() - lag_s)}
        status = {"clusterWide": {"health": health}, "nodeGroups": [{"name": "a"}]}
        cluster.store.merge(
            CONFIG_MAPS, NAMESPACE, STATUS, {"data": {"status": json.dumps(status)}}
        )
        await cluster.run(5)


@pytest.mark.parametrize("has_old_lease", [False, True])
async def test_an_autoscaler_without_a_lease_is_noticed_by_its_status(has_old_lease):
    cluster = AutoscaledCluster(a=Pool())
    await run_beside(cluster, 5 * has_old_lease, groups=None)
    if not has_old_lease:
        cluster.store.delete(LEASES, NAMESPACE, LEASE, {})
    cluster.deploy("web", 1)
    await write_status_alone(cluster, 5, lag_s=0)
    cluster.start(**SETTINGS)

    await write_status_alone(cluster, 120, lag_s=0)
    assert cluster.targets == {"a": 0}
    assert "writes ConfigMap kube-system/" in cluster.events("OtherAutoscalerActive")[-1]
    await cluster.run(80)

    assert cluster.targets == {"a": 1}


async def test_the_old_status_of_a_removed_autoscaler_delays_nothing():
    cluster = AutoscaledCluster(a=Pool())
    await write_status_alone(cluster, 5, lag_s=3600)
    cluster.deploy("web", 1)
    cluster.start(**SETTINGS)

    await cluster.run(5)

    assert cluster.targets == {"a": 1}
