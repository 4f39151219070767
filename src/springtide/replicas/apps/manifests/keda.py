"""Builds a ScaledObject with which KEDA applies the desired count and the floor.

The adapter compares the samples with the workload's pods, which a query cannot do. KEDA therefore
reads `hpa_workload_floor`, in which each member speaks for all pods: one recent sample is enough.
Without any, the trigger fails, and the HPA does not scale down while one of its metrics fails.
"""

from typing import Final
from urllib.parse import parse_qsl, urlsplit

from springtide.replicas.apps.manifests.hpa import build_behavior, workload_reference
from springtide.replicas.apps.manifests.options import (
    NAMESPACE_LABEL,
    Document,
    ManifestOptions,
    MissingOptionError,
)
from springtide.replicas.engine.export import EXPECT, WORKLOAD_FLOOR
from springtide.replicas.engine.selectors import TARGET_NAME, selector
from springtide.replicas.model.policy import LabelMatcher
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.config.adapter import PrometheusEntry

SCALED_OBJECT: Final = "ScaledObject"
SAMPLE_AGE_S_MAX: Final = 60
"""As in the adapter. Prometheus repeats a sample for five minutes if it misses a series' end."""
NAME_CHARS_MAX: Final = 63
"""KEDA's webhook enforces this for the ScaledObject and for its HPA."""
AUTHENTICATION_SUFFIX: Final = "-prometheus"
_TRANSFER: Final = "scaledobject.keda.sh/transfer-hpa-ownership"


def build_scaled_object(
    settings: ReplicaSettings, options: ManifestOptions, prometheus: PrometheusEntry
) -> Document:
    name = settings.workload.name
    if len(name) > NAME_CHARS_MAX:
        raise MissingOptionError(
            f"KEDA accepts names of up to {NAME_CHARS_MAX} characters, and {name} has {len(name)}: "
            "shorten the workload's name."
        )
    # Members read `minReplicas` from the HPA that is named like the workload.
    hpa = {"name": name, "behavior": build_behavior(settings, options)}
    return {
        "apiVersion": "keda.sh/v1alpha1",
        "kind": SCALED_OBJECT,
        "metadata": {
            "name": options.scaled_object or name,
            "namespace": options.namespace,
            # Otherwise KEDA's webhook refuses a workload that has this HPA already.
            "annotations": {_TRANSFER: "true"},
        },
        "spec": {
            "scaleTargetRef": workload_reference(settings),
            "minReplicaCount": settings.limits.minimum,
            "maxReplicaCount": settings.limits.maximum,
            "advanced": {"horizontalPodAutoscalerConfig": hpa},
            "triggers": [
                _trigger("count", build_query(EXPECT, settings, options), prometheus, name),
                _trigger("floor", build_query(WORKLOAD_FLOOR, settings, options), prometheus, name),
            ],
        },
    }


def build_query(metric: str, settings: ReplicaSettings, options: ManifestOptions) -> str:
    """Return the query for the workload's highest recent sample, which duplicates do not change."""
    matchers = (
        LabelMatcher(label=NAMESPACE_LABEL, value=options.namespace),
        LabelMatcher(label="hpa_target_kind", value=settings.workload.kind),
        LabelMatcher(label=TARGET_NAME, value=settings.workload.name),
    )
    series = selector(metric, matchers)
    return f"max({series} and time() - timestamp({series}) <= {SAMPLE_AGE_S_MAX})"


def auth_modes(prometheus: PrometheusEntry) -> list[str]:
    """Return KEDA's names for the credentials that the members send."""
    modes = []
    if prometheus.token_file:
        modes.append("bearer")
    if prometheus.tls.cert_file:
        modes.append("tls")
    return modes


def _trigger(name: str, query: str, prometheus: PrometheusEntry, workload: str) -> Document:
    url = urlsplit(prometheus.url)
    metadata = {
        "serverAddress": f"{url.scheme}://{url.netloc}{url.path.rstrip('/')}",
        "query": query,
        "threshold": "1",
        # By default, KEDA reads an empty result and NaN as 0.
        "ignoreNullValues": "false",
    }
    for parameter, pairs in (
        ("queryParameters", parse_qsl(url.query)),
        ("customHeaders", list(prometheus.headers.items())),
    ):
        if pairs:
            metadata[parameter] = ",".join(f"{key}={value}" for key, value in pairs)
    trigger: Document = {
        "type": "prometheus",
        "name": name,
        "metricType": "AverageValue",
        "metadata": metadata,
    }
    if modes := auth_modes(prometheus):
        metadata["authModes"] = ",".join(modes)
        trigger["authenticationRef"] = {"name": workload + AUTHENTICATION_SUFFIX}
    return trigger
