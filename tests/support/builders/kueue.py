"""Kueue's objects and the jobs that wait for it. The namespace is `ml`."""

GROUP = "kueue.x-k8s.io"
GPU = "nvidia.com/gpu"
GATE = f"{GROUP}/admission"


def kueue_object(kind, name, spec=None, *, status=None, version="v1beta2", **metadata):
    if kind in {"LocalQueue", "Workload"}:
        metadata.setdefault("namespace", "ml")
    body = {
        "apiVersion": f"{GROUP}/{version}",
        "kind": kind,
        "metadata": {"name": name, **metadata},
    }
    return body | {"spec": spec or {}} | ({"status": status} if status else {})


def flavor(name, **spec):
    """Return a flavor for the nodes with the label `pool=<name>`."""
    return kueue_object("ResourceFlavor", name, {"nodeLabels": {"pool": name}, **spec})


def resource_groups(quotas, resource=GPU):
    """Return one group from each flavor's nominal quota, or from a map of its fields."""
    flavors = [
        {
            "name": name,
            "resources": [
                {
                    "name": resource,
                    **(quota if isinstance(quota, dict) else {"nominalQuota": quota}),
                }
            ],
        }
        for name, quota in quotas.items()
    ]
    return [{"coveredResources": [resource], "flavors": flavors}]


def queue(name, quotas, *, status=None, **spec):
    """Return a ClusterQueue, and a LocalQueue of the same name."""
    spec = {"namespaceSelector": {}, "resourceGroups": resource_groups(quotas), **spec}
    return [
        kueue_object("ClusterQueue", name, spec, status=status),
        kueue_object("LocalQueue", name, {"clusterQueue": name}),
    ]


def cohort(name, parent="", quotas=None):
    groups = resource_groups(quotas) if quotas else []
    return kueue_object("Cohort", name, {"parentName": parent, "resourceGroups": groups})


def template(gpus, *, requests=None, metadata=None, **spec):
    resources = {"limits": {GPU: gpus, **(requests or {})}}
    containers = [{"name": "main", "image": "app", "resources": resources}]
    spec = {"containers": containers, "restartPolicy": "Never", **spec}
    return {"metadata": metadata or {}, "spec": spec}


def job(name, queue_name, pods=1, gpus=1, *, metadata=None, labels=None, pod=None):
    """Return the manifest of a Job; `pod` has further arguments of `template`."""
    labels = {f"{GROUP}/queue-name": queue_name} | (labels or {}) if queue_name else {}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name, "namespace": "ml", "labels": labels, **(metadata or {})},
        "spec": {"parallelism": pods, "suspend": True, "template": template(gpus, **(pod or {}))},
    }


def with_requests(manifest):
    """Repeat a Job's limits as its requests."""
    resources = manifest["spec"]["template"]["spec"]["containers"][0]["resources"]
    resources["requests"] = dict(resources["limits"])
    return manifest


def workload(name, queue_name, pods=1, gpus=1, *, kind="Job", minute=0, status=None, **spec):
    """Return the stored Workload of the job `name`, whose UID is `uid-<name>`."""
    pod_sets = [{"name": "main", "count": pods, "template": template(gpus)}]
    return kueue_object(
        "Workload",
        f"job-{name}",
        {"queueName": queue_name, "podSets": pod_sets, **spec},
        status=status,
        uid=f"uid-job-{name}",
        creationTimestamp=f"2026-03-01T10:{minute:02}:00Z",
        ownerReferences=[{"kind": kind, "name": name, "uid": f"uid-{name}", "controller": True}],
    )


def running(name, queue_name, flavor_name, pods=1, gpus=1, *, status=None, **spec):
    """Return an admitted Workload."""
    assignment = {
        "name": "main",
        "count": pods,
        "flavors": {GPU: flavor_name},
        "resourceUsage": {GPU: str(pods * gpus)},
    }
    admitted = {
        "admission": {"clusterQueue": queue_name, "podSetAssignments": [assignment]},
        "conditions": [{"type": name, "status": "True"} for name in ("QuotaReserved", "Admitted")],
    }
    return workload(name, queue_name, pods, gpus, status=admitted | (status or {}), **spec)


def rejected(message):
    """Return the status of a Workload for which Kueue has found no quota."""
    condition = {"type": "QuotaReserved", "status": "False", "reason": "Pending"}
    return {"conditions": [condition | {"message": message}]}


def configuration(version="v1beta2", **fields):
    return {"apiVersion": f"config.{GROUP}/{version}", "kind": "Configuration", **fields}
