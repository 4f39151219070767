"""The situations of `fixtures/why-exit-codes.txt`, each named like its function.

The node `n` has two GPUs, and the job in question is `t/train`.
"""

from collections.abc import Sequence

import msgspec

from tests.compat.freezing.builders import aged, api_object, ready_node
from tests.compat.harness.clock import timestamp
from tests.compat.harness.objects import GPU, bound_pod, owner_reference, pending_pod

JOB_SET = "jobset.x-k8s.io/v1alpha2"
KUEUE = "kueue.x-k8s.io/v1beta1"
AGE_S = 60
"""Of all that has happened to the job. No controller is overdue this soon."""


class Situation(msgspec.Struct, frozen=True, kw_only=True):
    objects: Sequence[dict] = ()
    name: str = "job/train"
    manifest: dict | None = None
    """If there is one, it is passed in place of the name."""

    def cluster(self) -> list[dict]:
        (node,) = aged([ready_node("n", {GPU: "2"}, {"pool": "gpu"})], 3600)
        # The newest time in a file is its present.
        node["status"]["conditions"][0]["lastHeartbeatTime"] = timestamp()
        items = [node, *aged(self.objects, AGE_S)]
        for item in items:
            if metadata := item.get("metadata"):
                metadata.setdefault("uid", f"uid-{metadata['name']}")
                metadata.setdefault("creationTimestamp", timestamp(AGE_S))
        return items


def waiting_pod(gpus=2, **spec):
    return pending_pod("train-0", {GPU: str(gpus)}, **spec)


def placed_pod(**options):
    return bound_pod("train-0", {GPU: "2"}, "n", **options)


def unready_pod():
    pod = placed_pod(state={"running": {"startedAt": timestamp()}})
    pod["status"]["conditions"][1] |= {"status": "False", "lastTransitionTime": timestamp()}
    return pod


def holder():
    return bound_pod("holder", {GPU: "2"}, "n", priority=0)


def job_spec(pod):
    spec = {key: value for key, value in pod["spec"].items() if key != "nodeName"}
    return {"template": {"spec": spec | {"restartPolicy": "OnFailure"}}}


def job_with(pod, name="train", status=None):
    pod["metadata"]["ownerReferences"] = [owner_reference("batch/v1", "Job", name)]
    status = {"startTime": timestamp()} | (status or {"active": 1})
    return [api_object("batch/v1", "Job", name, "t", spec=job_spec(pod), status=status), pod]


def job_manifest(gpus=2):
    manifest = api_object("batch/v1", "Job", "train", "t", spec=job_spec(waiting_pod(gpus)))
    del manifest["metadata"]["uid"]
    return manifest


def true_condition(kind):
    return {"type": kind, "status": "True", "lastTransitionTime": timestamp()}


def crash_status(container):
    last_run = {"exitCode": 1, "startedAt": timestamp(), "finishedAt": timestamp()}
    return {
        "name": container,
        "ready": False,
        "restartCount": 4,
        "state": {"waiting": {"reason": "CrashLoopBackOff"}},
        "lastState": {"terminated": last_run},
    }


