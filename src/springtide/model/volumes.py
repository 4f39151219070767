"""The pod volumes that affect scheduling: claims and single-writer inline disks."""

from enum import StrEnum
from typing import TypeAlias

import msgspec


class ClaimVolume(msgspec.Struct, frozen=True):
    """A reference to a PersistentVolumeClaim in the pod's namespace."""

    claim: str


class EphemeralVolume(msgspec.Struct, frozen=True):
    """A generic ephemeral volume, whose claim is named `<pod>-<volume>`."""

    volume: str


class DiskKind(StrEnum):
    """The in-tree disk types that kube-scheduler checks."""

    GCE = "gcePersistentDisk"
    AWS = "awsElasticBlockStore"
    AZURE = "azureDisk"
    ISCSI = "iscsi"
    RBD = "rbd"


class DiskVolume(msgspec.Struct, frozen=True, kw_only=True):
    """An inline disk; `name` is its disk name, volume ID, IQN or image."""

    kind: DiskKind
    name: str
    pool: str = ""
    monitors: tuple[str, ...] = ()
    is_read_only: bool = False


Volume: TypeAlias = ClaimVolume | EphemeralVolume | DiskVolume
