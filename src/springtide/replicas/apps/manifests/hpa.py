"""Builds an HPA that applies the desired replica count exactly.

Both metrics are absolute replica counts. An `AverageValue` target of 1 leaves them unchanged,
whereas a `Value` target would be multiplied by the number of ready pods. A tolerance of 0 keeps the
HPA from ignoring small steps.
"""

from typing import Final

from springtide.replicas.apps.manifests.options import Document, ManifestOptions
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.config.adapter import EXPECTED, INDEX

METRICS: Final = (EXPECTED.name, INDEX.name)
TARGET: Final = {"type": "AverageValue", "averageValue": "1"}
PERIOD_S: Final = 15
"""The default HPA sync period."""


def build_hpa(settings: ReplicaSettings, options: ManifestOptions) -> Document:
    workload = settings.workload
    build_metric = _object_metric if options.uses_custom_metrics else _metric
    return {
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": workload.name, "namespace": options.namespace},
        "spec": {
            "scaleTargetRef": workload_reference(settings),
            "minReplicas": settings.limits.minimum,
            "maxReplicas": settings.limits.maximum,
            "metrics": [build_metric(name, settings) for name in METRICS],
            "behavior": build_behavior(settings, options),
        },
    }


def build_behavior(settings: ReplicaSettings, options: ManifestOptions) -> Document:
    return {"scaleUp": _scale_up(settings, options), "scaleDown": _scale_down(options)}


def workload_reference(settings: ReplicaSettings) -> Document:
    workload = settings.workload
    return {"apiVersion": workload.api_version, "kind": workload.kind, "name": workload.name}


def _object_metric(name: str, settings: ReplicaSettings) -> Document:
    metric = {
        "name": name,
        "selector": {"matchLabels": {"hpa_target_kind": settings.workload.kind}},
    }
    source = {
        "describedObject": workload_reference(settings),
        "metric": metric,
        "target": dict(TARGET),
    }
    return {"type": "Object", "object": source}


def _metric(name: str, settings: ReplicaSettings) -> Document:
    # The API version is omitted, because label values cannot contain a slash.
    labels = {"hpa_target_kind": settings.workload.kind, "hpa_target_name": settings.workload.name}
    metric = {"name": name, "selector": {"matchLabels": labels}}
    return {"type": "External", "external": {"metric": metric, "target": dict(TARGET)}}


def _scale_up(settings: ReplicaSettings, options: ManifestOptions) -> Document:
    policy = {"type": "Pods", "value": settings.limits.maximum, "periodSeconds": PERIOD_S}
    return {
        **_tolerance(options),
        "stabilizationWindowSeconds": 0,
        "selectPolicy": "Max",
        "policies": [policy],
    }


def _scale_down(options: ManifestOptions) -> Document:
    behavior = options.scale_down
    policy = {"type": "Pods", "value": behavior.pods, "periodSeconds": behavior.period_s}
    return {
        **_tolerance(options),
        "stabilizationWindowSeconds": behavior.window_s,
        "selectPolicy": "Max" if behavior.is_allowed else "Disabled",
        "policies": [policy],
    }


def _tolerance(options: ManifestOptions) -> Document:
    return {"tolerance": "0"} if options.has_tolerance else {}
