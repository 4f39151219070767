"""The checks of a configuration with `scaler: leader`, in place of those for an HPA."""

from collections.abc import Iterator

from springtide.replicas.apps.manifests.chart import POD, Chart, scales
from springtide.replicas.apps.manifests.finding import (
    LintFinding,
    LintRule,
    check_error,
    lint_error,
    lint_warning,
)
from springtide.replicas.apps.manifests.lint_token import check_token
from springtide.replicas.apps.manifests.options import ManifestOptions
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.workload_schema import WorkloadManifest
from springtide.replicas.wire.workloads import AUTOSCALER, ScalingObjects, SourcedObject
from springtide.wire.origin import Origin


def lint_leader(
    objects: ScalingObjects,
    settings: ReplicaSettings,
    options: ManifestOptions,
    target: SourcedObject[WorkloadManifest] | None,
    config: Origin,
) -> Iterator[LintFinding]:
    yield from _check_autoscalers(objects, settings, options)
    if target is None:
        reason = (
            f"every container with the token of {options.service_account} may scale the workload; "
            "pass --workload to check that only the sidecar has it."
        )
        yield lint_warning(config, LintRule.ACCOUNT, ("scaler",), reason)
        return
    chart = Chart(objects, target, options.namespace)
    if chart.pod.sidecar is None:
        reason = (
            "only the sidecar can run `scaler: leader`, and no container runs `springtide replicas "
            "run`; add it with `springtide replicas inject`."
        )
        yield check_error(target.origin, LintRule.CONTAINER, (*POD, "containers"), reason)
    yield from check_token(chart, options)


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
                # Without its autoscaler, a chart from `helm create` sets `spec.replicas` to 1.
                reason = (
                    f"the {kind} {other.value.metadata.name} scales {workload.name} too, and the "
                    "leader would yield to it; remove it from the input, and delete it from the "
                    "cluster. If your chart then sets spec.replicas, set that to the running count, "
                    "or the apply deletes pods."
                )
                yield lint_error(other.origin, LintRule.TWO, ("spec", "scaleTargetRef"), reason)
