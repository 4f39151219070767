"""Lints installed ScaledObjects, and the Prometheus settings that KEDA takes over."""

import ipaddress
import re
from collections.abc import Iterator
from typing import Final
from urllib.parse import parse_qsl, urlsplit

from msgspec.structs import replace

from springtide.replicas.apps.manifests.finding import (
    LintFinding,
    LintRule,
    ManifestOutput,
    lint_error,
    lint_warning,
)
from springtide.replicas.apps.manifests.keda import AUTHENTICATION_SUFFIX, SCALED_OBJECT, auth_modes
from springtide.replicas.apps.manifests.lint_hpa import (
    check_behavior,
    check_lowered_maximum,
    check_maximum,
    check_scale_down_kept,
    quantity_equals,
)
from springtide.replicas.apps.manifests.options import (
    NAMESPACE_LABEL,
    ManifestOptions,
    ToleranceFallback,
)
from springtide.replicas.engine.export import EXPECT, STATEFUL_INDEX, WORKLOAD_FLOOR
from springtide.replicas.engine.selectors import TARGET_NAME
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.config.adapter import PrometheusEntry
from springtide.replicas.wire.keda_schema import ScaledObject, ScaleTrigger
from springtide.replicas.wire.workloads import SourcedObject
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath, MapKey

_METRIC: Final = re.compile(rf"\b({EXPECT}|{WORKLOAD_FLOOR}|{STATEFUL_INDEX})(?:_count)?\b")
_FALSE: Final = ("0", "f", "F", "false", "False", "FALSE")
"""As Go's `ParseBool`."""
_PAUSED_REPLICAS: Final = "autoscaling.keda.sh/paused-replicas"
_MAXIMUM: Final[FieldPath] = ("spec", "maxReplicaCount")
_HPA: Final[FieldPath] = ("spec", "advanced", "horizontalPodAutoscalerConfig")
_LIGHT_MODE: Final = (
    "to keep your triggers, run `replicas inject` without --config (the light mode)"
)
_HOST_EXAMPLE: Final = "use a host like prometheus.monitoring.svc"


def check_scaled_object(
    scaled: SourcedObject[ScaledObject],
    settings: ReplicaSettings,
    options: ManifestOptions,
    *,
    generated: str,
) -> Iterator[LintFinding]:
    """`generated` is the kind of autoscaler that the command prints, or empty for none."""
    origin, spec = scaled.origin, scaled.value.spec
    if reason := _conflict(scaled.value, settings, options, generated):
        yield lint_error(origin, LintRule.TWO, ("spec", "scaleTargetRef"), reason)
        return

    # 1. What the generated object does not mend, or makes worse.
    if _PAUSED_REPLICAS in scaled.value.metadata.annotations:
        path = ("metadata", "annotations", MapKey(_PAUSED_REPLICAS))
        reason = (
            'KEDA sets this count whatever the floor is; use autoscaling.keda.sh/paused: "true".'
        )
        yield lint_error(origin, LintRule.FOREIGN, path, reason)
    if generated:
        behavior = spec.advanced.horizontal_pod_autoscaler_config.behavior
        yield from check_lowered_maximum(
            origin, _MAXIMUM, spec.max_replica_count, settings, options
        )
        yield from check_scale_down_kept(origin, (*_HPA, "behavior"), behavior, options)

    # 2. What it replaces.
    mended_by = ManifestOutput.OBJECTS if generated else ManifestOutput.NOTHING
    for finding in _check_spec(scaled, settings, options):
        yield replace(finding, mended_by=mended_by)


def _conflict(
    scaled: ScaledObject, settings: ReplicaSettings, options: ManifestOptions, generated: str
) -> str:
    """Return why the workload would have two autoscalers, or an empty string."""
    name, workload = scaled.metadata.name, settings.workload.name
    remedy = f"delete the ScaledObject {name}"
    if options.fallback is ToleranceFallback.EXECUTOR:
        problem = f"KEDA would conflict with the executor that scales {workload}"
    elif generated == SCALED_OBJECT and name != (options.scaled_object or workload):
        problem = f"{workload} gets a generated ScaledObject, and KEDA accepts only one"
    elif generated not in {"", SCALED_OBJECT}:
        problem = f"KEDA also scales {workload}, and two HPAs block each other"
        remedy = f"pass --metrics-api keda, or {remedy}"
    else:
        return ""
    if any(map(_metrics, scaled.spec.triggers)):
        return f"{problem}; {remedy}."
    return f"{problem}; {remedy}. Or, {_LIGHT_MODE}."


