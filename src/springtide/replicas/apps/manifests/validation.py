"""Checks that a configuration is sufficient to generate an HPA."""

from typing import Final

from springtide.replicas.apps.manifests.options import ManifestOptions, MissingOptionError
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.workloads import WORKLOADS
from springtide.wire.k8s.controllers.table import TABLE
from springtide.wire.origin import Origin

DEPLOYMENT: Final = "Deployment"


def validate_settings(
    settings: ReplicaSettings, choices: ManifestOptions, *, origin: Origin
) -> None:
    """Raise `InvalidDocumentError` for an invalid field, or MissingOptionError."""
    _check_kind(settings, origin)
    _check_bounds(settings, origin)
    _check_floor(settings, choices, origin)
    if not choices.has_tolerance and choices.fallback is None and not settings.leader_scales:
        raise MissingOptionError(
            f"Kubernetes {'.'.join(map(str, choices.kubernetes))} has no per-HPA tolerance, and "
            "the default of 10% ignores a change from 10 to 11 replicas. Set the cluster's "
            "tolerance to 0 and pass --tolerance-fallback cluster-flag, or use an executor and "
            "pass --tolerance-fallback executor."
        )


def unsupported_kind(kind: str) -> str:
    """Return why a kind is not supported, with the remedy."""
    cause = f"the pod deletion order of a {kind} is unknown"
    if any(row.kind == kind and row.gang and row.gang.replicas for row in TABLE):
        cause = (
            f"a replica of a {kind} has several pods, and a member drains and keeps only its own"
        )
    return f"{cause}; use {' or '.join(WORKLOADS)}."


def _check_kind(settings: ReplicaSettings, origin: Origin) -> None:
    kind = settings.workload.kind
    if kind not in WORKLOADS:
        raise origin.error(("workload", "kind"), unsupported_kind(kind))
    if kind == DEPLOYMENT and not settings.is_coordinated:
        raise origin.error(
            ("deployment", "coordination"),
            "a Deployment does not delete pods in index order, so the index cannot protect state; "
            "set this to true, or use a StatefulSet.",
        )


def _check_bounds(settings: ReplicaSettings, origin: Origin) -> None:
    limits = settings.limits
    if limits.replicas_min == 0:
        reason = "with 0 replicas no member can request a scale-up; use 1 or more."
        raise origin.error(("replicas", "min"), reason)
    if limits.replicas_max == 0:
        reason = "an HPA requires a limit; set the maximum number of replicas."
        raise origin.error(("replicas", "max"), reason)


def _check_floor(settings: ReplicaSettings, options: ManifestOptions, origin: Origin) -> None:
    replicas_max, floor = settings.limits.maximum, options.floor
    if floor is not None and replicas_max < floor:
        raise origin.error(
            ("replicas", "max"),
            f"{replicas_max} is below {floor}, the highest index that holds state, and the HPA "
            f"immediately deletes pods above its limit; use {floor} or more, or drain first.",
        )