def growing_group():
    group = {"name": "gpu", "maxSize": 2, "nodeSelector": {"matchLabels": {"pool": "gpu"}}}
    return {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": [group]}


def running():
    return Situation(objects=job_with(placed_pod()))


def finished():
    pod = placed_pod(phase="Succeeded", state={"terminated": {"exitCode": 0}})
    status = {"succeeded": 1, "conditions": [true_condition("Complete")]}
    return Situation(objects=job_with(pod, status=status))


def failed():
    pod = placed_pod(phase="Failed", state={"terminated": {"exitCode": 1}})
    status = {"failed": 1, "conditions": [true_condition("Failed")]}
    return Situation(objects=job_with(pod, status=status))


def starting():
    pod = placed_pod(phase="Pending", state={"waiting": {"reason": "ContainerCreating"}})
    return Situation(objects=job_with(pod))


def image_is_missing():
    pod = placed_pod(phase="Pending", state={"waiting": {"reason": "ImagePullBackOff"}})
    return Situation(objects=job_with(pod))


def not_ready():
    pod = unready_pod()
    pod["spec"]["containers"][0]["readinessProbe"] = {"tcpSocket": {"port": 8000}}
    pod["status"]["containerStatuses"][0]["ready"] = False
    return Situation(objects=job_with(pod))


def device_container_crashes():
    pod = unready_pod()
    pod["status"]["containerStatuses"] = [crash_status("main")]
    return Situation(objects=job_with(pod))


def only_sidecar_crashes():
    pod = unready_pod()
    pod["spec"]["containers"].append({"name": "uploader", "image": "uploader:1"})
    pod["status"]["containerStatuses"].append(crash_status("uploader"))
    return Situation(objects=job_with(pod))


def pending_pod_fits():
    pod = waiting_pod()
    pod["status"]["conditions"] = []
    return Situation(objects=job_with(pod))


def kueue_workload(name, **fields):
    pod_set = {"name": "main", "count": 1, **job_spec(waiting_pod())}
    spec = {"queueName": "team", "podSets": [pod_set]}
    return api_object(KUEUE, "Workload", f"job-{name}", "t", spec=spec, **fields)


def queued():
    """Kueue has given the queue's whole quota to `holder`."""
    flavor = {"name": "any", "resources": [{"name": GPU, "nominalQuota": "2"}]}
    quota = {"coveredResources": [GPU], "flavors": [flavor]}
    queue_spec = {"namespaceSelector": {}, "resourceGroups": [quota]}
    assignment = {"name": "main", "count": 1, "flavors": {GPU: "any"}, "resourceUsage": {GPU: "2"}}
    admitted = {
        "admission": {"clusterQueue": "gpus", "podSetAssignments": [assignment]},
        "conditions": [true_condition("QuotaReserved"), true_condition("Admitted")],
    }
    job = job_manifest()
    job["metadata"]["labels"] = {"kueue.x-k8s.io/queue-name": "team"}
    job["spec"]["suspend"] = True
    workload = kueue_workload("train")
    workload["metadata"]["ownerReferences"] = [owner_reference("batch/v1", "Job", "train")]
    objects = [
        api_object(KUEUE, "ResourceFlavor", "any", spec={}),
        api_object(KUEUE, "ClusterQueue", "gpus", spec=queue_spec),
        api_object(KUEUE, "LocalQueue", "team", "t", spec={"clusterQueue": "gpus"}),
        kueue_workload("holder", status=admitted),
        holder(),
        workload,
        job,
    ]
    return Situation(objects=objects)


def suspended():
    job = job_manifest()
    job["spec"]["suspend"] = True
    return Situation(objects=[job])


def waits_for_room():
    return Situation(objects=[holder(), *job_with(waiting_pod())])


def needs_new_nodes():
    return Situation(objects=[holder(), growing_group(), *job_with(waiting_pod())])


def preempts():
    return Situation(objects=[holder(), *job_with(waiting_pod(priority=1000))])


def never_fits():
    return Situation(objects=job_with(waiting_pod(64)))


def incomplete():
    """The pod would fit, but its volume claim is not in the input."""
    volume = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
    pod = waiting_pod(volumes=[volume])
    pod["status"]["conditions"] = []
    return Situation(objects=job_with(pod))


def absent():
    return Situation(objects=[holder()])


def manifest_starts_now():
    return Situation(manifest=job_manifest())


def manifest_needs_new_nodes():
    return Situation(objects=[holder(), growing_group()], manifest=job_manifest())


def manifest_never_fits():
    return Situation(manifest=job_manifest(64))


def first_step_runs(later_gpus):
    labels = {
        "jobset.sigs.k8s.io/jobset-name": "train",
        "jobset.sigs.k8s.io/replicatedjob-name": "first",
        "jobset.sigs.k8s.io/job-index": "0",
    }
    job, pod = job_with(bound_pod("train-0", {GPU: "1"}, "n", labels=labels), "train-first-0")
    job["metadata"]["labels"] = labels
    job["metadata"]["ownerReferences"] = [owner_reference(JOB_SET, "JobSet", "train")]
    first = {"name": "first", "template": {"spec": job["spec"]}}
    later = {
        "name": "later",
        "template": {"spec": job_spec(waiting_pod(later_gpus))},
        "dependsOn": [{"name": "first", "status": "Complete"}],
    }
    job_set = api_object(JOB_SET, "JobSet", "train", "t", spec={"replicatedJobs": [first, later]})
    return Situation(objects=[job_set, job, pod], name="jobset/train")


def later_step_has_room():
    return first_step_runs(later_gpus=1)


def later_step_never_fits():
    return first_step_runs(later_gpus=64)


ALL = (
    running,
    finished,
    failed,
    starting,
    image_is_missing,
    not_ready,
    device_container_crashes,
    only_sidecar_crashes,
    pending_pod_fits,
    queued,
    suspended,
    waits_for_room,
    needs_new_nodes,
    preempts,
    never_fits,
    incomplete,
    absent,
    manifest_starts_now,
    manifest_needs_new_nodes,
    manifest_never_fits,
    later_step_has_room,
    later_step_never_fits,
)
