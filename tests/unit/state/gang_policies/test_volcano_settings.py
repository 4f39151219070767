"""Settings that are not honored are reported."""

from springtide.apps.gang.plan import plan_gangs
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.source import InputSource
from tests.support.harness.gang_cluster import GangCluster


def plan(cluster):
    decoded = decode([InputSource("cluster.json", cluster.dump().encode())], with_preferences=True)
    return plan_gangs(decoded, previous=DecodedInput(), policies=PlacementPolicies())


def test_each_setting_that_is_not_honored_is_reported():
    cluster = GangCluster("a")
    cluster.add_queue("plain", dequeueStrategy="traverse", type="kube")
    cluster.add_queue("q", dequeueStrategy="fifo", extendClusters=[{"name": "east"}])
    cluster.others["q"]["metadata"]["annotations"] = {"volcano.sh/nodegroup-resource-limits": "{}"}
    marks = {"volcano.sh/jdb-min-available": "1", "volcano.sh/numa-topology-policy": "none"}
    cluster.add_job("job", annotations=marks, labels={"volcano.sh/cooldown-time": "soon"})
    cluster.groups["job"]["spec"]["networkTopology"] = {"mode": "soft"}

    assert [(problem.object, problem.field) for problem in plan(cluster).problems] == [
        ("Queue/q", "spec.dequeueStrategy"),
        ("Queue/q", "spec.extendClusters"),
        ("Queue/q", 'metadata.annotations["volcano.sh/nodegroup-resource-limits"]'),
        ("PodGroup/default/job", "spec.networkTopology"),
        ("PodGroup/default/job", 'metadata.annotations["volcano.sh/jdb-min-available"]'),
        ("PodGroup/default/job", 'metadata.labels["volcano.sh/cooldown-time"]'),
    ]


def test_min_resources_that_are_free_leave_the_plan_complete():
    cluster = GangCluster("a", "b")
    cluster.add_job("leader", minResources={cluster.resource: 16})

    assert plan(cluster).fits
