"""Objects of another team, which cannot affect a job that does not select the pool `elsewhere`."""

from tests.support.builders.lives import LONG_AGO, condition, rejected, running, stored, waiting
from tests.support.builders.queued_jobs import GPU, api_object, gpu_node, pod_spec
from tests.support.builders.statuses import at

TAINT = {"key": "elsewhere", "effect": "NoSchedule"}
PLACEMENT = {
    "nodeSelector": {"team": "elsewhere"},
    "tolerations": [{"key": "elsewhere", "operator": "Exists"}],
}
EXCLUSIVE = {"alpha.jobset.sigs.k8s.io/exclusive-topology": "rack"}


def other_node(name, gpus=1, **labels):
    """Return a node that is too small for the job even if that left its pool."""
    node = gpu_node(name, team="elsewhere", **labels)
    node["metadata"]["labels"]["pool"] = "elsewhere"
    node["metadata"] |= {"uid": f"uid-{name}", "creationTimestamp": at(-9_000)}
    node["status"]["capacity"] |= {GPU: str(gpus), "cpu": "2"}
    node["spec"] = {"taints": [TAINT]}
    return node


def other_pod(name, namespace, gpus=1, *, status=None, **spec):
    status = status or rejected(LONG_AGO)
    spec = pod_spec(gpus, **PLACEMENT | spec)
    return stored("v1", "Pod", name, spec, status=status, namespace=namespace)


def other_workload(version, kind, name, namespace, spec, **metadata):
    return stored(version, kind, name, spec, namespace=namespace, **metadata)


def exclusive_job_set(namespace, pods=2, gpus=1, **spec):
    job = {"parallelism": pods, "completions": pods, "template": {"spec": pod_spec(gpus, **spec)}}
    jobs = {"replicatedJobs": [{"name": "workers", "template": {"spec": job}}]}
    version = "jobset.x-k8s.io/v1alpha2"
    return other_workload(version, "JobSet", "slices", namespace, jobs, annotations=EXCLUSIVE)


def _template(gpus=1, **spec):
    return {"template": {"metadata": {"labels": {"app": "x"}}, "spec": pod_spec(gpus, **spec)}}


def broken_node(_namespace):
    return [other_node("broken", 0, **{"nvidia.com/gpu.present": "true"})]


def unhealthy_devices(_namespace):
    node = other_node("unhealthy", 2)
    node["status"]["allocatable"] = node["status"]["capacity"] | {GPU: "1"}
    return [node]


def cordoned_node(_namespace):
    node = other_node("cordoned")
    cordon = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}
    node["spec"] = {"unschedulable": True, "taints": [TAINT, cordon]}
    return [node]


def lost_node(namespace):
    node = other_node("lost")
    node["spec"]["taints"] = [
        TAINT,
        {"key": "node.kubernetes.io/unreachable", "effect": "NoExecute"},
    ]
    node["status"]["conditions"] = [condition("Ready", "Unknown", LONG_AGO)]
    pod = other_pod("ghost", namespace, status=running(LONG_AGO), nodeName="lost")
    pod["metadata"]["deletionTimestamp"] = LONG_AGO
    return [node, pod]


def plugin_kept_off(_namespace):
    spec = {"selector": {"matchLabels": {"app": "x"}}}
    spec |= _template(0, nodeSelector={"team": "elsewhere"}, restartPolicy="Always")
    spec["template"]["spec"]["containers"][0].pop("resources")
    name = "amdgpu-device-plugin"
    return [other_node("unplugged", 0), other_workload("apps/v1", "DaemonSet", name, "amd", spec)]


def stuck_pods(namespace):
    return [other_pod(f"stuck-{index}", namespace, 8) for index in range(3)]


def racing_pods(namespace):
    """These fit their own pool only in some orders."""
    nodes = [other_node(f"raced-{index}", 2) for index in range(2)]
    sizes = enumerate((1, 1, 2))
    return [*nodes, *(other_pod(f"racer-{index}", namespace, gpus) for index, gpus in sizes)]


