"""Lints a workload's installed objects against its configuration."""

from collections.abc import Iterator

from springtide.base.errors import SpringtideError
from springtide.replicas.apps.manifests.finding import LintFinding, LintRule, lint_warning
from springtide.replicas.apps.manifests.lint_hpa import check_hpa
from springtide.replicas.apps.manifests.lint_workload import lint_workload
from springtide.replicas.apps.manifests.options import (
    NAMESPACE_LABEL,
    TOLERANCE_ON_SINCE,
    ManifestOptions,
)
from springtide.replicas.model.behavior import ControllerMode
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.workload_schema import HorizontalPodAutoscaler, WorkloadManifest
from springtide.replicas.wire.workloads import ScalingObjects, SourcedObject
from springtide.wire.k8s.schema import Metadata
from springtide.wire.origin import Origin


class WorkloadNotFoundError(SpringtideError):
    """The input files do not contain the configured workload."""


def find_workload(
    scaled: ScalingObjects, settings: ReplicaSettings, namespace: str
) -> SourcedObject[WorkloadManifest]:
    wanted = settings.workload
    for each in scaled.workloads:
        metadata = each.value.metadata
        is_match = (each.value.kind, metadata.name) == (wanted.kind, wanted.name)
        if is_match and (not namespace or metadata.namespace in ("", namespace)):
            return each
    present = ", ".join(
        f"{each.value.kind} {_qualified_name(each.value.metadata)}" for each in scaled.workloads
    )
    sought = f"{namespace}/{wanted.name}" if namespace else wanted.name
    raise WorkloadNotFoundError(
        f"--workload does not contain {wanted.kind} {sought} (found {present or 'no workloads'}): "
        "pass the right file, or correct --namespace or `workload` in the configuration."
    )


def _qualified_name(metadata: Metadata) -> str:
    return f"{metadata.namespace}/{metadata.name}" if metadata.namespace else metadata.name


def lint(
    scaled: ScalingObjects,
    settings: ReplicaSettings,
    choices: ManifestOptions,
    *,
    target: SourcedObject[WorkloadManifest] | None,
    origin: Origin,
) -> tuple[LintFinding, ...]:
    """Return all findings in file order."""
    return tuple(_all(scaled, settings, choices, target, origin))


def _all(
    scaled: ScalingObjects,
    settings: ReplicaSettings,
    choices: ManifestOptions,
    target: SourcedObject[WorkloadManifest] | None,
    origin: Origin,
) -> Iterator[LintFinding]:
    yield from _configuration(settings, choices, origin)
    if target is not None:
        yield from lint_workload(target, settings, choices)
    elif choices.is_sidecar and not choices.app_containers:
        reason = "the patch cannot add a preStop hook to the application; pass --workload or --app-container."
        yield lint_warning(origin, LintRule.PRESTOP, ("application",), reason)
    for each in scaled.autoscalers:
        if _targets_workload(each.value, settings, choices):
            yield from check_hpa(each, settings, choices)


def _configuration(
    settings: ReplicaSettings, choices: ManifestOptions, origin: Origin
) -> Iterator[LintFinding]:
    if settings.knobs.mode is ControllerMode.OBSERVE:
        reason = (
            "observe mode exports no desired count, so the HPA holds; switch to active when you "
            "are ready to scale."
        )
        yield lint_warning(origin, LintRule.OBSERVE, ("mode",), reason)
    for policy in (*settings.built_in, *settings.custom):
        if policy.query and "namespace" not in policy.query:
            reason = f'the query of {policy.name} spans all namespaces; add {NAMESPACE_LABEL}="{choices.namespace}".'
            yield lint_warning(origin, LintRule.NAMESPACE, ("policies",), reason)
    if not choices.reaches:
        reason = (
            "the preStop hook calls /hpa/prestop on the metrics port, where it is not served; set "
            "this to true."
        )
        yield lint_warning(origin, LintRule.REACH, ("process", "prestopOnMetrics"), reason)
    if choices.has_tolerance and choices.kubernetes < TOLERANCE_ON_SINCE:
        version = ".".join(map(str, choices.kubernetes))
        yield lint_warning(
            origin,
            LintRule.GATE,
            (),
            (
                f"Kubernetes {version} drops the tolerance without the HPAConfigurableTolerance "
                "feature gate; enable it in the API server and the controller manager."
            ),
        )


def _targets_workload(
    found: HorizontalPodAutoscaler, settings: ReplicaSettings, choices: ManifestOptions
) -> bool:
    reference, workload = found.spec.scale_target_ref, settings.workload
    is_here = found.metadata.namespace in ("", choices.namespace)
    return is_here and (reference.kind, reference.name) == (workload.kind, workload.name)
