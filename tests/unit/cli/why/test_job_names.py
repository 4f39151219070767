"""A job is listed under the name that its owner gave it, with the verdict that it gets by name."""

import pytest

from tests.support.builders.queued_jobs import api_object, gpu_node, pod_spec
from tests.support.builders.statuses import NOON, stored_pod
from tests.support.harness.reports import Reports

RAY = {"headGroupSpec": {"template": {"spec": pod_spec(8)}}}
JOB = {"template": {"spec": pod_spec(8)}}
JOB_SET = {"replicatedJobs": [{"name": "node", "template": {"spec": JOB}}]}


def stored(version, kind, name, spec):
    metadata = {"namespace": "default", "uid": f"uid-{kind}-{name}", "creationTimestamp": NOON}
    return api_object(version, kind, name, spec, **metadata)


def chain(*objects):
    """Return copies of the objects, each owned by the one before it."""
    owned = [objects[0]]
    for item in objects[1:]:
        owner = {key: owned[-1]["metadata"][key] for key in ("name", "uid")}
        owner |= {"kind": owned[-1]["kind"], "controller": True}
        owned.append(item | {"metadata": item["metadata"] | {"ownerReferences": [owner]}})
    return owned


POD, DRIVER = stored_pod("waits"), stored_pod("driver", 0, node="a")
CLUSTER = stored("ray.io/v1", "RayCluster", "x-5g9lp", RAY)
RAY_JOB = stored("ray.io/v1", "RayJob", "x", {"rayClusterSpec": RAY})
SPARK = stored("sparkoperator.k8s.io/v1beta2", "SparkApplication", "x", {})
TRAIN = chain(
    stored("trainer.kubeflow.org/v1alpha1", "TrainJob", "x", {"runtimeRef": {"name": "torch"}}),
    stored("jobset.x-k8s.io/v1alpha2", "JobSet", "x", JOB_SET),
    stored("batch/v1", "Job", "x-node-0", JOB),
    POD,
)
SERVICE = stored("ray.io/v1", "RayService", "x", {"rayClusterConfig": RAY})
CASES = {
    "Ray service": ("RayService/default/x", chain(SERVICE, CLUSTER, POD)),
    "Ray job": ("RayJob/default/x", chain(RAY_JOB, CLUSTER, POD)),
    "submitter": ("RayJob/default/x", chain(RAY_JOB, stored("batch/v1", "Job", "x", JOB), POD)),
    "cluster of its own": ("RayCluster/default/x-5g9lp", chain(CLUSTER, POD)),
    "train job": ("TrainJob/default/x", TRAIN),
    "executor": ("SparkApplication/default/x", chain(SPARK, DRIVER, POD)),
    "executor of an unread kind": ("SparkApplication/default/x", chain(SPARK, DRIVER, POD)[1:]),
}
FULL = [gpu_node("a"), stored_pod("other", node="a")]


@pytest.mark.parametrize(("label", "objects"), CASES.values(), ids=CASES)
def test_a_listed_job_has_its_owners_name_and_verdict(label, objects, tmp_path, capsys):
    reports = Reports(tmp_path, capsys)

    (listed,) = reports.json("why", [*FULL, *objects])[1]["waiting"]["jobs"]
    named = reports.job([*FULL, *objects], label)

    assert (listed["job"], listed["answer"]) == (label, named["answer"])
    assert "default/waits" in named["pending"]


@pytest.mark.parametrize(("node", "code"), [("", 1), ("a", 0)])
def test_the_pods_of_pods_count_at_any_depth(node, code, tmp_path, capsys):
    last = stored_pod("last", 9 if code else 1, node=node)
    objects = [gpu_node("a"), *chain(SPARK, DRIVER, stored_pod("middle", 0, node="a"), last)]

    assert Reports(tmp_path, capsys).text("why", objects, "sparkapplication/x")[0] == code