def _metrics(trigger: ScaleTrigger) -> set[str]:
    """Return which of our metrics a trigger reads."""
    if trigger.type != "prometheus":
        return set()
    return set(_METRIC.findall(trigger.parameter("query")))


def _check_spec(
    scaled: SourcedObject[ScaledObject], settings: ReplicaSettings, options: ManifestOptions
) -> Iterator[LintFinding]:
    origin, spec, workload = scaled.origin, scaled.value.spec, settings.workload.name
    metrics = {metric for trigger in spec.triggers for metric in _metrics(trigger)}
    if not metrics:
        reason = (
            "these triggers remove replicas that have not drained; replace them with those of "
            f"--metrics-api keda. Or, {_LIGHT_MODE}."
        )
        yield lint_error(origin, LintRule.FOREIGN, ("spec", "triggers"), reason)
        return
    for index, trigger in enumerate(spec.triggers):
        yield from _check_trigger(origin, ("spec", "triggers", index), trigger, settings, options)
    yield from _check_missing_metrics(origin, metrics)
    yield from _check_overrides(scaled)
    yield from check_maximum(origin, _MAXIMUM, spec.max_replica_count, settings, options)
    hpa = spec.advanced.horizontal_pod_autoscaler_config
    yield from check_behavior(origin, (*_HPA, "behavior"), hpa.behavior, options)
    if hpa.name != workload and spec.min_replica_count > settings.limits.minimum:
        reason = (
            "members find minReplicaCount only in an HPA that is named like the workload, and "
            f"would drain pods that stay; use {workload}."
        )
        yield lint_warning(origin, LintRule.NAME, (*_HPA, "name"), reason)


def _check_trigger(
    origin: Origin,
    path: FieldPath,
    trigger: ScaleTrigger,
    settings: ReplicaSettings,
    options: ManifestOptions,
) -> Iterator[LintFinding]:
    if not _metrics(trigger):
        reason = (
            f"this {trigger.type} trigger can override the desired count, because the HPA uses the "
            "largest result; remove it and configure it as a policy."
        )
        yield lint_error(origin, LintRule.FOREIGN, path, reason)
        return
    if trigger.metric_type not in {"", "AverageValue"}:
        reason = "this target is multiplied by the number of ready pods; use AverageValue."
        yield lint_error(origin, LintRule.VALUE, (*path, "metricType"), reason)
    if not quantity_equals(trigger.parameter("threshold"), 1):
        reason = 'the replica count is divided by this value; use "1".'
        yield lint_error(origin, LintRule.VALUE, (*path, "metadata", "threshold"), reason)
    if trigger.parameter("ignoreNullValues") not in _FALSE:
        reason = 'KEDA reads a missing metric as 0, and removes pods that hold state; use "false".'
        yield lint_error(origin, LintRule.VALUE, (*path, "metadata", "ignoreNullValues"), reason)
    if trigger.use_cached_metrics:
        reason = "a cached value delays each change by up to pollingInterval; remove this field."
        yield lint_warning(origin, LintRule.WINDOW, (*path, "useCachedMetrics"), reason)
    query, query_path = trigger.parameter("query"), (*path, "metadata", "query")
    workload = settings.workload.name
    if not re.search(rf"{TARGET_NAME}\s*=~?\s*[\"'`]{re.escape(workload)}[\"'`]", query):
        reason = f'other workloads would count; select {TARGET_NAME}="{workload}".'
        yield lint_error(origin, LintRule.SCOPE, query_path, reason)
    if "namespace" not in query and not trigger.parameter("namespace"):
        reason = f'the query spans all namespaces; add {NAMESPACE_LABEL}="{options.namespace}".'
        yield lint_warning(origin, LintRule.NAMESPACE, query_path, reason)


