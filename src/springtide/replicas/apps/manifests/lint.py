"""Lints a workload's installed objects against its configuration."""

from collections.abc import Iterator

from springtide.base.errors import SpringtideError
from springtide.replicas.apps.manifests.chart import Chart, scales
from springtide.replicas.apps.manifests.finding import (
    LintFinding,
    LintRule,
    lint_warning,
)
from springtide.replicas.apps.manifests.lint_chart import lint_chart
from springtide.replicas.apps.manifests.lint_count import check_count
from springtide.replicas.apps.manifests.lint_hpa import check_hpa
from springtide.replicas.apps.manifests.lint_keda import check_prometheus, check_scaled_object
from springtide.replicas.apps.manifests.lint_leader import lint_leader
from springtide.replicas.apps.manifests.lint_workload import lint_workload
from springtide.replicas.apps.manifests.options import (
    NAMESPACE_LABEL,
    TOLERANCE_ON_SINCE,
    ManifestOptions,
    ToleranceFallback,
)
from springtide.replicas.apps.manifests.tokens import check_default_account, check_token
from springtide.replicas.model.behavior import ControllerMode
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.workload_schema import (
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
    if not options.is_light:
        yield from _lint_configuration(settings, options, origin)
    if target is not None:
        chart = Chart(objects, target, options.namespace)
        yield from check_count(chart, settings, options)
        yield from lint_workload(target, settings, options)
        yield from lint_chart(chart, options, origin)
        yield from check_token(chart, options)
    elif options.is_sidecar:
        yield from check_default_account(options, origin)
        if not options.app_containers:
            reason = "the patch cannot add a preStop hook to the application; pass --workload or --app-container."
            yield lint_warning(origin, LintRule.PRESTOP, ("application",), reason)
    if settings.leader_scales:
        yield from lint_leader(objects, settings, options, target)
    elif not options.is_light:
        yield from _lint_autoscalers(objects, settings, options)


def _lint_autoscalers(
    objects: ScalingObjects, settings: ReplicaSettings, options: ManifestOptions
) -> Iterator[LintFinding]:
    workload = settings.workload
    scaled_names = {scaled.value.metadata.name for scaled in objects.scaled_objects}
    for hpa in objects.autoscalers:
        # KEDA makes its HPA from the ScaledObject, which is checked instead.
        owners = hpa.value.metadata.owner_references
        if any(owner.kind == "ScaledObject" and owner.name in scaled_names for owner in owners):
            continue
        if scales(hpa.value, workload.kind, workload.name, options.namespace):
            yield from check_hpa(hpa, settings, options)
    for scaled in objects.scaled_objects:
        if scales(scaled.value, workload.kind, workload.name, options.namespace):
            yield from check_scaled_object(scaled, settings, options, generated=options.autoscaler)


def _lint_configuration(
    settings: ReplicaSettings, options: ManifestOptions, origin: Origin
) -> Iterator[LintFinding]:
    if settings.knobs.mode is ControllerMode.OBSERVE:
        effect = "exports no desired count, so the HPA keeps its count"
        if settings.leader_scales:
            effect = "never changes the count"
        reason = f"observe mode {effect}; switch to active when you are ready to scale."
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
    if settings.leader_scales:
        return
    has_hpa = options.fallback is not ToleranceFallback.EXECUTOR
    if not has_hpa and settings.is_coordinated:
        reason = (
            "nothing will scale this Deployment: no autoscaler is printed, and the executor scales "
            "only StatefulSets; use --metrics-api keda, external or custom."
        )
        yield lint_warning(origin, LintRule.TWO, ("workload", "kind"), reason)
    if options.uses_keda and options.prometheus is not None:
        yield from check_prometheus(options.prometheus, origin)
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
