"""The replicas that a HorizontalPodAutoscaler gives a workload at once, before any metric."""

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.base.formatting import pluralize
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.fields import Field, to_field
from springtide.wire.k8s.controllers.table import WORKLOAD_KINDS, row_of
from springtide.wire.k8s.metadata import DEFAULT_NAMESPACE
from springtide.wire.k8s.workloads import WorkloadEntry, WorkloadKey

_PAUSED: Final = 'metadata.annotations["autoscaling.keda.sh/paused"]'
_PAUSED_REPLICAS: Final = 'metadata.annotations["autoscaling.keda.sh/paused-replicas"]'
# KEDA takes anything for true that Go does not parse as false.
_NOT_PAUSED: Final = (None, "0", "f", "F", "false", "False", "FALSE")
_UNLIMITED: Final = (0, 2**31 - 1)
_LIMITS: Final = {
    "HorizontalPodAutoscaler": {"minReplicas": 1, "maxReplicas": 0},
    "ScaledObject": {"minReplicaCount": 0, "maxReplicaCount": 100},
}


def autoscale(
    entries: dict[WorkloadKey, WorkloadEntry],
    scalers: Iterable[tuple[str, Any]],
    rejections: dict[str, str],
) -> Iterator[str]:
    """Bring each manifest within the limits of its scaler, and yield notes. Each has its label.

    It follows `reconcileAutoscaler`, which leaves a target of 0 replicas alone.
    """
    limits = {}
    for label, value in scalers:
        kind, scaler, is_stored = label.partition("/")[0], Field(value), True
        try:
            is_stored, spec = bool(scaler["metadata.uid"].value), scaler["spec"]
            least, most = _limits(spec, kind)
            if kind == "ScaledObject" and (paused := _paused_limits(scaler)):
                least, most = paused
            namespace = scaler["metadata.namespace"].text() or DEFAULT_NAMESPACE
            ref = spec["scaleTargetRef"]
            target = ref["kind"].text() or "Deployment", namespace, ref["name"].text()
            if not (is_stored and target in limits):
                limits[target] = kind, least, most
        except MalformedObjectError as error:
            if not is_stored:
                rejections[label] = str(error).removesuffix(".")
    for key, entry in entries.items():
        has_roles = key[:2] in WORKLOAD_KINDS and not row_of(key).is_scalable
        if key[1:] not in limits or not entry.is_manifest or has_roles or key.kind.endswith("Job"):
            continue
        kind, least, most = limits[key[1:]]
        with suppress(MalformedObjectError):  # The workload's own reader reports it.
            before = _replicas(entry.workload)
            count = max(least, min(before, most))
            if count != before and (before > 0 or kind == "ScaledObject"):
                entries[key] = replace(entry, workload=_scaled(entry.workload, count))
                yield f"Its {kind} scales {key.label} to {pluralize(count, 'replica')} at once."


def _limits(spec: Field, kind: str) -> tuple[int, int]:
    least, most = (spec[key].count(default) for key, default in _LIMITS[kind].items())
    if most < max(least, 1):
        raise MalformedObjectError("spec", "the maximum is missing or below the minimum; raise it.")
    return least, most


def _paused_limits(scaler: Field) -> tuple[int, int] | None:
    """As KEDA's `NeedToBePausedByAnnotation`. A pause without a valid count scales nothing."""
    count = scaler[_PAUSED_REPLICAS]
    if re.fullmatch(r"\+?[0-9]{1,9}", count.text()):
        return int(count.text()), int(count.text())
    if count.value is None and scaler[_PAUSED].value in _NOT_PAUSED:
        return None
    return _UNLIMITED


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
