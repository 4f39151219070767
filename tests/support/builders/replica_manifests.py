"""Valid replica configurations, workloads and HPAs; keyword arguments override fields."""

from typing import Any, Final

import msgspec

from springtide.replicas.apps.manifests import (
    LintFinding,
    ManifestOptions,
    find_workload,
    lint,
    resolve_options,
)
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.config.replicas import read_replicas
from springtide.replicas.wire.workload_schema import WorkloadManifest
from springtide.replicas.wire.workloads import ScalingObjects, SourcedObject, read_scaling_objects
from springtide.wire.origin import Origin
from springtide.wire.source import InputSource

Json = dict[str, Any]

NAMESPACE: Final = "game"
ORIGIN: Final = Origin(source="replicas.yaml")
DEFAULT_OPTIONS: Final = ManifestOptions(
    namespace=NAMESPACE, selector={"matchLabels": {"app": "chat"}}
)
HOOK: Final = {"httpGet": {"path": "/hpa/prestop?timeout=155", "port": "metrics"}}


def configuration(**fields: Any) -> Json:
    return {
        "apiVersion": "springtide.io/v1alpha1",
        "kind": "ReplicasConfiguration",
        "workload": {"name": "chat"},
        "controller": {"enabled": True},
        "replicas": {"min": 2, "max": 40},
        "schedule": {"startDelay": "60s", "period": "65s", "scalingDelay": "60s"},
        "metrics": {"enabled": True, "pullInterval": "20s", "pullRetryInterval": "5s"},
        **fields,
    }


def settings(**fields: Any) -> ReplicaSettings:
    return read_replicas(configuration(**fields), origin=ORIGIN)


def resolved_options(options: ManifestOptions = DEFAULT_OPTIONS, **fields: Any) -> ManifestOptions:
    """Return resolved manifest options."""
    return resolve_options(msgspec.structs.replace(options, **fields), settings(), None)


def container(**fields: Any) -> Json:
    return {
        "name": "chat",
        "image": "registry.invalid/chat:1",
        "ports": [{"name": "metrics", "containerPort": 9100}],
        "env": [
            {"name": "POD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
            {
                "name": "POD_NAMESPACE",
                "valueFrom": {"fieldRef": {"fieldPath": "metadata.namespace"}},
            },
        ],
        "lifecycle": {"preStop": HOOK},
        **fields,
    }


def workload(
    kind: str = "StatefulSet", *, pod: Json | None = None, labels: Json | None = None, **spec: Any
) -> Json:
    stateful_fields = {"serviceName": "chat", "podManagementPolicy": "Parallel"}
    return {
        "apiVersion": "apps/v1",
        "kind": kind,
        "metadata": {"name": "chat", "namespace": NAMESPACE},
        "spec": {
            **(stateful_fields if kind == "StatefulSet" else {}),
            "selector": {"matchLabels": {"app": "chat"}},
            "template": {
                "metadata": {"labels": {"app": "chat", **(labels or {})}},
                "spec": {
                    "serviceAccountName": "chat",
                    "terminationGracePeriodSeconds": 185,
                    "containers": [container()],
                    **(pod or {}),
                },
            },
            **spec,
        },
    }


def metric(name: str, *, target: Json | None = None, labels: Json | None = None) -> Json:
    return {
        "type": "External",
        "external": {
            "metric": {
                "name": name,
                "selector": {"matchLabels": labels or {"hpa_target_name": "chat"}},
            },
            "target": target or {"type": "AverageValue", "averageValue": "1"},
        },
    }


def hpa(name: str = "chat", *, target: str = "chat", **spec: Any) -> Json:
    rules = {"tolerance": "0", "selectPolicy": "Disabled"}
    return {
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": name, "namespace": NAMESPACE},
        "spec": {
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": target},
            "minReplicas": 2,
            "maxReplicas": 40,
            "metrics": [metric("hpa_expect_replicas"), metric("hpa_stateful_index")],
            "behavior": {"scaleUp": rules, "scaleDown": rules},
            **spec,
        },
    }


def read(*objects: Json) -> ScalingObjects:
    """Return objects as they are read from a file."""
    data = b"---\n".join(msgspec.json.encode(item) + b"\n" for item in objects)
    return read_scaling_objects([InputSource("installed.yaml", data)])


def lint_objects(
    *objects: Json, options: ManifestOptions | None = None, **fields: Any
) -> tuple[tuple[LintFinding, ...], ManifestOptions]:
    """Return lint findings and the options used."""
    replica_settings, decoded = settings(**fields), read(*objects)
    target: SourcedObject[WorkloadManifest] | None = None
    requested = options or (ManifestOptions() if decoded.workloads else DEFAULT_OPTIONS)
    if decoded.workloads:
        target = find_workload(decoded, replica_settings, requested.namespace)
    resolved = resolve_options(requested, replica_settings, target)
    return lint(decoded, replica_settings, resolved, target=target, origin=ORIGIN), resolved


def rules(*objects: Json, options: ManifestOptions | None = None, **fields: Any) -> list[str]:
    """Return the rule and field path of each finding."""
    findings, _ = lint_objects(*objects, options=options, **fields)
    return [f"{finding.rule} {finding.where}" for finding in findings]
