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
    HpaBehavior,
    HpaMetricSpec,
)
from springtide.replicas.wire.workloads import SourcedObject
from springtide.wire.origin import Origin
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
    owners = {(owner.kind, owner.name) for owner in hpa.value.metadata.owner_references}
    if options.uses_keda and ("ScaledObject", workload) in owners:
        # KEDA writes the rest from the ScaledObject, and gives the metrics names of its own.
        return
    if not hpa.value.api_version.startswith("autoscaling/v2"):
        reason = f"{hpa.value.api_version} does not support these metrics; use autoscaling/v2."
        yield _fixable(hpa.origin, LintRule.VERSION, ("apiVersion",), reason)
        return
    for index, metric in enumerate(hpa.value.spec.metrics):
        yield from _check_metric(hpa, metric, ("spec", "metrics", index), workload)
    yield from _check_missing_metrics(hpa)
    behavior = hpa.value.spec.behavior
    yield from check_behavior(hpa.origin, ("spec", "behavior"), behavior, options)
    yield from check_scale_down_kept(hpa.origin, ("spec", "behavior"), behavior, options)


def _fixable(
    origin: Origin,
    rule: LintRule,
    path: FieldPath,
    reason: str,
    *,
    is_error: bool = True,
) -> LintFinding:
    """Return a finding that applying the generated HPA fixes."""
    return LintFinding(
        rule=rule,
        origin=origin,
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
    spec, path = hpa.value.spec, ("spec", "maxReplicas")
    yield from check_lowered_maximum(hpa.origin, path, spec.max_replicas, settings, options)
    yield from check_maximum(hpa.origin, path, spec.max_replicas, settings, options)
    if spec.min_replicas == 0:
        reason = "with 0 replicas no member can request a scale-up; use 1 or more."
        yield _fixable(hpa.origin, LintRule.ZERO, ("spec", "minReplicas"), reason)


def check_lowered_maximum(
    origin: Origin,
    path: FieldPath,
    installed: int,
    settings: ReplicaSettings,
    options: ManifestOptions,
) -> Iterator[LintFinding]:
    replicas_max = settings.limits.maximum
    if replicas_max < installed and options.floor is None:
        reason = (
            f"replicas.max lowers this from {installed} to {replicas_max}, which deletes higher "
            "replicas even if they hold state; make the two equal, or pass the current "
            "hpa_stateful_index as --floor."
        )
        yield lint_error(origin, LintRule.MAX, path, reason)


def check_maximum(
    origin: Origin,
    path: FieldPath,
    installed: int,
    settings: ReplicaSettings,
    options: ManifestOptions,
) -> Iterator[LintFinding]:
    replicas_max = settings.limits.maximum
    if installed < replicas_max:
        reason = f"this is below replicas.max ({replicas_max}) and would cap scale-ups; use {replicas_max}."
        yield _fixable(origin, LintRule.MAX, path, reason)
    if options.floor is not None and installed < options.floor:
        reason = (
            f"index {options.floor} holds state and would be deleted; use {options.floor} or more."
        )
        yield _fixable(origin, LintRule.MAX, path, reason)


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
        yield _fixable(hpa.origin, LintRule.FOREIGN, path, reason)
        return
    source_path: FieldPath = (*path, metric.type.lower())
    yield from _check_target(hpa, metric.source, (*source_path, "target"))
    if metric.type == "External":
        yield from _check_selector(
            hpa, metric.external, (*source_path, "metric", "selector"), workload
        )
    elif metric.object.described_object != hpa.value.spec.scale_target_ref:
        reason = "this is not the workload being scaled; make it equal to scaleTargetRef."
        yield _fixable(hpa.origin, LintRule.SCOPE, (*source_path, "describedObject"), reason)


def _check_target(
    hpa: SourcedObject[HorizontalPodAutoscaler], external: ExternalMetricSource, path: FieldPath
) -> Iterator[LintFinding]:
    target = external.target
    if target.type != "AverageValue":
        reason = (
            f"a {target.type} target is multiplied by the number of ready pods; use AverageValue."
        )
        yield _fixable(hpa.origin, LintRule.VALUE, (*path, "type"), reason)
    elif not quantity_equals(target.average_value, 1):
        reason = "the replica count is divided by this value; use 1."
        yield _fixable(hpa.origin, LintRule.VALUE, (*path, "averageValue"), reason)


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
        yield _fixable(hpa.origin, LintRule.SCOPE, (*labels_path, MapKey(_TARGET_NAME)), reason)
    if "/" in labels.get(_VERSION_LABEL, ""):
        reason = (
            "label values cannot contain a slash, so the HPA never calls the adapter; remove the "
            "label."
        )
        yield _fixable(hpa.origin, LintRule.SLASH, (*labels_path, MapKey(_VERSION_LABEL)), reason)


def _check_missing_metrics(hpa: SourcedObject[HorizontalPodAutoscaler]) -> Iterator[LintFinding]:
    names = {metric.source.metric.name for metric in hpa.value.spec.metrics}
    for name in METRICS:
        if name not in names:
            reason = f"{name} is missing, and both metrics are needed to protect state; add it."
            yield _fixable(hpa.origin, LintRule.BOTH, ("spec", "metrics"), reason)


def check_behavior(
    origin: Origin, path: FieldPath, behavior: HpaBehavior, options: ManifestOptions
) -> Iterator[LintFinding]:
    directions = zip(_DIRECTIONS, (behavior.scale_up, behavior.scale_down), strict=True)
    for direction, rules in directions:
        if options.has_tolerance and not quantity_equals(rules.tolerance, 0):
            problem = "defaults to 10%" if rules.tolerance is None else "is not 0"
            reason = f'the tolerance {problem}, so small changes are ignored; use "0".'
            yield _fixable(origin, LintRule.TOLERANCE, (*path, direction, "tolerance"), reason)
    window_s = behavior.scale_down.stabilization_window_seconds
    if window_s is not None and window_s < WINDOW_S_MIN:
        reason = (
            f"a change takes up to {WINDOW_S_MIN} s to reach the HPA; use {WINDOW_S_MIN} or more."
        )
        window_path = (*path, "scaleDown", "stabilizationWindowSeconds")
        yield _fixable(origin, LintRule.WINDOW, window_path, reason, is_error=False)


def check_scale_down_kept(
    origin: Origin, path: FieldPath, behavior: HpaBehavior, options: ManifestOptions
) -> Iterator[LintFinding]:
    if behavior.scale_down.select_policy != "Disabled" and not options.scale_down.is_allowed:
        yield lint_warning(
            origin,
            LintRule.CLOSED,
            (*path, "scaleDown", "selectPolicy"),
            "the installed HPA scales down, but the generated one does not; pass "
            "--allow-scale-down to keep that behavior.",
        )


def quantity_equals(quantity: str | float | None, number: int) -> bool:
    try:
        return quantity is not None and compare(from_json(quantity), from_int(number)) == 0
    except MalformedQuantityError:
        return False
