"""Gives a cluster with device-plugin GPUs the same GPUs through Dynamic Resource Allocation (DRA).

The objects are those of NVIDIA's DRA driver and of the control plane. A GPU pod must have its GPUs
in its first container. The cluster must have no shared cards.
"""

import json
from collections import Counter
from collections.abc import Iterator, Sequence
from enum import StrEnum
from typing import Any

Json = dict[str, Any]

API = "resource.k8s.io/v1"
GPU = "nvidia.com/gpu"
DRIVER = "gpu.nvidia.com"
CLAIM = "gpu"
"""The name of a pod's claim, and of the request in that claim."""
IMPLICIT_REQUEST = "container-0-request-0"
"""What kube-scheduler calls the request that it makes of a container's extended resource."""
DEFAULT_PRODUCT, DEFAULT_MEMORY_MIB = "NVIDIA-L4", "23034"
"""For a node without the labels of GPU Feature Discovery."""
CREATED = "2026-11-30T06:00:00Z"


class Form(StrEnum):
    """How pods get their GPUs."""

    PLUGIN = "plugin"
    """Nodes advertise `nvidia.com/gpu`, and pods request it."""
    CLAIMS = "claims"
    """Nodes have ResourceSlices, and pods name a ResourceClaimTemplate."""
    BACKED = "backed"
    """Nodes have ResourceSlices, and a DeviceClass supplies the `nvidia.com/gpu` of unchanged pods."""


def in_form(objects: Sequence[Json], form: Form) -> list[Json]:
    """Return a copy of a cluster in which the same pods have or want as many GPUs, in this form."""
    # Unlike a deep copy, this also separates the pods that share their containers.
    copies: list[Json] = json.loads(json.dumps(objects))
    for workload in _of_kind(copies, "Workload"):
        _record_requests(workload)
    if form is Form.PLUGIN:
        return copies

    added = [_device_class()]
    for node in _of_kind(copies, "Node"):
        if GPU in node["status"]["capacity"]:
            added.append(_publish_cards(node))
    taken: Counter[str] = Counter()
    for pod in _of_kind(copies, "Pod"):
        if _has_claim(pod, form):
            added.append(_create_claim(pod, form, taken))
    if form is Form.CLAIMS:
        added += _use_templates(copies)
    return copies + added


def _of_kind(objects: Sequence[Json], kind: str) -> list[Json]:
    return [item for item in objects if item["kind"] == kind]


def _record_requests(workload: Json) -> None:
    """Kueue writes on a waiting Workload what it would charge, also for devices from claims."""
    status = workload.setdefault("status", {})
    if "admission" in status:
        return
    status["resourceRequests"] = []
    for pod_set in workload["spec"]["podSets"]:
        totals = {}
        for name, amount in _resources(pod_set["template"]["spec"])["requests"].items():
            digits = str(amount).rstrip("mkKMGTi")
            unit = str(amount).removeprefix(digits)
            totals[name] = f"{int(digits) * pod_set['count']}{unit}"
        status["resourceRequests"].append({"name": pod_set["name"], "resources": totals})


def _device_class() -> Json:
    """NVIDIA's chart sets `extendedResourceName` by default, so both forms have it."""
    rule = f'device.driver == "{DRIVER}" && device.attributes["{DRIVER}"].type == "gpu"'
    spec = {"selectors": [{"cel": {"expression": rule}}], "extendedResourceName": GPU}
    return _new_object("DeviceClass", DRIVER, "", spec)


def _publish_cards(node: Json) -> Json:
    """Remove a node's extended resource, and return the ResourceSlice that replaces it."""
    name, status = node["metadata"]["name"], node["status"]
    count = int(status["capacity"].pop(GPU))
    del status["allocatable"][GPU]
    spec = {
        "driver": DRIVER,
        "nodeName": name,
        "pool": {"name": name, "generation": 1, "resourceSliceCount": 1},
        "devices": [_card(node, index) for index in range(count)],
    }
    return _new_object("ResourceSlice", f"{name}-{DRIVER}", "", spec)


def _card(node: Json, index: int) -> Json:
    name, labels = node["metadata"]["name"], node["metadata"]["labels"]
    product = labels.get(f"{GPU}.product", DEFAULT_PRODUCT)
    memory_mib = labels.get(f"{GPU}.memory", DEFAULT_MEMORY_MIB)
    attributes = {
        "type": {"string": "gpu"},
        "uuid": {"string": f"GPU-{name}-{index}"},
        "productName": {"string": product.replace("-", " ")},
        "brand": {"string": "Nvidia"},
        "architecture": {"string": "Hopper"},
        "cudaComputeCapability": {"version": "9.0.0"},
        "driverVersion": {"version": "580.95.5"},
        "cudaDriverVersion": {"version": "13.0.0"},
        "resource.kubernetes.io/pciBusID": {"string": f"0000:{16 * index + 19:02x}:00.0"},
        "resource.kubernetes.io/pcieRoot": {"string": f"pci0000:{32 * (index // 2):02x}"},
    }
    capacity = {"memory": {"value": f"{memory_mib}Mi"}}
    return {"name": f"gpu-{index}", "attributes": attributes, "capacity": capacity}


