"""The objects that the move of a replica reads and writes."""

import hashlib
from collections.abc import Mapping
from typing import Any, Final

import msgspec

from springtide.base import quantity
from springtide.model.deletion_costs import COST_ANNOTATION, MANAGED_COST_ANNOTATION
from springtide.model.move import MOVE_ANNOTATION, DeploymentState, MoveMark
from springtide.model.pod import Pod
from springtide.model.workload import HASH_LABEL
from springtide.wire.k8s.api_resources import ApiResource

AUTOSCALERS: Final = ApiResource(
    kind="HorizontalPodAutoscaler",
    plural="horizontalpodautoscalers",
    group="autoscaling",
    versions=("v2",),
)
FIRST_TO_GO: Final = dict.fromkeys((COST_ANNOTATION, MANAGED_COST_ANNOTATION), str(1 - 2**31))
"""The annotations of the ready pod that its ReplicaSet removes before any other."""
_SUFFIX_CHARS: Final = 5
_PER_POD_METRICS: Final = ("resource", "containerResource", "pods")


def successor_pod(replica_set: Mapping[str, Any], replica: Pod, mark: MoveMark) -> dict[str, Any]:
    """Return a pod from the ReplicaSet's template that the ReplicaSet does not select yet.

    A replica's successor always has the same name, so a repeated request creates no second one.
    The ReplicaSet is its owner but not its controller, so that it goes with the Deployment.
    """
    owner, template = replica_set["metadata"], replica_set["spec"]["template"]
    metadata = template.get("metadata", {})
    labels = {key: text for key, text in metadata.get("labels", {}).items() if key != HASH_LABEL}
    suffix = hashlib.sha256(replica.uid.encode()).hexdigest()[:_SUFFIX_CHARS]
    reference = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": owner["name"]}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": replica.name[:-_SUFFIX_CHARS] + suffix,
            "generateName": f"{owner['name']}-",
            "labels": labels,
            "annotations": {**metadata.get("annotations", {}), MOVE_ANNOTATION: str(mark)},
            "finalizers": metadata.get("finalizers", []),
            "ownerReferences": [reference | {"uid": owner["uid"]}],
        },
        "spec": template["spec"],
    }


def read_deployment(data: msgspec.Raw) -> DeploymentState:
    """Read a Deployment as the API server has stored it."""
    deployment = msgspec.json.decode(data)
    metadata, spec = deployment["metadata"], deployment["spec"]
    status, replicas = deployment.get("status", {}), spec.get("replicas", 1)
    counts = {status.get(name, 0) for name in ("replicas", "updatedReplicas", "availableReplicas")}
    is_settled = counts == {replicas} and status.get("observedGeneration") == metadata["generation"]
    # With `Recreate`, a user has said that two versions must never serve together.
    may_surge = spec.get("strategy", {}).get("type") != "Recreate"
    is_pinned = spec["template"]["spec"].get("nodeName")
    is_stopped = spec.get("paused") or metadata.get("deletionTimestamp")
    return DeploymentState(
        generation=str(metadata["generation"]),
        replicas=replicas,
        min_ready_s=spec.get("minReadySeconds", 0),
        may_move=is_settled and may_surge and not (is_pinned or is_stopped),
    )


def read_busy_deployment(data: msgspec.Raw) -> str:
    """Return `namespace/name` of an HPA's Deployment if a successor could scale it out, or ''.

    The HPA would average over one more pod. Above its target, it rounds that up to one more replica.
    """
    autoscaler = msgspec.json.decode(data)
    target = autoscaler["spec"]["scaleTargetRef"]
    readings = autoscaler.get("status", {}).get("currentMetrics") or []
    for index, metric in enumerate(autoscaler["spec"].get("metrics", ())):
        # The HPA reports its metrics in their order, and leaves those empty that it cannot get.
        reading = readings[index] if index < len(readings) else {}
        for kind in metric.keys() & _PER_POD_METRICS:
            current = reading.get(kind, {}).get("current", {})
            if target["kind"] == "Deployment" and not _is_within(current, metric[kind]["target"]):
                return f"{autoscaler['metadata']['namespace']}/{target['name']}"
    return ""


def _is_within(current: Mapping[str, Any], target: Mapping[str, Any]) -> bool:
    field = "averageValue" if "averageValue" in target else "averageUtilization"
    if field not in current or field not in target:
        return False
    return quantity.compare(*(quantity.from_json(item[field]) for item in (current, target))) <= 0
