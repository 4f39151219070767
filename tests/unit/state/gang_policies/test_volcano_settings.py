"""Settings that are not honored, and evictions that end their victim, are reported."""

import pytest

from springtide.apps.gang.plan import plan_gangs
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.source import InputSource
from tests.support.harness.gang_cluster import GangCluster

IGNORE = {"rules": [{"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}]}
RESTART = {"policies": [{"event": "PodEvicted", "action": "RestartJob"}]}
ON_FAILURE = {"event": "PodFailed", "action": "TerminateJob"}
VOLCANO = "batch.volcano.sh/v1alpha1"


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


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("api", "spec", "status", "warning"),
    [
        (None, {}, {}, "no controller"),
        ("batch/v1", {}, {"failed": 4}, None),
        ("batch/v1", {}, {"failed": 5}, "backoffLimit"),
        ("batch/v1", {"backoffLimit": 0, "podFailurePolicy": IGNORE}, {}, None),
        ("batch/v1", {"backoffLimitPerIndex": 0}, {}, "backoffLimitPerIndex"),
        (VOLCANO, RESTART, {"retryCount": 1}, None),
        (VOLCANO, RESTART, {"retryCount": 2}, "maxRetry of 3"),
        (VOLCANO, {}, {"retryCount": 2}, None),
        (VOLCANO, {"policies": [{"events": ["*"], "action": "AbortJob"}]}, {}, "AbortJob"),
        (
            VOLCANO,
            {"policies": [*RESTART["policies"], ON_FAILURE]},
            {},
            "PodFailed is TerminateJob",
        ),
    ],
)
def test_an_eviction_that_ends_its_victim_is_reported(api, spec, status, warning):
    cluster = GangCluster("a", "b")
    cluster.add_job("low", 2)
    cluster.cycle()
    if api:
        template = {
            "template": {"spec": {"containers": cluster.pods["low-0"]["spec"]["containers"]}}
        }
        size = {"tasks": [{"name": "w", "replicas": 2, **template}]}
        cluster.others["low"] = {
            "apiVersion": api,
            "kind": "Job",
            "metadata": {"name": "low", "uid": "low"},
            "spec": spec | (size if api == VOLCANO else {"parallelism": 2, **template}),
            "status": status,
        }
        for pod in cluster.pods.values():
            pod["metadata"]["ownerReferences"] = cluster.groups["low"]["metadata"][
                "ownerReferences"
            ]
    cluster.add_job("high", spec={"priority": 1})

    report = plan(cluster)

    warnings = [problem.message for problem in report.problems if "for good" in problem.message]
    assert len(report.evictions) == 2
    assert bool(warnings) == bool(warning)
    assert all(warning in message for message in warnings)
