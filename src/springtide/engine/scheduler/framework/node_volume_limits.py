"""NodeVolumeLimits: the pod's volumes stay within each CSI driver's attach limit.

A volume counts once per node, however many pods use it. A volume known only from a VolumeAttachment
counts as attached and, if the pod uses it, again as new. A node without a CSINode has no limits,
and a template node is assumed to have every driver.
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Final

import msgspec
import numpy as np

from springtide.base.annotations import TEMPLATE_LABEL
from springtide.engine.scheduler.framework.interface import (
    SKIPPED,
    PluginResult,
    PluginScope,
    PreFilterResult,
    PreFilterSuccess,
    RowSelection,
)
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.engine.scheduler.framework.volume_claims import (
    named_disks,
    ownership_error,
    requested_claims,
)
from springtide.model.ledger import Ledger
from springtide.model.storage import CsiNode, StorageObjects
from springtide.model.volumes import DiskKind

TOO_MANY: Final = "node(s) exceed max volume count"
# In-tree disk types with CSI migration.
_MIGRATABLE: Final = frozenset({DiskKind.GCE, DiskKind.AWS, DiskKind.AZURE})
_TOO_MANY: Final = 1

Attachable = tuple[str, str]
"""A CSI driver name and a volume handle."""


class NodeVolumeLimits:
    """The NodeVolumeLimits filter plugin. Claims are ignored without `storage`."""

    name = "NodeVolumeLimits"
    scope = PluginScope.USAGE

    def __init__(self, storage: StorageObjects | None = None) -> None:
        self._storage = storage
        self._attachables = AttachmentCache(storage or StorageObjects())

    def prepare(self, info: PodInfo, ledger: Ledger) -> PreFilterResult:
        claims = requested_claims(info) if self._storage is not None else ()
        if not claims and not any(
            disk.kind in _MIGRATABLE for disk in named_disks(info.spec.volumes)
        ):
            return SKIPPED
        storage = self._storage or StorageObjects()
        volumes: list[Attachable] = []
        for reference in claims:
            claim = storage.claims.get(reference.key)
            if claim is None:
                return PreFilterSuccess(
                    _InvalidClaimCheck(f"looking up PVC {reference.key}: {reference.not_found}")
                )
            if error := ownership_error(reference, claim, info):
                return PreFilterSuccess(_InvalidClaimCheck(error))
            if (attachable := self._attachables.of_claim(reference.key)) is not None:
                volumes.append(attachable)
        return PreFilterSuccess(_VolumeLimitsCheck(dict.fromkeys(volumes), self._attachables))


class NodeAttachments(msgspec.Struct, frozen=True):
    """The volumes used by a row's pods, and the attachment count per driver.

    `claims` is the ledger's own mapping. It is replaced on every change, so its identity validates
    the cache. `spare` more volumes of any driver are within the limits.
    """

    node: str
    claims: Mapping[str, int] | None
    by_pods: frozenset[Attachable]
    counts: Mapping[str, int]
    spare: float


class AttachmentCache:
    """Caches the volumes behind claims and VolumeAttachments."""

    def __init__(self, storage: StorageObjects) -> None:
        self.storage = storage
        self._of_claims: dict[str, Attachable | None] = {}
        self._by_row: dict[int, NodeAttachments] = {}
        self._ledger: Ledger | None = None

    def attachments(self, ledger: Ledger, row: int) -> NodeAttachments:
        """Return a row's attachments, cached until its pods change."""
        if ledger is not self._ledger:
            self._ledger, self._by_row = ledger, {}
        cached, node, claims = self._by_row.get(row), ledger.names[row], ledger.claims.get(row)
        if cached is None or cached.claims is not claims or cached.node != node:
            cached = self._by_row[row] = self._count_attachments(node, claims)
        return cached

    def _count_attachments(self, node: str, claims: Mapping[str, int] | None) -> NodeAttachments:
        used = map(self.of_claim, claims or ())
        by_pods = frozenset(volume for volume in used if volume is not None)
        counts = Counter(driver for driver, _ in by_pods.union(self.attached_to(node)))
        csi_node = self.storage.csi_nodes.get(node)
        limits = csi_node.drivers if csi_node else ()
        spare = min((n - counts[driver] for driver, n in limits if n is not None), default=np.inf)
        return NodeAttachments(node, claims, by_pods, counts, spare)

    def of_claim(self, key: str) -> Attachable | None:
        """Return a claim's volume, a placeholder if unprovisioned, or None if not attachable."""
        if key not in self._of_claims:
            self._of_claims[key] = self._of_claim(key)
        return self._of_claims[key]

    def of_volume(self, name: str) -> Attachable | None:
        """Return a volume's driver and handle, or None if it is not a CSI volume."""
        volume = self.storage.volumes.get(name)
        if volume is None or not volume.driver or not volume.handle:
            return None
        return volume.driver, volume.handle

    def attached_to(self, node: str) -> Iterable[Attachable]:
        """Yield what is attached to a node by VolumeAttachments."""
        volumes = map(self.of_volume, self.storage.attached.get(node, ()))
        return (volume for volume in volumes if volume is not None)

    def _of_claim(self, key: str) -> Attachable | None:
        claim = self.storage.claims.get(key)
        if claim is None:
            return None
        if claim.volume in self.storage.volumes:
            return self.of_volume(claim.volume)
        storage_class = self.storage.classes.get(claim.class_name)
        if storage_class is None or not storage_class.provisioner:
            return None
        # The leading slash keeps the placeholder distinct from real handles.
        return storage_class.provisioner, f"/{key}"


