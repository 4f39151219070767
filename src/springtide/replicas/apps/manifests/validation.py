"""Checks that a configuration is sufficient to generate an HPA."""

from typing import Final

from springtide.replicas.apps.manifests.options import ManifestOptions, MissingOptionError
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.workloads import WORKLOADS
from springtide.wire.origin import Origin

DEPLOYMENT: Final = "Deployment"


def validate_settings(
    settings: ReplicaSettings, choices: ManifestOptions, *, origin: Origin
) -> None:
    """Raise `InvalidDocument` for an invalid field, or MissingOptionError."""
    _check_kind(settings, origin)
    _check_bounds(settings, origin)
    _check_floor(settings, choices, origin)
    if not choices.has_tolerance and choices.fallback is None:
        raise MissingOptionError(
            f"Autoscalers of Kubernetes {'.'.join(map(str, choices.kubernetes))} have no tolerance of their own, "
            "and by that of the cluster, a tenth, 11 is never reached from 10: set the cluster's to 0 and give "
            "--tolerance-fallback cluster-flag, or scale by an executor and give --tolerance-fallback executor."
        )


def _check_kind(settings: ReplicaSettings, origin: Origin) -> None:
    kind = settings.workload.kind
    if kind not in WORKLOADS:
        reason = (
            f"nobody knows in which order a {kind} deletes pods; write {' or '.join(WORKLOADS)}."
        )
        raise origin.fault(("workload", "kind"), reason)
    if kind == DEPLOYMENT and not settings.is_coordinated:
        raise origin.fault(
            ("deployment", "coordination"),
            "a Deployment deletes pods in no order, so an index does not keep those that hold state; "
            "write true, or make the workload a StatefulSet.",
        )


def _check_bounds(settings: ReplicaSettings, origin: Origin) -> None:
    limits = settings.limits
    if limits.replicas_min == 0:
        reason = "with 0 replicas nobody is left to say how many are needed; write 1 or more."
        raise origin.fault(("replicas", "min"), reason)
    if limits.replicas_max == 0:
        reason = "an autoscaler has a limit; write the most replicas that there may ever be."
        raise origin.fault(("replicas", "max"), reason)


def _check_floor(settings: ReplicaSettings, choices: ManifestOptions, origin: Origin) -> None:
    most, floor = settings.limits.most, choices.floor
    if floor is not None and most < floor:
        raise origin.fault(
            ("replicas", "max"),
            f"{most} is below {floor}, the highest index that holds state, and an autoscaler deletes "
            f"whatever is above its limit at once; write {floor} or more, or drain first.",
        )
