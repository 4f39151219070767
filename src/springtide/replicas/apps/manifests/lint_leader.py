"""The checks of a configuration with `scaler: leader`, in place of those for an HPA."""

from collections.abc import Iterator

from springtide.replicas.apps.manifests.chart import POD, scales
from springtide.replicas.apps.manifests.finding import (
    LintFinding,
    LintRule,
    check_error,
    lint_error,
)
from springtide.replicas.apps.manifests.options import ManifestOptions
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.workload_schema import WorkloadManifest
from springtide.replicas.wire.workloads import AUTOSCALER, ScalingObjects, SourcedObject


def lint_leader(
    objects: ScalingObjects,
    settings: ReplicaSettings,
    options: ManifestOptions,
    target: SourcedObject[WorkloadManifest] | None,
) -> Iterator[LintFinding]:
    yield from _check_autoscalers(objects, settings, options)
    if target is not None and target.value.spec.template.spec.sidecar is None:
        reason = (
            "only the sidecar can run `scaler: leader`, and no container runs `springtide replicas "
            "run`; add it with `springtide replicas inject`."
        )
        yield check_error(target.origin, LintRule.CONTAINER, (*POD, "containers"), reason)


def _check_autoscalers(
    objects: ScalingObjects, settings: ReplicaSettings, options: ManifestOptions
) -> Iterator[LintFinding]:
    workload = settings.workload
    for kind, found in (
        (AUTOSCALER, objects.autoscalers),
        ("ScaledObject", objects.scaled_objects),
    ):
        for other in found:
            if scales(other.value, workload.kind, workload.name, options.namespace):
                reason = (
                    f"the {kind} {other.value.metadata.name} scales {workload.name} too, and the "
                    "leader would yield to it; remove it from the input, and delete it from the "
                    "cluster."
                )
                yield lint_error(other.origin, LintRule.TWO, ("spec", "scaleTargetRef"), reason)
