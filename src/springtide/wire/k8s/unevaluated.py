"""Lists the pod spec fields that filtering does not evaluate, for reports.

These are CSI-migrated disks, claims that a controller has yet to create, and preferences, which
never exclude a node.
"""

from collections.abc import Iterable
from typing import Final

from springtide.model.pod_affinity import SpreadConstraint
from springtide.wire.k8s import schema

SPREAD_PREFERRED: Final = "topologySpreadConstraints.preferred"
AFFINITY_PREFERRED: Final = "affinity.preferred"
CLAIM_VOLUMES: Final = "volumes.persistentVolumeClaim"
DISK_VOLUMES: Final = "volumes.disk"
RESOURCE_CLAIMS: Final = "resourceClaims"


def unevaluated_fields(
    spec: schema.PodSpec,
    affinity: schema.Affinity,
    spread: Iterable[SpreadConstraint],
    *,
    is_manifest: bool = False,
) -> tuple[str, ...]:
    """Return the names of the API fields in use, in a fixed order."""
    return (
        *((SPREAD_PREFERRED,) if any(not entry.is_hard for entry in spread) else ()),
        *_affinity(affinity),
        *_volumes(spec.volumes, is_manifest=is_manifest),
    )


def _affinity(affinity: schema.Affinity) -> tuple[str, ...]:
    pod, anti = affinity.pod_affinity, affinity.pod_anti_affinity
    preferred = (
        pod.preferred_during_scheduling_ignored_during_execution
        or anti.preferred_during_scheduling_ignored_during_execution
        or affinity.node_affinity.preferred_during_scheduling_ignored_during_execution
    )
    return (AFFINITY_PREFERRED,) if preferred else ()


def _volumes(volumes: tuple[schema.Volume, ...], *, is_manifest: bool) -> tuple[str, ...]:
    is_generated = any(_is_generated_claim(volume, is_manifest=is_manifest) for volume in volumes)
    return (
        *((CLAIM_VOLUMES,) if is_generated else ()),
        *((DISK_VOLUMES,) if any(_is_migrated(volume) for volume in volumes) else ()),
    )


def _is_generated_claim(volume: schema.Volume, *, is_manifest: bool) -> bool:
    """Return whether a controller will create the claim along with the pod."""
    claim = volume.persistent_volume_claim
    return (claim is not None and not claim.claim_name) or (
        is_manifest and volume.ephemeral is not None
    )


def _is_migrated(volume: schema.Volume) -> bool:
    """Return whether the disk is CSI-migrated; its attach limit is not checked."""
    kinds = (volume.gce_persistent_disk, volume.aws_elastic_block_store, volume.azure_disk)
    return any(kind is not None for kind in kinds)
