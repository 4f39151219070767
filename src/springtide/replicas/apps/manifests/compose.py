"""Assembles the objects of a workload in apply order."""

import base64
from collections.abc import Iterator
from typing import Final

from springtide.replicas.apps.manifests.alerts import build_prometheus_rule
from springtide.replicas.apps.manifests.hpa import build_hpa
from springtide.replicas.apps.manifests.keda import build_scaled_object
from springtide.replicas.apps.manifests.options import Document, ManifestOptions, object_name
from springtide.replicas.apps.manifests.patch import build_patch
from springtide.replicas.apps.manifests.pod_monitor import build_pod_monitor
from springtide.replicas.apps.manifests.policy import (
    POLICY,
    POLICY_BINDING,
    build_policy,
    build_policy_binding,
    policy_name,
)
from springtide.replicas.apps.manifests.rbac import (
    build_role,
    build_role_binding,
    build_service_account,
    has_policy,
)
from springtide.replicas.model.settings import ReplicaSettings

ADAPTER_NAME: Final = "springtide-replicas-adapter"
ADAPTER_NAMESPACE: Final = "kube-system"
METRICS_GROUP: Final = "external.metrics.k8s.io"
METRICS_VERSION: Final = "v1beta1"


KINDS: Final = (
    "ServiceAccount",
    POLICY,
    POLICY_BINDING,
    "Role",
    "RoleBinding",
    "PodDisruptionBudget",
    "PodMonitor",
    "PrometheusRule",
    "APIService",
    "HorizontalPodAutoscaler",
    "ScaledObject",
)


def compose(settings: ReplicaSettings, choices: ManifestOptions) -> tuple[Document, ...]:
    """Return the objects. The autoscaler is last, because it acts as soon as it exists."""
    return tuple(
        document
        for document in _documents(settings, choices)
        if document["kind"] not in choices.without
    )


def compose_patch(settings: ReplicaSettings, options: ManifestOptions) -> Document:
    """Return the workload's patch. It turns the token off together with mounting the sidecar's."""
    patch = build_patch(settings, options)
    if options.turns_token_off:
        patch["spec"]["template"]["spec"]["automountServiceAccountToken"] = False
    return patch


def _documents(settings: ReplicaSettings, options: ManifestOptions) -> Iterator[Document]:
    yield build_service_account(options)
    if has_policy(settings, options):
        # It comes before the rights that it narrows.
        name = policy_name(settings.workload.name, options.namespace)
        yield build_policy(name)
        yield build_policy_binding(name)
    yield build_role(settings, options)
    yield build_role_binding(settings, options)
    if options.is_light:
        return
    yield build_disruption_budget(settings, options)
    if settings.leader_scales:
        return
    yield build_pod_monitor(settings, options)
    yield build_prometheus_rule(settings, options)
    if options.ca_bundle:
        yield build_api_service(options.ca_bundle, is_custom=options.uses_custom_metrics)
    if options.autoscaler and options.uses_keda:
        assert options.prometheus is not None
        yield build_scaled_object(settings, options, options.prometheus)
    elif options.autoscaler:
        yield build_hpa(settings, options)


def build_disruption_budget(settings: ReplicaSettings, options: ManifestOptions) -> Document:
    """Allow node drains to evict one member at a time. This does not restrict the HPA."""
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": object_name(settings.workload.name, options),
        "spec": {"maxUnavailable": 1, "selector": dict(options.selector)},
    }


def build_api_service(ca_bundle: bytes, *, is_custom: bool = False) -> Document:
    """Return the adapter's APIService; `ca_bundle` is the PEM CA of its certificate.

    `deploy/replicas-adapter/apiservice.yaml` is the same object without the bundle.
    """
    group, version = (
        ("custom.metrics.k8s.io", "v1beta2") if is_custom else (METRICS_GROUP, METRICS_VERSION)
    )
    return {
        "apiVersion": "apiregistration.k8s.io/v1",
        "kind": "APIService",
        "metadata": {"name": f"{version}.{group}"},
        "spec": {
            "group": group,
            "version": version,
            "groupPriorityMinimum": 100,
            "versionPriority": 100,
            "caBundle": base64.b64encode(ca_bundle).decode(),
            "service": {"name": ADAPTER_NAME, "namespace": ADAPTER_NAMESPACE, "port": 443},
        },
    }
