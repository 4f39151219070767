"""VolumeBinding: scores storage utilization for WaitForFirstConsumer claims.

Requests are compared with the size of matched volumes or, without any, with the capacity that
drivers report. Storage classes have equal weight.
"""

from collections.abc import Sequence

import numpy as np

from springtide.base.quantity import Quantity
from springtide.engine.scheduler.framework.delayed_binding import (
    NONE,
    ClaimMatch,
    DelayedClaims,
    sufficient_capacities,
)
from springtide.engine.scheduler.framework.interface import PreFilterSuccess, RowSelection
from springtide.engine.scheduler.framework.label_columns import columns_of
from springtide.engine.scheduler.framework.volume_binding import VolumeBinding, VolumeBindingCheck
from springtide.engine.scheduler.framework.volume_topology import selected_by
from springtide.engine.scheduler.scoring.interface import ScoreResult, unnormalized
from springtide.engine.scheduler.scoring.piecewise_linear import PiecewiseLinear, round_half_up
from springtide.engine.scheduler.scoring.pod_info import ScoringPodInfo
from springtide.model.columns import Bool, Int64
from springtide.model.ledger import Ledger
from springtide.model.plugin_arguments import ShapePoint
from springtide.model.storage import StorageObjects


class VolumeBindingScore:
    """The VolumeBinding score plugin. Without `storage`, all nodes score 0."""

    name = "VolumeBinding"

    def __init__(self, shape: Sequence[ShapePoint], storage: StorageObjects | None = None) -> None:
        self._curve = PiecewiseLinear(shape)
        self._storage = storage or StorageObjects()
        self._filter = VolumeBinding(storage)

    def score(self, info: ScoringPodInfo, ledger: Ledger, selected: RowSelection) -> ScoreResult:
        """Score requested against available storage, by storage class."""
        zeros: Int64 = np.zeros(len(selected.rows), np.int64)
        prepared = self._filter.prepare(info.base, ledger)
        if not isinstance(prepared, PreFilterSuccess) or not isinstance(
            prepared.check, VolumeBindingCheck
        ):
            return unnormalized(zeros)
        delayed = prepared.check.delayed
        if delayed is None:
            return unnormalized(zeros)
        matches = delayed.match_volumes(ledger, selected)
        has_volume: Bool = np.zeros(len(zeros), np.bool_)
        for match in matches:
            has_volume |= match.chosen != NONE
        by_volume = self._average(_usage_by_volume(matches, len(zeros)), len(zeros))
        by_capacity = self._average(self._usage_by_capacity(delayed, ledger, selected), len(zeros))
        return unnormalized(np.where(has_volume, by_volume, by_capacity))

    def _average(self, usages: dict[str, _StorageUsage], rows: int) -> Int64:
        """Return the average over the storage classes of each row."""
        sums: Int64 = np.zeros(rows, np.int64)
        classes: Int64 = np.zeros(rows, np.int64)
        for usage in usages.values():
            sums += np.where(usage.is_counted, self._curve.at(usage.requested, usage.capacity), 0)
            classes += usage.is_counted
        return round_half_up(sums / np.maximum(classes, 1))

    def _usage_by_capacity(
        self, delayed: DelayedClaims, ledger: Ledger, selected: RowSelection
    ) -> dict[str, _StorageUsage]:
        columns = columns_of(ledger.labelsets)
        usages: dict[str, _StorageUsage] = {}
        for claim in delayed.claims:
            storage_class = self._storage.classes[claim.class_name]
            capacities = sufficient_capacities(claim, storage_class, self._storage) or ()
            usage = usages.setdefault(claim.class_name, _StorageUsage(len(selected.rows)))
            unmatched: Bool = np.ones(len(selected.rows), np.bool_)
            for entry in capacities:
                assert entry.nodes is not None
                matched = unmatched & selected_by([entry.nodes], columns).where(ledger, selected)
                # Claims of one class share the capacity, so it is not summed.
                usage.capacity[matched] = _value(entry.capacity)
                usage.requested[matched] += _value(claim.requested)
                usage.is_counted |= matched
                unmatched &= ~matched
        return usages


class _StorageUsage:
    """Requested and available storage of one class, valid on the rows in `is_counted`."""

    def __init__(self, rows: int) -> None:
        self.requested: Int64 = np.zeros(rows, np.int64)
        self.capacity: Int64 = np.zeros(rows, np.int64)
        self.is_counted: Bool = np.zeros(rows, np.bool_)


def _usage_by_volume(matches: Sequence[ClaimMatch], rows: int) -> dict[str, _StorageUsage]:
    usages: dict[str, _StorageUsage] = {}
    for match in matches:
        usage = usages.setdefault(match.claim.class_name, _StorageUsage(rows))
        # The trailing 0 is selected by `NONE` (-1).
        sizes = np.array([*(_value(volume.capacity) for volume in match.volumes), 0], np.int64)
        is_matched = match.chosen != NONE
        usage.capacity += sizes[match.chosen]
        usage.requested += np.where(is_matched, _value(match.claim.requested), 0)
        usage.is_counted |= is_matched
    return usages


def _value(quantity: Quantity | None) -> int:
    return 0 if quantity is None else quantity.value()
