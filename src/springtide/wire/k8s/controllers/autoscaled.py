"""The replicas that a HorizontalPodAutoscaler gives a workload at once, before any metric."""

from collections.abc import Iterator
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.fields import Field, to_field
from springtide.wire.k8s.controllers.table import WORKLOAD_KINDS
from springtide.wire.k8s.pods import DEFAULT_NAMESPACE
from springtide.wire.k8s.workloads import WorkloadEntry, WorkloadKey

_LIMITS: Final = {
    "HorizontalPodAutoscaler": (("minReplicas", 1), ("maxReplicas", 0)),
    "ScaledObject": (("minReplicaCount", 0), ("maxReplicaCount", 100)),
}


def autoscale(entries: dict[WorkloadKey, WorkloadEntry], kind: str, scaler: Field) -> Iterator[str]:
    """Bring the manifest of a target within its limits, with a note. Raises MalformedObjectError.

    It follows `reconcileAutoscaler`, which leaves a target of 0 replicas alone.
    """
    spec, namespace = scaler["spec"], scaler["metadata.namespace"].text() or DEFAULT_NAMESPACE
    target = (
        spec["scaleTargetRef.kind"].text() or "Deployment",
        namespace,
        spec["scaleTargetRef.name"].text(),
    )
    least, most = (spec[key].count(default) for key, default in _LIMITS[kind])
    for key, entry in entries.items():
        workload = entry.workload
        has_roles = key[:2] in WORKLOAD_KINDS and key.kind != "LeaderWorkerSet"
        if (
            key[1:] != target
            or not entry.is_manifest
            or has_roles
            or isinstance(workload, schema.Job)
        ):
            continue
        before = _replicas(workload)
        count = max(least, min(before, most or before))
        if count != before and (before > 0 or kind == "ScaledObject"):
            entries[key] = replace(entry, workload=_scaled(workload, count))
            yield f"Its {kind} scales {key.label} to {count} replicas at once."


def _replicas(workload: Any) -> int:
    is_custom = isinstance(workload, schema.CustomResource)
    return (
        to_field(workload)["spec.replicas"].count(1) if is_custom else int(workload.spec.replicas)
    )


def _scaled(workload: Any, count: int) -> Any:
    if isinstance(workload, schema.CustomResource):
        spec = to_field(workload)["spec"].mapping() | {"replicas": count}
        return replace(workload, spec=msgspec.Raw(msgspec.json.encode(spec)))
    return replace(workload, spec=replace(workload.spec, replicas=count))
