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
    found: SourcedObject[HorizontalPodAutoscaler],
    settings: ReplicaSettings,
    choices: ManifestOptions,
) -> Iterator[LintFinding]:
    named, ours = found.value.metadata.name, settings.workload.name
    if choices.fallback is ToleranceFallback.EXECUTOR:
        reason = f"this HPA would conflict with the executor that scales {ours}; delete {named}."
        yield lint_error(found.origin, LintRule.TWO, ("metadata", "name"), reason)
        return
    if named != ours:
        reason = f"{ours} gets a generated HPA, and two HPAs block each other; delete {named}."
        yield lint_error(found.origin, LintRule.TWO, ("metadata", "name"), reason)
        return
    yield from _bounds(found, settings, choices)
    if not found.value.api_version.startswith("autoscaling/v2"):
        reason = f"{found.value.api_version} does not support these metrics; use autoscaling/v2."
        yield _fixable(found, LintRule.VERSION, ("apiVersion",), reason)
        return
    for index, metric in enumerate(found.value.spec.metrics):
        yield from _metric(found, metric, ("spec", "metrics", index), ours)
    yield from _missing(found)
    if choices.has_tolerance:
        yield from _tolerances(found)
    yield from _scale_down(found, choices)


def _fixable(
    hpa: SourcedObject[HorizontalPodAutoscaler],
    rule: LintRule,
    path: FieldPath,
    reason: str,
    *,
    is_fault: bool = True,
) -> LintFinding:
    """Return a finding that applying the generated HPA fixes."""
    return LintFinding(
        rule=rule,
        origin=hpa.origin,
        path=path,
        reason=reason,
        is_fault=is_fault,
        mended_by=ManifestOutput.OBJECTS,
    )


def _bounds(
    hpa: SourcedObject[HorizontalPodAutoscaler],
    settings: ReplicaSettings,
    choices: ManifestOptions,
) -> Iterator[LintFinding]:
    spec, most = hpa.value.spec, settings.limits.most
    path: FieldPath = ("spec", "maxReplicas")
    if most < spec.max_replicas and choices.floor is None:
        yield lint_error(
            hpa.origin,
            LintRule.MAX,
            path,
            (
                f"replicas.max lowers this from {spec.max_replicas} to {most}, which deletes "
                "higher replicas even if they hold state; pass the current hpa_stateful_index as "
                "--floor."
            ),
        )
    elif spec.max_replicas < most:
        reason = f"this is below replicas.max ({most}) and would cap scale-ups; use {most}."
        yield _fixable(hpa, LintRule.MAX, path, reason)
    if choices.floor is not None and spec.max_replicas < choices.floor:
        reason = (
            f"index {choices.floor} holds state and would be deleted; use {choices.floor} or more."
        )
        yield _fixable(hpa, LintRule.MAX, path, reason)
    if spec.min_replicas == 0:
        reason = "with 0 replicas no member can request a scale-up; use 1 or more."
        yield _fixable(hpa, LintRule.ZERO, ("spec", "minReplicas"), reason)


def _metric(
    hpa: SourcedObject[HorizontalPodAutoscaler],
    metric: HpaMetricSpec,
    path: FieldPath,
    workload: str,
) -> Iterator[LintFinding]:
    name = metric.source.metric.name
    if metric.type not in {"External", "Object"} or name not in METRICS:
        what = name or metric.type
        reason = (
            f"{what} can override the desired count, because the HPA uses the largest result; "
            "remove it and configure it as a policy."
        )
        yield _fixable(hpa, LintRule.FOREIGN, path, reason)
        return
    inner: FieldPath = (*path, metric.type.lower())
    yield from _target(hpa, metric.source, (*inner, "target"))
    if metric.type == "External":
        yield from _selector(hpa, metric.external, (*inner, "metric", "selector"), workload)
    elif metric.object.described_object != hpa.value.spec.scale_target_ref:
        reason = "this is not the workload being scaled; make it equal to scaleTargetRef."
        yield _fixable(hpa, LintRule.SCOPE, (*inner, "describedObject"), reason)


def _target(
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


def _selector(
    hpa: SourcedObject[HorizontalPodAutoscaler],
    external: ExternalMetricSource,
    path: FieldPath,
    workload: str,
) -> Iterator[LintFinding]:
    labels = external.metric.selector.match_labels
    place: FieldPath = (*path, "matchLabels")
    if labels.get(_TARGET_NAME) != workload:
        reason = (
            f"this label must select the workload, or other workloads would count; use {workload}."
        )
        yield _fixable(hpa, LintRule.SCOPE, (*place, MapKey(_TARGET_NAME)), reason)
    if "/" in labels.get(_VERSION_LABEL, ""):
        reason = (
            "label values cannot contain a slash, so the HPA never calls the adapter; remove the "
            "label."
        )
        yield _fixable(hpa, LintRule.SLASH, (*place, MapKey(_VERSION_LABEL)), reason)


def _missing(hpa: SourcedObject[HorizontalPodAutoscaler]) -> Iterator[LintFinding]:
    given = {each.source.metric.name for each in hpa.value.spec.metrics}
    for name in METRICS:
        if name not in given:
            reason = f"{name} is missing, and both metrics are needed to protect state; add it."
            yield _fixable(hpa, LintRule.BOTH, ("spec", "metrics"), reason)


def _tolerances(hpa: SourcedObject[HorizontalPodAutoscaler]) -> Iterator[LintFinding]:
    behavior = hpa.value.spec.behavior
    both = zip(_DIRECTIONS, (behavior.scale_up, behavior.scale_down), strict=True)
    for direction, rules in both:
        if not _equals(rules.tolerance, 0):
            given = "defaults to 10%" if rules.tolerance is None else "is not 0"
            yield _fixable(
                hpa,
                LintRule.TOLERANCE,
                ("spec", "behavior", direction, "tolerance"),
                f'the tolerance {given}, so small changes are ignored; use "0".',
            )


def _scale_down(
    hpa: SourcedObject[HorizontalPodAutoscaler], choices: ManifestOptions
) -> Iterator[LintFinding]:
    rules: HpaScalingRules = hpa.value.spec.behavior.scale_down
    path: FieldPath = ("spec", "behavior", "scaleDown")
    window_s = rules.stabilization_window_seconds
    if window_s is not None and window_s < WINDOW_S_MIN:
        reason = (
            f"a change takes up to {WINDOW_S_MIN} s to reach the HPA; use {WINDOW_S_MIN} or more."
        )
        yield _fixable(
            hpa, LintRule.WINDOW, (*path, "stabilizationWindowSeconds"), reason, is_fault=False
        )
    if rules.select_policy != "Disabled" and not choices.scale_down.is_allowed:
        yield lint_warning(
            hpa.origin,
            LintRule.CLOSED,
            (*path, "selectPolicy"),
            "the installed HPA scales down, but the generated one does not; pass "
            "--allow-scale-down to keep that behavior.",
        )


def _equals(given: str | float | None, number: int) -> bool:
    try:
        return given is not None and compare(from_json(given), from_int(number)) == 0
    except MalformedQuantityError:
        return False
