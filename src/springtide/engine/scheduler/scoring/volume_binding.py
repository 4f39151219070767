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
        self._line = PiecewiseLinear(shape)
        self._storage = storage or StorageObjects()
        self._filter = VolumeBinding(storage)

    def score(self, ask: ScoringPodInfo, ledger: Ledger, selected: RowSelection) -> ScoreResult:
        """Score requested against available storage, by storage class."""
        zeros: Int64 = np.zeros(len(selected.rows), np.int64)
        prepared = self._filter.prepare(ask.framework, ledger)
        if not isinstance(prepared, PreFilterSuccess) or not isinstance(
            prepared.check, VolumeBindingCheck
        ):
            return unnormalized(zeros)
        waiting = prepared.check.waiting
        if waiting is None:
            return unnormalized(zeros)
        served = waiting.served(ledger, selected)
        has_volume: Bool = np.zeros(len(zeros), np.bool_)
        for each in served:
            has_volume |= each.chosen != NONE
        by_volume = self._average(_of_volumes(served, len(zeros)), len(zeros))
        by_capacity = self._average(self._usage_by_capacity(waiting, ledger, selected), len(zeros))
        return unnormalized(np.where(has_volume, by_volume, by_capacity))

    def _average(self, uses: dict[str, "_StorageUsage"], rows: int) -> Int64:
        """Return the average over the storage classes of each row."""
        sums: Int64 = np.zeros(rows, np.int64)
        classes: Int64 = np.zeros(rows, np.int64)
        for use in uses.values():
            sums += np.where(use.counts, self._line.at(use.asked, use.there), 0)
            classes += use.counts
        return round_half_up(sums / np.maximum(classes, 1))

    def _usage_by_capacity(
        self, waiting: DelayedClaims, ledger: Ledger, selected: RowSelection
    ) -> dict[str, "_StorageUsage"]:
        columns = columns_of(ledger.labelsets)
        uses: dict[str, _StorageUsage] = {}
        for claim in waiting.claims:
            storage_class = self._storage.classes[claim.class_name]
            found = sufficient_capacities(claim, storage_class, self._storage) or ()
            use = uses.setdefault(claim.class_name, _StorageUsage(len(selected.rows)))
            left: Bool = np.ones(len(selected.rows), np.bool_)
            for each in found:
                assert each.nodes is not None
                here = left & selected_by([each.nodes], columns).where(ledger, selected)
                # Claims of one class share the capacity, so it is not summed.
                use.there[here] = _value(each.capacity)
                use.asked[here] += _value(claim.requested)
                use.counts |= here
                left &= ~here
        return uses


class _StorageUsage:
    """Requested and available storage of one class, valid on the rows in `counts`."""

    def __init__(self, rows: int) -> None:
        self.asked: Int64 = np.zeros(rows, np.int64)
        self.there: Int64 = np.zeros(rows, np.int64)
        self.counts: Bool = np.zeros(rows, np.bool_)


def _of_volumes(served: Sequence[ClaimMatch], rows: int) -> dict[str, _StorageUsage]:
    uses: dict[str, _StorageUsage] = {}
    for each in served:
        use = uses.setdefault(each.claim.class_name, _StorageUsage(rows))
        # The trailing 0 is selected by `NONE` (-1).
        sizes = np.array([*(_value(volume.capacity) for volume in each.volumes), 0], np.int64)
        is_served = each.chosen != NONE
        use.there += sizes[each.chosen]
        use.asked += np.where(is_served, _value(each.claim.requested), 0)
        use.counts |= is_served
    return uses


def _value(quantity: Quantity | None) -> int:
    return 0 if quantity is None else quantity.value()
