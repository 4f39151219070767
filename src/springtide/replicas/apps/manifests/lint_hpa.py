"""Lints installed HPAs: one per workload, with exact metrics and safe bounds."""

from collections.abc import Iterator
from typing import Final

from springtide.base.quantity import MalformedQuantityError, compare, from_int, from_json
from springtide.replicas.apps.manifests.finding import (
    LintFinding,
    LintRule,
    ManifestOutput,
    lint_error,
    lint_warning,
)
from springtide.replicas.apps.manifests.hpa import METRICS
from springtide.replicas.apps.manifests.options import ManifestOptions, ToleranceFallback
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.workload_schema import (
    ExternalMetricSource,
    HorizontalPodAutoscaler,
    HpaMetricSpec,
    HpaScalingRules,
)
from springtide.replicas.wire.workloads import SourcedObject
from springtide.wire.validation import FieldPath, MapKey

WINDOW_S_MIN: Final = 60
"""Propagation delay from a member to the HPA: export, scrape and adapter refresh."""
_TARGET_NAME: Final = "hpa_target_name"
_VERSION_LABEL: Final = "hpa_target_api_version"
_DIRECTIONS: Final = ("scaleUp", "scaleDown")


def check_hpa(
    hpa: SourcedObject[HorizontalPodAutoscaler],
    settings: ReplicaSettings,
    options: ManifestOptions,
) -> Iterator[LintFinding]:
    hpa_name, workload = hpa.value.metadata.name, settings.workload.name
    if options.fallback is ToleranceFallback.EXECUTOR:
        reason = (
            f"this HPA would conflict with the executor that scales {workload}; delete {hpa_name}."
        )
        yield lint_error(hpa.origin, LintRule.TWO, ("metadata", "name"), reason)
        return
    if hpa_name != workload:
        reason = (
            f"{workload} gets a generated HPA, and two HPAs block each other; delete {hpa_name}."
        )
        yield lint_error(hpa.origin, LintRule.TWO, ("metadata", "name"), reason)
        return
    yield from _check_bounds(hpa, settings, options)
    if not hpa.value.api_version.startswith("autoscaling/v2"):
        reason = f"{hpa.value.api_version} does not support these metrics; use autoscaling/v2."
        yield _fixable(hpa, LintRule.VERSION, ("apiVersion",), reason)
        return
    for index, metric in enumerate(hpa.value.spec.metrics):
        yield from _check_metric(hpa, metric, ("spec", "metrics", index), workload)
    yield from _check_missing_metrics(hpa)
    if options.has_tolerance:
        yield from _check_tolerances(hpa)
    yield from _check_scale_down(hpa, options)


def _fixable(
    hpa: SourcedObject[HorizontalPodAutoscaler],
    rule: LintRule,
    path: FieldPath,
    reason: str,
    *,
    is_error: bool = True,
) -> LintFinding:
    """Return a finding that applying the generated HPA fixes."""
    return LintFinding(
        rule=rule,
        origin=hpa.origin,
        path=path,
        reason=reason,
        is_fault=is_error,
        mended_by=ManifestOutput.OBJECTS,
    )


def _check_bounds(
    hpa: SourcedObject[HorizontalPodAutoscaler],
    settings: ReplicaSettings,
    options: ManifestOptions,
) -> Iterator[LintFinding]:
    spec, replicas_max = hpa.value.spec, settings.limits.maximum
    path: FieldPath = ("spec", "maxReplicas")
    if replicas_max < spec.max_replicas and options.floor is None:
        yield lint_error(
            hpa.origin,
            LintRule.MAX,
            path,
            (
                f"replicas.max lowers this from {spec.max_replicas} to {replicas_max}, which deletes "
                "higher replicas even if they hold state; pass the current hpa_stateful_index as "
                "--floor."
            ),
        )
    elif spec.max_replicas < replicas_max:
        reason = f"this is below replicas.max ({replicas_max}) and would cap scale-ups; use {replicas_max}."
        yield _fixable(hpa, LintRule.MAX, path, reason)
    if options.floor is not None and spec.max_replicas < options.floor:
        reason = (
            f"index {options.floor} holds state and would be deleted; use {options.floor} or more."
        )
        yield _fixable(hpa, LintRule.MAX, path, reason)
    if spec.min_replicas == 0:
        reason = "with 0 replicas no member can request a scale-up; use 1 or more."
        yield _fixable(hpa, LintRule.ZERO, ("spec", "minReplicas"), reason)


