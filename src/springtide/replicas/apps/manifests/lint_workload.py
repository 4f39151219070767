"""Lints a workload spec: replicas, ordinals, pod management, volumes and updates."""

from collections.abc import Iterator

from springtide.replicas.apps.manifests.finding import (
    LintFinding,
    LintRule,
    lint_error,
    lint_warning,
)
from springtide.replicas.apps.manifests.lint_pods import lint_pods
from springtide.replicas.apps.manifests.options import ManifestOptions, container_of
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.workload_schema import WorkloadManifest
from springtide.replicas.wire.workloads import SourcedObject
from springtide.wire.validation import FieldPath


def lint_workload(
    target: SourcedObject[WorkloadManifest], settings: ReplicaSettings, options: ManifestOptions
) -> Iterator[LintFinding]:
    if not options.is_light:
        yield from _check_replicas(target, settings, options)
    yield from _check_owner(target)
    yield from lint_pods(target, settings, options)
    if target.value.kind == "StatefulSet" and not options.is_light:
        yield from _check_ordinals(target, options)
        yield from _check_pod_management(target, options)
        yield from _check_volumes(target)
        yield from _check_update_strategy(target, options)


def _check_replicas(
    target: SourcedObject[WorkloadManifest], settings: ReplicaSettings, options: ManifestOptions
) -> Iterator[LintFinding]:
    replicas = target.value.spec.replicas
    path: FieldPath = ("spec", "replicas")
    if replicas is None:
        return
    replicas_max = settings.limits.maximum
    if replicas > replicas_max and settings.leader_scales:
        reason = (
            f"{replicas} is above the maximum of {replicas_max}, so the leader will drain and "
            "remove pods whatever their load; raise the maximum to keep them."
        )
        yield lint_warning(target.origin, LintRule.MAX, path, reason)
    elif replicas > replicas_max and options.floor is None:
        yield lint_error(
            target.origin,
            LintRule.MAX,
            path,
            (
                f"{replicas} exceeds replicas.max ({replicas_max}), so the HPA would delete replicas even if "
                "they hold state; raise replicas.max, or pass the current hpa_stateful_index as "
                "--floor."
            ),
        )
    if replicas == 0:
        scaler = "leader" if settings.leader_scales else "HPA"
        reason = f"0 replicas disables the {scaler}; scale to 1 or more once."
        yield lint_warning(target.origin, LintRule.ZERO, path, reason)


def _check_owner(target: SourcedObject[WorkloadManifest]) -> Iterator[LintFinding]:
    for index, owner in enumerate(target.value.metadata.owner_references):
        if owner.controller:
            reason = (
                f"{owner.kind} {owner.name} controls this workload, and may reset its replicas and "
                "undo the patch; make its operator leave both alone."
            )
            path: FieldPath = ("metadata", "ownerReferences", index)
            yield lint_warning(target.origin, LintRule.TWO, path, reason)


def _check_ordinals(
    target: SourcedObject[WorkloadManifest], options: ManifestOptions
) -> Iterator[LintFinding]:
    start = target.value.spec.ordinals.start
    if start != (options.ordinals_start or 0):
        reason = (
            f"ordinals start at {start}, but --ordinals-start is {options.ordinals_start}; pass "
            f"{start}."
        )
        yield lint_error(target.origin, LintRule.ORDINALS, ("spec", "ordinals", "start"), reason)


def _check_pod_management(
    target: SourcedObject[WorkloadManifest], options: ManifestOptions
) -> Iterator[LintFinding]:
    spec = target.value.spec
    if spec.pod_management_policy != "OrderedReady":
        return
    reason = "one unready pod blocks all scaling; use Parallel, unless members must start in order."
    if options.has_ready_url:
        reason += " The next pod starts only once application.ready is true, so that must not wait for it."
    yield lint_warning(target.origin, LintRule.ORDER, ("spec", "podManagementPolicy"), reason)
    if spec.min_ready_seconds > 0:
        yield lint_warning(
            target.origin,
            LintRule.ORDER,
            ("spec", "minReadySeconds"),
            (
                f"each new pod waits another {spec.min_ready_seconds} s for the previous pod and may "
                "stall; remove this, or set podManagementPolicy to Parallel."
            ),
        )


def _check_volumes(target: SourcedObject[WorkloadManifest]) -> Iterator[LintFinding]:
    if target.value.spec.retention.when_scaled == "Delete":
        yield lint_warning(
            target.origin,
            LintRule.VOLUMES,
            ("spec", "persistentVolumeClaimRetentionPolicy", "whenScaled"),
            "a member's volumes are deleted on scale-down; use Retain, unless the data is "
            "replicated.",
        )


def _check_update_strategy(
    target: SourcedObject[WorkloadManifest], options: ManifestOptions
) -> Iterator[LintFinding]:
    strategy = target.value.spec.update_strategy
    container = container_of(target.value, options.container)
    has_hook = container is None or bool(container.lifecycle.pre_stop)
    if strategy.type == "Recreate":
        yield lint_error(
            target.origin,
            LintRule.UPDATE,
            ("spec", "updateStrategy"),
            (
                "Recreate deletes all members at once for each update, so no peer can take their "
                "state; use RollingUpdate or OnDelete."
            ),
        )
    elif strategy.type != "OnDelete" and not strategy.rolling_update.partition and not has_hook:
        yield lint_warning(
            target.origin,
            LintRule.UPDATE,
            ("spec", "updateStrategy"),
            (
                "a rolling update restarts members even if they hold state; use OnDelete or a "
                "partition, or add a preStop hook."
            ),
        )
