"""Builds the PodMonitor for a workload's members.

Workload labels come from the scrape target, never from the member, so a pod cannot influence
another workload's replicas by claiming its name.
"""

from typing import Final

from springtide.replicas.apps.manifests.options import NAMESPACE_LABEL, Document, ManifestOptions
from springtide.replicas.model.settings import ReplicaSettings

INTERVAL_S: Final = 15
TIMEOUT_S: Final = 10
PATH: Final = "/metrics"
# Members export these labels too, and Prometheus would keep them as `exported_*`.
_DUPLICATE_LABELS: Final = (
    "exported_(k8s_namespace_name|hpa_target_kind|hpa_target_name|instance|job)"
)


def build_pod_monitor(settings: ReplicaSettings, options: ManifestOptions) -> Document:
    return {
        "apiVersion": "monitoring.coreos.com/v1",
        "kind": "PodMonitor",
        "metadata": {
            "name": f"{settings.workload.name}-replicas",
            "namespace": options.namespace,
            **({"labels": dict(options.monitor_labels)} if options.monitor_labels else {}),
        },
        "spec": {
            "selector": dict(options.selector),
            "podMetricsEndpoints": [_endpoint(settings, options)],
        },
    }


def _endpoint(settings: ReplicaSettings, options: ManifestOptions) -> Document:
    return {
        "port": options.metrics_port,
        "path": PATH,
        "interval": f"{INTERVAL_S}s",
        "scrapeTimeout": f"{TIMEOUT_S}s",
        "honorLabels": False,
        "relabelings": [
            {"sourceLabels": ["__meta_kubernetes_namespace"], "targetLabel": NAMESPACE_LABEL},
            # A recreated pod continues the series of its predecessor.
            {"sourceLabels": ["__meta_kubernetes_pod_name"], "targetLabel": "instance"},
            {"targetLabel": "hpa_target_kind", "replacement": settings.workload.kind},
            {"targetLabel": "hpa_target_name", "replacement": settings.workload.name},
        ],
        "metricRelabelings": [{"action": "labeldrop", "regex": _DUPLICATE_LABELS}],
    }
