"""VolumeZone: the node matches the zone and region labels of bound volumes.

A label may list several zones, joined by `__`. A node without any zone or region label accepts
every volume.
"""

from collections.abc import Iterable, Sequence
from typing import Final

import msgspec
import numpy as np

from springtide.engine.scheduler.framework.interface import (
    SKIPPED,
    PluginResult,
    PluginScope,
    PreFilterReject,
    PreFilterResult,
    PreFilterSuccess,
    RowSelection,
)
from springtide.engine.scheduler.framework.label_columns import LabelColumns, columns_of
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.engine.scheduler.framework.volume_claims import (
    NamedClaim,
    requested_claims,
    unresolvable_rejection,
)
from springtide.model.columns import Bool
from springtide.model.ledger import Ledger
from springtide.model.storage import WAIT_FOR_FIRST_CONSUMER, PersistentVolume, StorageObjects

NO_ZONE: Final = "node(s) had no available volume zone"
ZONE_DELIMITER: Final = "__"
_ZONE: Final = "topology.kubernetes.io/zone"
_REGION: Final = "topology.kubernetes.io/region"
_GA_LABELS: Final = {
    "failure-domain.beta.kubernetes.io/zone": _ZONE,
    "failure-domain.beta.kubernetes.io/region": _REGION,
}
_KEYS: Final = (*_GA_LABELS, _ZONE, _REGION)


class ZoneConstraint(msgspec.Struct, frozen=True):
    """The values of one topology label from which a volume is accessible."""

    key: str
    values: frozenset[str]


class VolumeZone:
    """The VolumeZone filter plugin. It is skipped without `storage`."""

    name = "VolumeZone"
    scope = PluginScope.NODE

    def __init__(self, storage: StorageObjects | None = None) -> None:
        self._storage = storage

    def prepare(self, info: PodInfo, ledger: Ledger) -> PreFilterResult:
        storage = self._storage
        if storage is None or not info.spec.volumes:
            return SKIPPED
        constraints: list[ZoneConstraint] = []
        for reference in requested_claims(info):
            result = () if reference.is_ephemeral else _claim_constraints(reference, storage)
            if isinstance(result, str):
                return PreFilterReject(unresolvable_rejection(self.name, result))
            constraints += result
        if not constraints:
            return SKIPPED
        columns = columns_of(ledger.labelsets)
        return PreFilterSuccess(_ZoneCheck(constraints, columns))


def _claim_constraints(
    reference: NamedClaim, storage: StorageObjects
) -> Sequence[ZoneConstraint] | str:
    """Return the zone constraints of a claim's volume, or an error message."""
    claim = storage.claims.get(reference.key)
    if claim is None:
        return reference.not_found
    if not claim.volume:
        return _unbound(claim.class_name, storage)
    volume = storage.volumes.get(claim.volume)
    if volume is None:
        return f'persistentvolume "{claim.volume}" not found'
    return zone_constraints(volume)


def _unbound(class_name: str, storage: StorageObjects) -> Sequence[ZoneConstraint] | str:
    if not class_name:
        return "PersistentVolumeClaim had no pv name and storageClass name"
    storage_class = storage.classes.get(class_name)
    if storage_class is None:
        return f'storageclass.storage.k8s.io "{class_name}" not found'
    if storage_class.binding_mode is None:
        return f'VolumeBindingMode not set for StorageClass "{class_name}"'
    waits = storage_class.binding_mode == WAIT_FOR_FIRST_CONSUMER
    return () if waits else "PersistentVolume had no name"


def zone_constraints(volume: PersistentVolume) -> tuple[ZoneConstraint, ...]:
    """Parse a volume's topology labels, ignoring any that contain an empty zone."""
    parsed = ((key, _zones(volume.labels[key])) for key in _KEYS if key in volume.labels)
    return tuple(ZoneConstraint(key, zones) for key, zones in parsed if zones)


def _zones(label: str) -> frozenset[str]:
    zones = [zone.strip() for zone in label.split(ZONE_DELIMITER)]
    return frozenset(zones) if all(zones) else frozenset()


class _ZoneCheck:
    def __init__(self, constraints: Sequence[ZoneConstraint], columns: LabelColumns) -> None:
        self._constraints = tuple(dict.fromkeys(constraints))
        self._columns = columns

    def evaluate(self, ledger: Ledger, selected: RowSelection) -> PluginResult | None:
        assert ledger.labelsets is self._columns.labelsets
        has_topology: Bool = self._has_any_label(_KEYS)
        mismatched: Bool = np.zeros_like(has_topology)
        for constraint in self._constraints:
            mismatched |= ~self._matches(constraint)
        rejected = (has_topology & mismatched).take(ledger.labelset[selected.cells])
        return PluginResult(rejected=rejected, unresolvable=rejected)

    def reasons(self, detail: int) -> tuple[str, ...]:
        assert detail
        return (NO_ZONE,)

    def _has_any_label(self, keys: Iterable[str]) -> Bool:
        present = [self._columns.where(key, lambda value: value is not None) for key in keys]
        has_any: Bool = np.logical_or.reduce(present)
        return has_any

    def _matches(self, constraint: ZoneConstraint) -> Bool:
        """Return which label sets match. A missing beta label falls back to its GA name."""
        matched = self._columns.where(constraint.key, constraint.values.__contains__)
        ga_label = _GA_LABELS.get(constraint.key)
        if ga_label is None:
            return matched
        is_absent = self._columns.where(constraint.key, lambda value: value is None)
        return matched | (is_absent & self._columns.where(ga_label, constraint.values.__contains__))