def preempting_pod(namespace):
    victim = other_pod("victim", namespace, status=running(LONG_AGO), nodeName="contested")
    urgent = other_pod("urgent", namespace, status={"phase": "Pending"}, priority=1000)
    return [other_node("contested"), victim, urgent]


def host_port_conflict(namespace):
    pods = [
        other_pod("listener", namespace, 0, status=running(LONG_AGO), nodeName="ported"),
        other_pod("second-listener", namespace, 0),
    ]
    for pod in pods:
        pod["spec"]["containers"][0]["ports"] = [{"containerPort": 80, "hostPort": 80}]
    return [other_node("ported"), *pods]


def unknown_scheduler(namespace):
    return [other_pod("exotic", namespace, status={"phase": "Pending"}, schedulerName="exotic")]


def missing_claim(namespace):
    volume = {"name": "data", "persistentVolumeClaim": {"claimName": "gone"}}
    return [other_pod("claimless", namespace, volumes=[volume])]


def gated_pod(namespace):
    gates = [{"name": "example.com/hold"}]
    return [other_pod("gated", namespace, status={"phase": "Pending"}, schedulingGates=gates)]


def gang_without_group(namespace):
    pod = other_pod("groupless", namespace, schedulerName="volcano")
    pod["metadata"]["annotations"] = {"scheduling.k8s.io/group-name": "gone"}
    return [pod]


def hidden_share(namespace):
    pod = other_pod("fraction", namespace, 0, schedulerName="kai-scheduler")
    pod["metadata"]["annotations"] = {"gpu-fraction": "0.5"}
    return [pod]


def exclusive_topology(namespace):
    return [other_node("slice", 2), exclusive_job_set(namespace, **PLACEMENT)]


def missing_runtime(namespace):
    spec = {"runtimeRef": {"name": "torch"}}
    return [other_workload("trainer.kubeflow.org/v1alpha1", "TrainJob", "tune", namespace, spec)]


def unknown_workload(namespace):
    return [other_workload("example.com/v1", "Trainer", "odd", namespace, _template(**PLACEMENT))]


def invalid_workload(namespace):
    spec = {"parallelism": "many"} | _template(**PLACEMENT)
    return [other_workload("batch/v1", "Job", "invalid", namespace, spec)]


def invalid_pods(namespace):
    bound = other_pod("invalid-bound", namespace, "lots", status=running(LONG_AGO), nodeName="host")
    return [other_node("host"), bound, other_pod("invalid-pending", namespace, "lots")]


def invalid_node(_namespace):
    return [other_node("invalid", "lots")]


def invalid_storage(namespace):
    request = {"resources": {"requests": {"storage": "lots"}}}
    volume = api_object("v1", "PersistentVolume", "odd", {"capacity": 7}, uid="uid-volume")
    return [other_workload("v1", "PersistentVolumeClaim", "odd", namespace, request), volume]


def invalid_quota(_namespace):
    return [other_workload("v1", "ResourceQuota", "odd", "third-team", {"hard": {GPU: "lots"}})]


def namesakes(namespace):
    names = ("cluster-autoscaler-dashboard", "karpenter-docs", "kube-scheduler-simulator")
    names += ("kueue-viewer", "jobset-demo", "nvidia-device-plugin-test")
    status = waiting(LONG_AGO, "CrashLoopBackOff", phase="Running", restartCount=40)
    pods = [other_pod(f"{name}-0", namespace, 0, status=status, nodeName="dev") for name in names]
    return [other_node("dev"), *pods]


BYSTANDERS = (
    *(broken_node, unhealthy_devices, cordoned_node, lost_node, plugin_kept_off),
    *(stuck_pods, racing_pods, preempting_pod, host_port_conflict),
    *(unknown_scheduler, missing_claim, gated_pod, gang_without_group, hidden_share),
    *(exclusive_topology, missing_runtime, unknown_workload),
    *(invalid_workload, invalid_pods, invalid_node, invalid_storage, invalid_quota, namesakes),
)
"""Each takes the namespace of its objects, which may be the job's own."""
