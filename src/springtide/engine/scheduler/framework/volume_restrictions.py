"""VolumeRestrictions: inline disks and ReadWriteOncePod claims do not conflict.

Two pods on a node can share an inline disk only if both mount it read-only, and never an AWS EBS
volume. A ReadWriteOncePod claim has one pod in the cluster.
"""

from collections.abc import Iterable, Sequence
from typing import Final

import numpy as np

from springtide.engine.scheduler.framework.interface import (
    PluginResult,
    PluginScope,
    PreFilterReject,
    PreFilterResult,
    PreFilterSkip,
    PreFilterSuccess,
    RowSelection,
)
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.engine.scheduler.framework.volume_claims import (
    named_disks,
    requested_claims,
    unresolvable_rejection,
)
from springtide.model.ledger import Ledger
from springtide.model.storage import READ_WRITE_ONCE_POD, StorageObjects
from springtide.model.volumes import DiskKind, DiskVolume, Volume

DISK_IN_USE: Final = "node(s) had no available disk"
CLAIM_IN_USE: Final = (
    "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode "
    "already in-use by another pod"
)
_DISK: Final = 1
_CLAIM: Final = 2


class VolumeRestrictions:
    """The VolumeRestrictions filter plugin. Claims are ignored without `storage`."""

    name = "VolumeRestrictions"
    scope = PluginScope.USAGE

    def __init__(self, storage: StorageObjects | None = None) -> None:
        self._storage = storage

    def prepare(self, info: PodInfo, ledger: Ledger) -> PreFilterResult:
        """Collect restricted disks and check whether a ReadWriteOncePod claim is in use."""
        disks = restricted_disks(info.spec.volumes)
        exclusive: list[str] = []
        for reference in requested_claims(info) if self._storage is not None else ():
            if reference.is_ephemeral:
                continue
            claim = self._storage.claims.get(reference.key) if self._storage else None
            if claim is None:
                return PreFilterReject(unresolvable_rejection(self.name, reference.not_found))
            if READ_WRITE_ONCE_POD in claim.access_modes:
                exclusive.append(reference.key)
        is_claim_in_use = any(key in ledger.claim_users for key in exclusive)
        # A placement on any node may take such a claim.
        if disks or is_claim_in_use:
            return PreFilterSuccess(
                _RestrictionsCheck(disks, is_claim_in_use=is_claim_in_use), is_stable=not exclusive
            )
        return PreFilterSkip(is_stable=not exclusive)


def restricted_disks(volumes: Iterable[Volume]) -> tuple[DiskVolume, ...]:
    """Return the inline disks that can conflict."""
    return tuple(disk for disk in named_disks(volumes) if disk.kind is not DiskKind.AZURE)


class _RestrictionsCheck:
    def __init__(self, disks: Sequence[DiskVolume], *, is_claim_in_use: bool) -> None:
        self._disks = disks
        self._is_claim_in_use = is_claim_in_use

    def evaluate(self, ledger: Ledger, selected: RowSelection) -> PluginResult | None:
        detail = np.full(len(selected.rows), _CLAIM if self._is_claim_in_use else 0, np.uint64)
        if self._disks and ledger.disks:
            used = map(ledger.disks.get, selected.rows.tolist())
            in_use = [disks is not None and _conflict(self._disks, disks) for disks in used]
            detail[np.array(in_use, np.bool_)] = _DISK
        rejected = detail > 0
        return PluginResult(rejected=rejected, unresolvable=np.zeros_like(rejected), detail=detail)

    def reasons(self, detail: int) -> tuple[str, ...]:
        return (DISK_IN_USE,) if detail & _DISK else (CLAIM_IN_USE,)


def _conflict(requested: Iterable[DiskVolume], used: Iterable[DiskVolume]) -> bool:
    others = tuple(used)
    return any(_disks_conflict(disk, other) for disk in requested for other in others)


def _disks_conflict(disk: DiskVolume, other: DiskVolume) -> bool:
    if (disk.kind, disk.name, disk.pool) != (other.kind, other.name, other.pool):
        return False
    if disk.kind is DiskKind.AWS:
        return True
    if disk.kind is DiskKind.RBD and set(disk.monitors).isdisjoint(other.monitors):
        return False
    return not (disk.is_read_only and other.is_read_only)
