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
    target: SourcedObject[WorkloadManifest], settings: ReplicaSettings, choices: ManifestOptions
) -> Iterator[LintFinding]:
    yield from _replicas(target, settings, choices)
    yield from lint_pods(target, settings, choices)
    if target.value.kind == "StatefulSet":
        yield from _ordinals(target, choices)
        yield from _order(target)
        yield from _volumes(target)
        yield from _update(target, choices)


def _replicas(
    target: SourcedObject[WorkloadManifest], settings: ReplicaSettings, choices: ManifestOptions
) -> Iterator[LintFinding]:
    given = target.value.spec.replicas
    path: FieldPath = ("spec", "replicas")
    if given is None:
        return
    most = settings.limits.most
    if given > most and choices.floor is None:
        yield lint_error(
            target.origin,
            LintRule.MAX,
            path,
            (
                f"{given} are above replicas.max, which is {most}, and an autoscaler deletes the rest at once, "
                "whatever it holds; write a higher replicas.max, or say by --floor what hpa_stateful_index is."
            ),
        )
    if given == 0:
        reason = "with 0 an autoscaler is off; scale to 1 or more once."
        yield lint_warning(target.origin, LintRule.ZERO, path, reason)
    elif not target.value.metadata.uid:
        yield lint_warning(
            target.origin,
            LintRule.REPLICAS,
            path,
            "whoever applies this again sets the replicas, whatever they hold; remove the field.",
        )


def _ordinals(
    target: SourcedObject[WorkloadManifest], choices: ManifestOptions
) -> Iterator[LintFinding]:
    start = target.value.spec.ordinals.start
    if start != (choices.ordinals_start or 0):
        reason = f"pods are counted from {start}, and --ordinals-start says {choices.ordinals_start}; give {start}."
        yield lint_error(target.origin, LintRule.ORDINALS, ("spec", "ordinals", "start"), reason)


def _order(target: SourcedObject[WorkloadManifest]) -> Iterator[LintFinding]:
    spec = target.value.spec
    if spec.pod_management_policy != "OrderedReady":
        return
    yield lint_warning(
        target.origin,
        LintRule.ORDER,
        ("spec", "podManagementPolicy"),
        (
            "one pod that is not ready keeps all others from coming and going; write Parallel, unless members "
            "must start one after the other."
        ),
    )
    if spec.min_ready_seconds > 0:
        yield lint_warning(
            target.origin,
            LintRule.ORDER,
            ("spec", "minReadySeconds"),
            (
                f"each step waits {spec.min_ready_seconds} s more for the pod before, and may stand still; "
                "remove it, or write Parallel as podManagementPolicy."
            ),
        )


def _volumes(target: SourcedObject[WorkloadManifest]) -> Iterator[LintFinding]:
    if target.value.spec.retention.when_scaled == "Delete":
        yield lint_warning(
            target.origin,
            LintRule.VOLUMES,
            ("spec", "persistentVolumeClaimRetentionPolicy", "whenScaled"),
            "what a member has written is deleted with it; write Retain, unless all of it is elsewhere too.",
        )


def _update(
    target: SourcedObject[WorkloadManifest], choices: ManifestOptions
) -> Iterator[LintFinding]:
    strategy = target.value.spec.update_strategy
    container = container_of(target.value, choices.container)
    has_hook = container is None or bool(container.lifecycle.pre_stop)
    if strategy.type != "OnDelete" and not strategy.rolling_update.partition and not has_hook:
        yield lint_warning(
            target.origin,
            LintRule.UPDATE,
            ("spec", "updateStrategy"),
            (
                "an update restarts members whatever they hold; write OnDelete or a partition, or give the "
                "container a preStop hook."
            ),
        )