def _has_claim(pod: Json, form: Form) -> bool:
    """A template's claim is created with its pod, but an implicit claim only when the pod is bound."""
    if not _gpus(pod["spec"]) or pod["status"]["phase"] not in ("Pending", "Running"):
        return False
    return form is Form.CLAIMS or "nodeName" in pod["spec"]


def _create_claim(pod: Json, form: Form, taken: Counter[str]) -> Json:
    """Return a pod's claim, and record it in the pod's status. `taken` counts each node's cards."""
    metadata, spec = pod["metadata"], pod["spec"]
    name, count = f"{metadata['name']}-gpu-x7k2p", _gpus(spec)
    if form is Form.CLAIMS:
        request = CLAIM
        annotations = {"resource.kubernetes.io/pod-claim-name": CLAIM}
        pod["status"]["resourceClaimStatuses"] = [{"name": CLAIM, "resourceClaimName": name}]
    else:
        request = IMPLICIT_REQUEST
        annotations = {"resource.kubernetes.io/extended-resource-claim": "true"}
        container = spec["containers"][0]["name"]
        mapping = {"containerName": container, "requestName": request, "resourceName": GPU}
        status = {"resourceClaimName": name, "requestMappings": [mapping]}
        pod["status"]["extendedResourceClaimStatus"] = status

    claim = _new_object("ResourceClaim", name, metadata["namespace"], _claim_spec(request, count))
    identity = {"name": metadata["name"], "uid": metadata["uid"]}
    owner = {"apiVersion": "v1", "kind": "Pod", "controller": True, **identity}
    claim["metadata"] |= {"annotations": annotations, "ownerReferences": [owner]}
    claim["status"] = {}
    if node := spec.get("nodeName"):
        indexes = range(taken[node], taken[node] + count)
        taken[node] += count
        claim["status"]["allocation"] = _allocation(request, node, indexes)
        claim["status"]["reservedFor"] = [{"resource": "pods", **identity}]
    return claim


def _allocation(request: str, node: str, indexes: range) -> Json:
    results = [
        {"request": request, "driver": DRIVER, "pool": node, "device": f"gpu-{index}"}
        for index in indexes
    ]
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
    return {"devices": {"results": results}, "nodeSelector": {"nodeSelectorTerms": [term]}}


def _use_templates(objects: Sequence[Json]) -> list[Json]:
    """Make all pods and pod templates claim their GPUs, and return the templates that they name."""
    templates = {}
    for item in objects:
        for spec in _pod_specs(item.get("spec")):
            count = _gpus(spec)
            if not count:
                continue
            namespace, name = item["metadata"]["namespace"], f"gpus-{count}"
            resources = _resources(spec)
            for amounts in resources.values():
                amounts.pop(GPU, None)
            resources["claims"] = [{"name": CLAIM}]
            spec["resourceClaims"] = [{"name": CLAIM, "resourceClaimTemplateName": name}]
            content = {"spec": _claim_spec(CLAIM, count)}
            template = _new_object("ResourceClaimTemplate", name, namespace, content)
            templates[namespace, name] = template
    return list(templates.values())


def _pod_specs(value: object) -> Iterator[Json]:
    if isinstance(value, list):
        for entry in value:
            yield from _pod_specs(entry)
    elif isinstance(value, dict) and "containers" in value:
        yield value
    elif isinstance(value, dict):
        yield from _pod_specs(list(value.values()))


def _resources(spec: Json) -> Json:
    return spec["containers"][0].get("resources", {})


def _gpus(spec: Json) -> int:
    return int(_resources(spec).get("limits", {}).get(GPU, 0))


def _claim_spec(request: str, count: int) -> Json:
    exactly = {"deviceClassName": DRIVER, "allocationMode": "ExactCount", "count": count}
    return {"devices": {"requests": [{"name": request, "exactly": exactly}]}}


def _new_object(kind: str, name: str, namespace: str, spec: Json) -> Json:
    metadata = {
        "creationTimestamp": CREATED,
        "name": name,
        "resourceVersion": "1",
        "uid": f"{kind}-{namespace}-{name}",
    }
    if namespace:
        metadata["namespace"] = namespace
    return {"apiVersion": API, "kind": kind, "metadata": metadata, "spec": spec}