def _check_metric(
    hpa: SourcedObject[HorizontalPodAutoscaler],
    metric: HpaMetricSpec,
    path: FieldPath,
    workload: str,
) -> Iterator[LintFinding]:
    name = metric.source.metric.name
    if metric.type not in {"External", "Object"} or name not in METRICS:
        label = name or metric.type
        reason = (
            f"{label} can override the desired count, because the HPA uses the largest result; "
            "remove it and configure it as a policy."
        )
        yield _fixable(hpa, LintRule.FOREIGN, path, reason)
        return
    source_path: FieldPath = (*path, metric.type.lower())
    yield from _check_target(hpa, metric.source, (*source_path, "target"))
    if metric.type == "External":
        yield from _check_selector(
            hpa, metric.external, (*source_path, "metric", "selector"), workload
        )
    elif metric.object.described_object != hpa.value.spec.scale_target_ref:
        reason = "this is not the workload being scaled; make it equal to scaleTargetRef."
        yield _fixable(hpa, LintRule.SCOPE, (*source_path, "describedObject"), reason)


def _check_target(
    hpa: SourcedObject[HorizontalPodAutoscaler], external: ExternalMetricSource, path: FieldPath
) -> Iterator[LintFinding]:
    target = external.target
    if target.type != "AverageValue":
        reason = (
            f"a {target.type} target is multiplied by the number of ready pods; use AverageValue."
        )
        yield _fixable(hpa, LintRule.VALUE, (*path, "type"), reason)
    elif not _equals(target.average_value, 1):
        reason = "the replica count is divided by this value; use 1."
        yield _fixable(hpa, LintRule.VALUE, (*path, "averageValue"), reason)


def _check_selector(
    hpa: SourcedObject[HorizontalPodAutoscaler],
    external: ExternalMetricSource,
    path: FieldPath,
    workload: str,
) -> Iterator[LintFinding]:
    labels = external.metric.selector.match_labels
    labels_path: FieldPath = (*path, "matchLabels")
    if labels.get(_TARGET_NAME) != workload:
        reason = (
            f"this label must select the workload, or other workloads would count; use {workload}."
        )
        yield _fixable(hpa, LintRule.SCOPE, (*labels_path, MapKey(_TARGET_NAME)), reason)
    if "/" in labels.get(_VERSION_LABEL, ""):
        reason = (
            "label values cannot contain a slash, so the HPA never calls the adapter; remove the "
            "label."
        )
        yield _fixable(hpa, LintRule.SLASH, (*labels_path, MapKey(_VERSION_LABEL)), reason)


def _check_missing_metrics(hpa: SourcedObject[HorizontalPodAutoscaler]) -> Iterator[LintFinding]:
    names = {metric.source.metric.name for metric in hpa.value.spec.metrics}
    for name in METRICS:
        if name not in names:
            reason = f"{name} is missing, and both metrics are needed to protect state; add it."
            yield _fixable(hpa, LintRule.BOTH, ("spec", "metrics"), reason)


def _check_tolerances(hpa: SourcedObject[HorizontalPodAutoscaler]) -> Iterator[LintFinding]:
    behavior = hpa.value.spec.behavior
    directions = zip(_DIRECTIONS, (behavior.scale_up, behavior.scale_down), strict=True)
    for direction, rules in directions:
        if not _equals(rules.tolerance, 0):
            problem = "defaults to 10%" if rules.tolerance is None else "is not 0"
            yield _fixable(
                hpa,
                LintRule.TOLERANCE,
                ("spec", "behavior", direction, "tolerance"),
                f'the tolerance {problem}, so small changes are ignored; use "0".',
            )


def _check_scale_down(
    hpa: SourcedObject[HorizontalPodAutoscaler], options: ManifestOptions
) -> Iterator[LintFinding]:
    rules: HpaScalingRules = hpa.value.spec.behavior.scale_down
    path: FieldPath = ("spec", "behavior", "scaleDown")
    window_s = rules.stabilization_window_seconds
    if window_s is not None and window_s < WINDOW_S_MIN:
        reason = (
            f"a change takes up to {WINDOW_S_MIN} s to reach the HPA; use {WINDOW_S_MIN} or more."
        )
        yield _fixable(
            hpa, LintRule.WINDOW, (*path, "stabilizationWindowSeconds"), reason, is_error=False
        )
    if rules.select_policy != "Disabled" and not options.scale_down.is_allowed:
        yield lint_warning(
            hpa.origin,
            LintRule.CLOSED,
            (*path, "selectPolicy"),
            "the installed HPA scales down, but the generated one does not; pass "
            "--allow-scale-down to keep that behavior.",
        )


def _equals(quantity: str | float | None, number: int) -> bool:
    try:
        return quantity is not None and compare(from_json(quantity), from_int(number)) == 0
    except MalformedQuantityError:
        return False
