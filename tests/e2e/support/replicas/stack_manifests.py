"""Configuration, workload manifests and scrape settings for full-stack tests."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

import msgspec

from tests.e2e.support.commands import Object
from tests.e2e.support.replicas.admin_token import TOKEN_FILE
from tests.e2e.support.replicas.pod_application import PORT

ADMIN_PORT, METRICS_PORT = 9398, 9399
SCRAPE_INTERVAL: Final = "1s"
UP, DOWN = 100, 80
"""Scale-up and scale-down thresholds per member."""


class StackIdentity(msgspec.Struct, frozen=True, kw_only=True):
    """A workload's name and kind; `start` is its first ordinal."""

    name: str
    kind: str = "StatefulSet"
    start: int = 0


def configuration(identity: StackIdentity, prometheus: str) -> Object:
    """Return the shared member configuration, with a minute shortened to two seconds."""
    return {
        "apiVersion": "springtide.io/v1alpha1",
        "kind": "ReplicasConfiguration",
        "workload": {"name": identity.name, "kind": identity.kind},
        "controller": {"enabled": True, "initWait": "1s"},
        "replicas": {"min": 1, "max": 8},
        "schedule": {"startDelay": "2s", "period": "2s", "scalingDelay": "4s"},
        "scaleUp": {"window": "1s"},
        "scaleDown": {"window": "3s"},
        "roundCancelAfter": "30s",
        "metrics": {
            "enabled": True,
            "pullInterval": "1s",
            "pullRetryInterval": "1s",
            "exportInterval": "1s",
            "scrapeInterval": SCRAPE_INTERVAL,
        },
        "policies": {
            "custom": [
                {
                    "metric": "rooms",
                    "aggregation": {"operator": "sum"},
                    "thresholds": {"up": UP, "down": DOWN},
                }
            ]
        },
        **({"deployment": {"coordination": True}} if identity.kind == "Deployment" else {}),
        "store": {"kubernetes": {"selector": f"app={identity.name}", "port": PORT}},
        "prometheus": {"url": prometheus},
        "process": {"prestopOnMetrics": True},
    }


def pod_configuration(document: Object, address: str, kubeconfig: str) -> Object:
    """Adapt the configuration to a pod's loopback address."""
    app_url = f"http://{address}:{PORT}"
    kubernetes = {**document["store"]["kubernetes"], "kubeconfig": kubeconfig}
    return {
        **document,
        "store": {"kubernetes": kubernetes},
        "application": {
            "ready": f"{app_url}/ready",
            "stateful": f"{app_url}/stateful",
            "events": f"{app_url}/events",
        },
        "process": {
            **document["process"],
            "bindAddress": f"{address}:{ADMIN_PORT}",
            "metricsBindAddress": f"{address}:{METRICS_PORT}",
            "tokenFile": TOKEN_FILE,
        },
    }


def workload(identity: StackIdentity, replicas: int) -> Object:
    """Return the unpatched workload."""
    labels = {"app": identity.name}
    container = {
        "name": "member",
        "image": "registry.invalid/member:1",
        "ports": [{"name": "metrics", "containerPort": METRICS_PORT}],
    }
    kinds: Object = {
        "StatefulSet": {"serviceName": identity.name, "podManagementPolicy": "Parallel"},
        "Deployment": {},
    }
    ordinals = {"ordinals": {"start": identity.start}} if identity.start else {}
    return {
        "apiVersion": "apps/v1",
        "kind": identity.kind,
        "metadata": {"name": identity.name, "namespace": "default", "labels": labels},
        "spec": {
            **kinds[identity.kind],
            **ordinals,
            "replicas": replicas,
            "selector": {"matchLabels": labels},
            "template": {
                "metadata": {"labels": labels},
                "spec": {"containers": [container]},
            },
        },
    }


def targets(addresses: Mapping[str, str]) -> list[Object]:
    """Return the targets that Prometheus pod discovery would produce."""
    return [
        {
            "targets": [f"{address}:{METRICS_PORT}"],
            "labels": {
                "__meta_kubernetes_namespace": "default",
                "__meta_kubernetes_pod_name": name,
                "application": f"{address}:{PORT}",
            },
        }
        for name, address in addresses.items()
    ]


def relabel_configs(endpoint: Object) -> list[Object]:
    field_names = {"sourceLabels": "source_labels", "targetLabel": "target_label"}
    return [
        {field_names.get(key, key): value for key, value in rule.items()}
        for rule in endpoint["relabelings"]
    ]


def scrape_configs(identity: StackIdentity, monitor: Object, files: Path) -> Sequence[Object]:
    """Translate a PodMonitor as prometheus-operator does, and add the applications."""
    (endpoint,) = monitor["spec"]["podMetricsEndpoints"]
    relabelled = relabel_configs(endpoint)
    shared = {
        "scrape_interval": SCRAPE_INTERVAL,
        "scrape_timeout": SCRAPE_INTERVAL,
        "honor_labels": endpoint["honorLabels"],
        "metrics_path": endpoint["path"],
        "file_sd_configs": [{"files": [str(files)]}],
        "metric_relabel_configs": endpoint["metricRelabelings"],
    }
    app_rule = {"source_labels": ["application"], "target_label": "__address__"}
    drop_rule = {"action": "labeldrop", "regex": "application"}
    return (
        {"job_name": identity.name, "relabel_configs": [*relabelled, drop_rule], **shared},
        {"job_name": f"{identity.name}-app", "relabel_configs": [*relabelled, app_rule, drop_rule], **shared},
    )  # fmt: skip
