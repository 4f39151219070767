"""Builders of Kubernetes objects.

Stored data has hashes of some of these pods, so do not change what a builder returns. That is
also why the suite does not use the builders of the other tests.
"""

from tests.compat.harness.clock import timestamp

GPU = "nvidia.com/gpu"
CHIPS = "huawei.com/Ascend910"
ADMINISTRATOR = {"authenticated": True, "user": {"username": "u", "groups": ["system:masters"]}}
"""The status of every TokenReview."""


def name_of(item) -> str:
    return item["metadata"]["name"]


def without(items, *names) -> list[dict]:
    return [item for item in items if name_of(item) not in names]


def object_list(items, version=1) -> dict:
    metadata = {"resourceVersion": str(version)}
    return {"kind": "List", "apiVersion": "v1", "metadata": metadata, "items": items}


def owner_reference(api_version, kind, name) -> dict:
    return {
        "apiVersion": api_version,
        "kind": kind,
        "name": name,
        "uid": f"uid-{name}",
        "controller": True,
    }


def pending_pod(name, limits, *, namespace="t", annotations=None, labels=None, owner=None, **spec):
    """A pod that the scheduler has found unschedulable."""
    owners = [owner_reference("apps/v1", "StatefulSet", owner)] if owner else []
    resources = {"limits": limits, "requests": limits}
    unschedulable = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": name,
            "namespace": namespace,
            "annotations": annotations or {},
            "labels": labels or {},
            "ownerReferences": owners,
            "creationTimestamp": timestamp(age_s=120),
        },
        "spec": {
            "containers": [{"name": "main", "image": "main:1", "resources": resources}],
            **spec,
        },
        "status": {"phase": "Pending", "conditions": [unschedulable]},
    }


def bound_pod(name, limits, node, *, phase="Running", state=None, **options):
    """A pod on a node. `state` is that of its container."""
    is_ready = phase == "Running"
    container = {
        "name": "main",
        "ready": is_ready,
        "restartCount": 0,
        "state": state or {"running": {}},
    }
    pod = pending_pod(name, limits, nodeName=node, **options)
    pod["status"] = {
        "phase": phase,
        "conditions": [
            {"type": "PodScheduled", "status": "True"},
            {"type": "Ready", "status": str(is_ready)},
        ],
        "containerStatuses": [container],
    }
    return pod


def rank_pod(gang, rank, chips, **spec):
    return pending_pod(
        f"{gang}-{rank}",
        {CHIPS: str(chips)},
        owner=gang,
        annotations={"scheduling.k8s.io/group-name": gang},
        labels={"apps.kubernetes.io/pod-index": str(rank)},
        schedulerName="springtide-gang",
        **spec,
    )


def shared_gpu_pod(name, memory_mib, **options):
    return pending_pod(name, {GPU: "1", "nvidia.com/gpumem": str(memory_mib)}, **options)


def pod_for_pool(pool, **node_labels):
    return pending_pod(f"needs-{pool}", {GPU: "2"}, nodeSelector={"pool": pool} | node_labels)


def claim_pod():
    """A pod for the pool `dra`, with a claim from the template `large`."""
    claims = [{"name": "gpu", "resourceClaimTemplateName": "large"}]
    pod = pending_pod(
        "needs-dra", {"cpu": "1"}, nodeSelector={"pool": "dra"}, resourceClaims=claims
    )
    pod["spec"]["containers"][0]["resources"]["claims"] = [{"name": "gpu"}]
    return pod


def provisioning_request(name, class_name, *, template, count):
    return {
        "apiVersion": "autoscaling.x-k8s.io/v1",
        "kind": "ProvisioningRequest",
        "metadata": {"name": name, "namespace": "t"},
        "spec": {
            "provisioningClassName": f"{class_name}.springtide.io",
            "podSets": [{"count": count, "podTemplateRef": {"name": template}}],
        },
    }