def _check_missing_metrics(origin: Origin, metrics: set[str]) -> Iterator[LintFinding]:
    path = ("spec", "triggers")
    for name in (EXPECT, WORKLOAD_FLOOR):
        if name in metrics:
            continue
        if name == WORKLOAD_FLOOR and STATEFUL_INDEX in metrics:
            reason = (
                f"{STATEFUL_INDEX} can be too low while Prometheus misses a pod; use "
                f"{WORKLOAD_FLOOR}, as --metrics-api keda does."
            )
            yield lint_warning(origin, LintRule.BOTH, path, reason)
        else:
            reason = f"{name} is missing, and both metrics are needed to protect state; add it."
            yield lint_error(origin, LintRule.BOTH, path, reason)


def _check_overrides(scaled: SourcedObject[ScaledObject]) -> Iterator[LintFinding]:
    """Check the fields with which KEDA sets a count of its own."""
    origin, spec = scaled.origin, scaled.value.spec
    if spec.min_replica_count == 0:
        reason = "with 0 replicas no member can request a scale-up; use 1 or more."
        yield lint_error(origin, LintRule.ZERO, ("spec", "minReplicaCount"), reason)
    if spec.idle_replica_count is not None:
        reason = "with 0 replicas no member can request a scale-up; remove this field."
        yield lint_error(origin, LintRule.ZERO, ("spec", "idleReplicaCount"), reason)
    if spec.fallback:
        reason = "this replaces the floor while Prometheus is down; remove it, so the HPA keeps its count."
        yield lint_error(origin, LintRule.FOREIGN, ("spec", "fallback"), reason)
    if spec.advanced.scaling_modifiers.formula:
        reason = "a formula replaces the desired count and the floor; remove it."
        yield lint_error(origin, LintRule.FOREIGN, ("spec", "advanced", "scalingModifiers"), reason)
    if spec.advanced.restore_to_original_replica_count:
        path = ("spec", "advanced", "restoreToOriginalReplicaCount")
        reason = "deleting the ScaledObject would remove pods that hold state; remove this field."
        yield lint_warning(origin, LintRule.FOREIGN, path, reason)


def check_prometheus(prometheus: PrometheusEntry, origin: Origin) -> Iterator[LintFinding]:
    """Name what works in a member's pod, but not in KEDA's."""
    url = urlsplit(prometheus.url)
    yield from _check_host(url.hostname or "", origin)
    for field, pairs in (("url", parse_qsl(url.query)), ("headers", prometheus.headers.items())):
        for key, value in pairs:
            if re.search("[,=]", key + value):
                reason = (
                    f'KEDA cannot send {key}, because it splits values at "," and "="; remove it, '
                    "or use the adapter with --metrics-api custom."
                )
                yield lint_error(origin, LintRule.VALUE, ("prometheus", field), reason)
    yield from _check_credentials(prometheus, origin)


def _check_host(host: str, origin: Origin) -> Iterator[LintFinding]:
    path = ("prometheus", "url")
    if _is_loopback(host):
        reason = f"KEDA queries from its own pod, where {host} is not Prometheus; {_HOST_EXAMPLE}."
        yield lint_error(origin, LintRule.REACH, path, reason)
    elif "." not in host and ":" not in host:
        reason = f"KEDA looks for {host} in its own namespace; {_HOST_EXAMPLE}."
        yield lint_error(origin, LintRule.REACH, path, reason)


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _check_credentials(prometheus: PrometheusEntry, origin: Origin) -> Iterator[LintFinding]:
    tls = prometheus.tls
    if auth_modes(prometheus):
        files = {
            "bearerToken": prometheus.token_file,
            "cert": tls.cert_file,
            "key": tls.key_file,
            "ca": tls.ca_file,
        }
        parameters = ", ".join(name for name, file in files.items() if file)
        reason = (
            "KEDA cannot read the members' files, and scales nothing without them; create the "
            f"TriggerAuthentication WORKLOAD{AUTHENTICATION_SUFFIX} with {parameters}."
        )
        yield lint_warning(origin, LintRule.REACH, ("prometheus",), reason)
    elif tls.ca_file:
        # KEDA ignores the `ca` of a trigger that has no credentials.
        reason = "KEDA cannot read this file; mount the CA in its operator, under /custom/ca."
        yield lint_warning(origin, LintRule.REACH, ("prometheus", "tls", "caFile"), reason)
    if tls.server_name and tls.server_name != urlsplit(prometheus.url).hostname:
        reason = "KEDA verifies the host of the URL instead; use one that the certificate names."
        yield lint_warning(origin, LintRule.REACH, ("prometheus", "tls", "serverName"), reason)
