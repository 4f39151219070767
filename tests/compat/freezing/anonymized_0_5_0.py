"""The scenarios of the snapshots that 0.5.0 anonymized for its supplement."""

from functools import partial

from tests.compat.freezing.builders import api_object, ready_node, write_snapshot
from tests.compat.freezing.writers_0_5_0 import FIXTURES, contested_node, held_node, marked_gang
from tests.compat.harness.fake_cluster import fake_cluster
from tests.compat.harness.objects import GPU, bound_pod, owner_reference, pending_pod


def write_anonymized(workspace, path, items, *files):
    with fake_cluster(workspace, items) as cluster:
        # The cluster adds the UIDs and the creation times.
        dump = workspace.list_file(cluster.all())
    write_snapshot(workspace, path, dump, *files, "--anonymize")


def write_gang_mark(workspace, path):
    write_anonymized(workspace, path, marked_gang())


def write_held_node(workspace, path):
    write_anonymized(workspace, path, held_node())


def write_eviction_flag(workspace, path, flag):
    write_anonymized(workspace, path, contested_node(flag), FIXTURES / "stored/gang-settings.yaml")


def write_hook(workspace, path, annotations):
    """A release has two Jobs that each need the whole node. One is a hook, and runs first."""
    template = {"spec": pending_pod("any", {GPU: "2"}, restartPolicy="Never")["spec"]}
    job = {"apiVersion": "batch/v1", "kind": "Job", "spec": {"template": template}}
    release = [
        job | {"metadata": {"name": "convert", "annotations": annotations}},
        job | {"metadata": {"name": "train"}},
    ]
    write_anonymized(workspace, path, [ready_node("n", {GPU: "2"})], workspace.list_file(release))


def write_operator_statuses(workspace, path):
    """Each workload's pod runs, so only the operator's status shows that it fails."""
    pod_spec = pending_pod("any", {GPU: "1"})["spec"]
    ray_cluster = {"headGroupSpec": {"template": {"spec": pod_spec}}}
    ray_job = api_object("ray.io/v1", "RayJob", "tune", "t") | {
        "spec": {"rayClusterSpec": ray_cluster, "submissionMode": "HTTPMode"},
        "status": {"jobDeploymentStatus": "Running", "jobStatus": "FAILED"},
    }
    applications = {"chat": {"status": "UNHEALTHY"}}
    ray_service = api_object("ray.io/v1", "RayService", "serve", "t") | {
        "spec": {"rayClusterConfig": ray_cluster},
        "status": {"activeServiceStatus": {"applicationStatuses": applications}},
    }
    inference = api_object("serving.kserve.io/v1beta1", "InferenceService", "embed", "t") | {
        "spec": {"predictor": pod_spec},
        "status": {"modelStatus": {"transitionStatus": "InvalidSpec"}},
    }
    head = {"ray.io/node-type": "head", "ray.io/group": "headgroup"}
    predictor = {"serving.kserve.io/inferenceservice": "embed", "component": "predictor"}
    items = [ready_node("n", {GPU: "4"})]
    for owner, labels in ((ray_job, head), (ray_service, head), (inference, predictor)):
        name = owner["metadata"]["name"]
        pod = bound_pod(f"{name}-0", {GPU: "1"}, "n", labels=labels)
        reference = owner_reference(owner["apiVersion"], owner["kind"], name)
        pod["metadata"]["ownerReferences"] = [reference]
        items += [owner, pod]
    write_anonymized(workspace, path, items)


WRITERS = {
    "stored/gang-mark.anonymised.json.gz": write_gang_mark,
    "stored/held-node.anonymised.json.gz": write_held_node,
    "stored/preempt.anonymised.json.gz": partial(write_eviction_flag, flag="preempt"),
    "stored/reclaim.anonymised.json.gz": partial(write_eviction_flag, flag="reclaim"),
    "stored/helm.anonymised.json.gz": partial(
        write_hook, annotations={"helm.sh/hook": "pre-install"}
    ),
    "stored/argo-cd.anonymised.json.gz": partial(
        write_hook, annotations={"argocd.argoproj.io/hook": "PreSync"}
    ),
    "stored/operators.anonymised.json.gz": write_operator_statuses,
}
