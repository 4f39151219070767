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


def build_hpa(settings: ReplicaSettings, choices: ManifestOptions) -> Document:
    workload = settings.workload
    metric = _object_metric if choices.uses_custom_metrics else _metric
    return {
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": workload.name, "namespace": choices.namespace},
        "spec": {
            "scaleTargetRef": _reference(settings),
            "minReplicas": settings.limits.least,
            "maxReplicas": settings.limits.most,
            "metrics": [metric(each, settings) for each in METRICS],
            "behavior": {
                "scaleUp": _scale_up(settings, choices),
                "scaleDown": _scale_down(choices),
            },
        },
    }


def _reference(settings: ReplicaSettings) -> Document:
    workload = settings.workload
    return {"apiVersion": workload.api_version, "kind": workload.kind, "name": workload.name}


def _object_metric(name: str, settings: ReplicaSettings) -> Document:
    metric = {
        "name": name,
        "selector": {"matchLabels": {"hpa_target_kind": settings.workload.kind}},
    }
    source = {"describedObject": _reference(settings), "metric": metric, "target": dict(TARGET)}
    return {"type": "Object", "object": source}


def _metric(name: str, settings: ReplicaSettings) -> Document:
    # The API version is omitted, because label values cannot contain a slash.
    labels = {"hpa_target_kind": settings.workload.kind, "hpa_target_name": settings.workload.name}
    metric = {"name": name, "selector": {"matchLabels": labels}}
    return {"type": "External", "external": {"metric": metric, "target": dict(TARGET)}}


def _scale_up(settings: ReplicaSettings, choices: ManifestOptions) -> Document:
    policy = {"type": "Pods", "value": settings.limits.most, "periodSeconds": PERIOD_S}
    return {
        **_tolerance(choices),
        "stabilizationWindowSeconds": 0,
        "selectPolicy": "Max",
        "policies": [policy],
    }


def _scale_down(choices: ManifestOptions) -> Document:
    chosen = choices.scale_down
    policy = {"type": "Pods", "value": chosen.pods, "periodSeconds": chosen.period_s}
    return {
        **_tolerance(choices),
        "stabilizationWindowSeconds": chosen.window_s,
        "selectPolicy": "Max" if chosen.is_allowed else "Disabled",
        "policies": [policy],
    }


def _tolerance(choices: ManifestOptions) -> Document:
    return {"tolerance": "0"} if choices.has_tolerance else {}