class _InvalidClaimCheck:
    """Rejects all nodes because a claim is missing or not owned by the pod."""

    def __init__(self, reason: str) -> None:
        self._reason = reason

    def evaluate(self, ledger: Ledger, selected: RowSelection) -> PluginResult | None:
        rejected = np.ones(len(selected.rows), np.bool_)
        return PluginResult(rejected=rejected, unresolvable=rejected)

    def reasons(self, detail: int) -> tuple[str, ...]:
        assert detail
        return (self._reason,)


class _VolumeLimitsCheck:
    def __init__(self, volumes: Mapping[Attachable, None], attachables: AttachmentCache) -> None:
        self._volumes = frozenset(volumes)
        self._drivers = sorted({driver for driver, _ in volumes})
        self._attachables = attachables
        drivers = attachables.storage.drivers
        self._needed = [
            driver
            for driver in self._drivers
            if driver in drivers and drivers[driver].must_be_installed
        ]

    def evaluate(self, ledger: Ledger, selected: RowSelection) -> PluginResult | None:
        storage = self._attachables.storage
        if not self._volumes or not (storage.csi_nodes or self._needed):
            return None
        bits = [self._evaluate(ledger, row) for row in selected.rows.tolist()]
        detail = np.array(bits, np.uint64)
        rejected = detail > 0
        return PluginResult(rejected=rejected, unresolvable=np.zeros_like(rejected), detail=detail)

    def reasons(self, detail: int) -> tuple[str, ...]:
        if detail == _TOO_MANY:
            return (TOO_MANY,)
        driver = self._needed[detail.bit_length() - 2]
        return (f"{driver} CSI driver is not installed on the node",)

    def _evaluate(self, ledger: Ledger, row: int) -> int:
        """Return 0 if the volumes fit the row, otherwise a reason bit."""
        csi_node = self._attachables.storage.csi_nodes.get(ledger.names[row])
        if self._needed and TEMPLATE_LABEL not in ledger.nodes[row].labels:
            installed = dict(csi_node.drivers) if csi_node else {}
            for index, driver in enumerate(self._needed):
                if driver not in installed:
                    return 1 << (index + 1)
        if csi_node is None:
            return 0
        return self._check_limits(csi_node, ledger, row)

    def _check_limits(self, csi_node: CsiNode, ledger: Ledger, row: int) -> int:
        attached = self._attachables.attachments(ledger, row)
        if len(self._volumes) <= attached.spare:
            return 0
        new = self._volumes - attached.by_pods
        for driver, limit in csi_node.drivers if new else ():
            if limit is None or driver not in self._drivers:
                continue
            added = sum(volume[0] == driver for volume in new)
            if added and added + attached.counts.get(driver, 0) > limit:
                return _TOO_MANY
        return 0
