"""Valid API objects for validation tests; keyword arguments override fields."""

from typing import Any, Final

Json = dict[str, Any]

REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
BOUND: Final = {"pv.kubernetes.io/bind-completed": "yes"}
SCHEDULER_HEADER = {
    "apiVersion": "kubescheduler.config.k8s.io/v1",
    "kind": "KubeSchedulerConfiguration",
}


def node(**status: object) -> Json:
    allocatable = {"cpu": "4", "memory": "8Gi", "pods": "10", **status}
    return api_object("Node", "n1", labels={"zone": "a"}) | {"status": {"allocatable": allocatable}}


def pod(name: str = "p", *, requests: object = None, **spec: object) -> Json:
    """Return a pending pod."""
    container = {"name": "main", "resources": {"requests": requests or {"cpu": "1"}}}
    base = api_object("Pod", name, namespace="shop", uid=name, labels={"app": "a"})
    return base | {"spec": {"containers": [container], **spec}, "status": {"phase": "Pending"}}


def api_object(kind: str, name: str, *, version: str = "v1", **metadata: object) -> Json:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, **metadata}}


def claim(*, is_bound: bool = False, **spec: object) -> Json:
    """Return a claim that waits for its first consumer."""
    base = api_object(
        "PersistentVolumeClaim", "data", namespace="shop", annotations=BOUND if is_bound else {}
    )
    requests = {"requests": {"storage": "1Gi"}}
    modes = ["ReadWriteOnce"]
    return base | {
        "spec": {"accessModes": modes, "storageClassName": "fast", "resources": requests, **spec}
    }


def volume(**spec: object) -> Json:
    capacity = {"storage": "1Gi"}
    return api_object("PersistentVolume", "pv") | {
        "spec": {"storageClassName": "fast", "capacity": capacity, **spec}
    }


def storage_class(**fields: object) -> Json:
    base = api_object("StorageClass", "fast", version="storage.k8s.io/v1")
    mode = "WaitForFirstConsumer"
    return base | {"provisioner": "csi.example.com", "volumeBindingMode": mode, **fields}


def pod_with_volume() -> Json:
    """Return a pod that uses the claim."""
    volumes = [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]
    return pod(volumes=volumes)


def pod_with_node_affinity(expression: Json) -> Json:
    """Return a pod with one expression of required node affinity."""
    terms = {"nodeSelectorTerms": [{"matchExpressions": [expression]}]}
    return pod(affinity={"nodeAffinity": {REQUIRED: terms}})


def pod_with_affinity(selector: object, key: str = "zone") -> Json:
    """Return a pod with one affinity term."""
    term = {"topologyKey": key, "labelSelector": selector}
    return pod(affinity={"podAffinity": {REQUIRED: [term]}})


def spread(**fields: object) -> Json:
    """Return a pod with one constraint."""
    constraint = {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}
    return pod(topologySpreadConstraints=[constraint | fields])


def scheduler_config(**fields: object) -> Json:
    """Return a scheduler configuration."""
    version = "kubescheduler.config.k8s.io/v1"
    return {"apiVersion": version, "kind": "KubeSchedulerConfiguration", **fields}


def arguments(name: str, **args: object) -> Json:
    """Return a scheduler configuration with one plugin's arguments."""
    return scheduler_config(profiles=[{"pluginConfig": [{"name": name, "args": args}]}])


def groups(**fields: object) -> Json:
    """Return a document with one node group."""
    group = {"name": "g", "maxSize": 3, "nodeSelector": {"matchLabels": {"zone": "a"}}, **fields}
    return {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": [group]}


def with_invalid_selector(kind: str, *, form: str = "exactly", **fields: object) -> Json:
    """Return a class of devices, or a claim or its template, with a selector that does not parse."""
    selectors = [{"cel": {"expression": "device.driver == 5 Gi"}}]
    device_request = {"name": "one", "deviceClassName": "gpu", "selectors": selectors, **fields}
    request = {
        "name": "gpu",
        form: [device_request] if form == "firstAvailable" else device_request,
    }
    devices = {"devices": {"requests": [request]}}
    base = api_object(kind, "gpu", version="resource.k8s.io/v1", namespace="shop")
    if kind == "DeviceClass":
        return api_object(kind, "gpu", version="resource.k8s.io/v1") | {
            "spec": {"selectors": selectors}
        }
    return base | {"spec": {"spec": devices} if kind == "ResourceClaimTemplate" else devices}


def pod_with_claim_template() -> Json:
    """Return a pod that gets a claim by the template."""
    return pod("p", resourceClaims=[{"name": "gpu", "resourceClaimTemplateName": "gpu"}])


def fit(**args: Any) -> list[dict[str, Any]]:
    return [{"name": "NodeResourcesFit", "args": args}]
