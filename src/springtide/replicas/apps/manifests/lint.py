"""Lints a workload's installed objects against its configuration."""

from collections.abc import Iterator

from springtide.base.errors import SpringtideError
from springtide.replicas.apps.manifests.finding import (
    LintFinding,
    LintRule,
    lint_error,
    lint_warning,
)
from springtide.replicas.apps.manifests.lint_hpa import check_hpa
from springtide.replicas.apps.manifests.lint_workload import lint_workload
from springtide.replicas.apps.manifests.options import (
    NAMESPACE_LABEL,
    TOLERANCE_ON_SINCE,
    ManifestOptions,
    ToleranceFallback,
)
from springtide.replicas.model.behavior import ControllerMode
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.workload_schema import (
    HorizontalPodAutoscaler,
    ScaledObject,
    WorkloadManifest,
)
from springtide.replicas.wire.workloads import ScalingObjects, SourcedObject
from springtide.wire.k8s.schema import Metadata
from springtide.wire.origin import Origin


class WorkloadNotFoundError(SpringtideError):
    """The input files do not contain the configured workload."""


def find_workload(
    scaled: ScalingObjects, settings: ReplicaSettings, namespace: str
) -> SourcedObject[WorkloadManifest]:
    configured = settings.workload
    for workload in scaled.workloads:
        metadata = workload.value.metadata
        is_match = (workload.value.kind, metadata.name) == (configured.kind, configured.name)
        if is_match and (not namespace or metadata.namespace in ("", namespace)):
            return workload
    present = ", ".join(
        f"{workload.value.kind} {_qualified_name(workload.value.metadata)}"
        for workload in scaled.workloads
    )
    found = present or "no StatefulSet or Deployment, the only supported kinds"
    qualified_name = f"{namespace}/{configured.name}" if namespace else configured.name
    raise WorkloadNotFoundError(
        f"--workload does not contain {configured.kind} {qualified_name} (found {found}): "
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
    return tuple(_findings(scaled, settings, choices, target, origin))


def _findings(
    objects: ScalingObjects,
    settings: ReplicaSettings,
    options: ManifestOptions,
    target: SourcedObject[WorkloadManifest] | None,
    origin: Origin,
) -> Iterator[LintFinding]:
    yield from _lint_configuration(settings, options, origin)
    if target is not None:
        yield from lint_workload(target, settings, options)
    elif options.is_sidecar and not options.app_containers:
        reason = "the patch cannot add a preStop hook to the application; pass --workload or --app-container."
        yield lint_warning(origin, LintRule.PRESTOP, ("application",), reason)
    for hpa in objects.autoscalers:
        if _targets_workload(hpa.value, settings, options):
            yield from check_hpa(hpa, settings, options)
    for scaled in objects.scaled_objects:
        if _targets_workload(scaled.value, settings, options):
            reason = (
                f"KEDA also scales {settings.workload.name}, and removes replicas that have not "
                f"drained; delete the ScaledObject {scaled.value.metadata.name}."
            )
            yield lint_error(scaled.origin, LintRule.TWO, ("spec", "scaleTargetRef"), reason)


def _lint_configuration(
    settings: ReplicaSettings, options: ManifestOptions, origin: Origin
) -> Iterator[LintFinding]:
    if settings.knobs.mode is ControllerMode.OBSERVE:
        reason = (
            "observe mode exports no desired count, so the HPA holds; switch to active when you "
            "are ready to scale."
        )
        yield lint_warning(origin, LintRule.OBSERVE, ("mode",), reason)
    for policy in (*settings.built_in, *settings.custom):
        if policy.query and "namespace" not in policy.query:
            reason = f'the query of {policy.name} spans all namespaces; add {NAMESPACE_LABEL}="{options.namespace}".'
            yield lint_warning(origin, LintRule.NAMESPACE, ("policies",), reason)
    if not options.reaches:
        reason = (
            "the preStop hook calls /hpa/prestop on the metrics port, where it is not served; set "
            "this to true."
        )
        yield lint_warning(origin, LintRule.REACH, ("process", "prestopOnMetrics"), reason)
    has_hpa = options.fallback is not ToleranceFallback.EXECUTOR
    if has_hpa and options.has_tolerance and options.kubernetes < TOLERANCE_ON_SINCE:
        version = ".".join(map(str, options.kubernetes))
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
    autoscaler: HorizontalPodAutoscaler | ScaledObject,
    settings: ReplicaSettings,
    options: ManifestOptions,
) -> bool:
    reference, workload = autoscaler.spec.scale_target_ref, settings.workload
    is_same_namespace = autoscaler.metadata.namespace in ("", options.namespace)
    return is_same_namespace and (reference.kind, reference.name) == (workload.kind, workload.name)
