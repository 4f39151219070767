"""VolumeBinding: bound volumes are accessible, and unbound claims can be bound.

A WaitForFirstConsumer claim gets the smallest matching volume, or is provisioned where its class
allows and the driver has capacity. Template nodes have no CSIStorageCapacity and are assumed to
have enough.
"""

from collections.abc import Sequence
from typing import Final

import numpy as np

from springtide.engine.scheduler.framework.delayed_binding import DelayedClaims, VolumeIndex
from springtide.engine.scheduler.framework.interface import (
    SKIPPED,
    Bits,
    PluginFailure,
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
    ownership_error,
    requested_claims,
    unresolvable_rejection,
)
from springtide.engine.scheduler.framework.volume_topology import accessible_nodes
from springtide.model.columns import Bool
from springtide.model.ledger import Ledger
from springtide.model.storage import WAIT_FOR_FIRST_CONSUMER, StorageObjects, VolumeClaim

UNBOUND: Final = "pod has unbound immediate PersistentVolumeClaims"
OUT_OF_REACH: Final = "node(s) didn't match PersistentVolume's node affinity"
NO_VOLUME: Final = "node(s) didn't find available persistent volumes to bind"
NO_SPACE: Final = "node(s) did not have enough free storage"
NO_SUCH_VOLUME: Final = "node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)"
_REASONS: Final = (OUT_OF_REACH, NO_VOLUME, NO_SPACE, NO_SUCH_VOLUME)
_OUT_OF_REACH, _NO_VOLUME, _NO_SPACE, _NO_SUCH_VOLUME = (
    np.uint64(1 << index) for index in range(len(_REASONS))
)
LOST: Final = "Lost"


class VolumeBinding:
    """The VolumeBinding filter plugin. It is skipped without `storage`."""

    name = "VolumeBinding"
    reads = PluginScope.NODE

    def __init__(self, storage: StorageObjects | None = None) -> None:
        self._storage = storage
        self._shelf = VolumeIndex(storage or StorageObjects())

    def prepare(self, ask: PodInfo, ledger: Ledger) -> PreFilterResult:
        """Split the claims into bound and delayed ones; any other claim rejects the pod."""
        storage = self._storage
        if storage is None or not ask.spec.volumes:
            return SKIPPED
        named = requested_claims(ask)
        if not named:
            return SKIPPED
        error = next(filter(None, (_claim_error(each, storage, ask) for each in named)), "")
        if error:
            return PreFilterReject(unresolvable_rejection(self.name, error))
        claims = [storage.claims[each.key] for each in named]
        waiting = [claim for claim in claims if not claim.is_bound]
        for claim in waiting:
            storage_class = storage.classes.get(claim.class_name)
            if storage_class is not None and storage_class.binding_mode is None:
                return PluginFailure(
                    f'VolumeBindingMode not set for StorageClass "{storage_class.name}"'
                )
        if not all(_is_delayed(claim, storage) for claim in waiting):
            return PreFilterReject(unresolvable_rejection(self.name, UNBOUND))
        columns = columns_of(ledger.labelsets)
        bound = [claim.volume for claim in claims if claim.is_bound]
        return PreFilterSuccess(VolumeBindingCheck(bound, waiting, self._shelf, columns))


def _claim_error(named: NamedClaim, storage: StorageObjects, ask: PodInfo) -> str:
    """Return why the claim is unusable on every node, or an empty string."""
    claim = storage.claims.get(named.key)
    quoted = f'persistentvolumeclaim "{named.name}"'
    if claim is None:
        waits = f"waiting for ephemeral volume controller to create the {quoted}"
        return waits if named.is_ephemeral else named.not_found
    if claim.phase == LOST:
        return f'{quoted} bound to non-existent persistentvolume "{claim.volume}"'
    if claim.is_terminating:
        return f"{quoted} is being deleted"
    return ownership_error(named, claim, ask)


def _is_delayed(claim: VolumeClaim, storage: StorageObjects) -> bool:
    """Return whether a claim waits for its first consumer and is not pre-bound."""
    storage_class = storage.classes.get(claim.class_name)
    mode = storage_class.binding_mode if storage_class is not None else None
    return mode == WAIT_FOR_FIRST_CONSUMER and not claim.volume


class VolumeBindingCheck:
    """Evaluates the bound and the delayed claims of one pod."""

    def __init__(
        self,
        bound: Sequence[str],
        waiting: Sequence[VolumeClaim],
        shelf: VolumeIndex,
        columns: LabelColumns,
    ) -> None:
        volumes = [shelf.storage.volumes.get(name) for name in bound]
        # The first volume that is missing ends the search.
        found = volumes.index(None) if None in volumes else len(volumes)
        self._is_missing = found < len(volumes)
        self._bound = [
            accessible_nodes(each.node_terms, columns)
            for each in volumes[:found]
            if each is not None and each.node_terms is not None
        ]
        self.waiting = DelayedClaims(waiting, shelf, columns) if waiting else None

    def evaluate(self, ledger: Ledger, selected: RowSelection) -> PluginResult | None:
        accessible: Bool = np.ones(len(selected.rows), np.bool_)
        for each in self._bound:
            accessible &= each.where(ledger, selected)
        detail: Bits = np.where(accessible, np.uint64(0), _OUT_OF_REACH)
        if self._is_missing:
            detail[accessible] |= _NO_SUCH_VOLUME
        if self.waiting is not None:
            verdict = self.waiting.judge(ledger, selected)
            detail[verdict.no_volume] |= _NO_VOLUME
            detail[verdict.no_space] |= _NO_SPACE
        rejected = detail > 0
        return PluginResult(refused=rejected, unresolvable=rejected, detail=detail)

    def reasons(self, detail: int) -> tuple[str, ...]:
        return tuple(text for bit, text in enumerate(_REASONS) if detail >> bit & 1)
