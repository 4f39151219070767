"""What Ascend adds to the standard fit: the soft split, templates, modules of two and networks."""

from collections.abc import Iterator

import numpy as np
from msgspec.structs import replace

from springtide.engine.devices.standard_fit import StandardFit, candidate_positions
from springtide.engine.devices.standard_request import ChipRequest, StandardPodRequest
from springtide.engine.placement import checks
from springtide.engine.placement.cells import Cells, Codes, looked_up, note, per_row, table
from springtide.engine.placement.family import ACCEPTED, Verdicts
from springtide.engine.placement.trial import Trial
from springtide.model.columns import Bool, Int32, distinct
from springtide.model.device import Grant
from springtide.model.refusal import Refusal
from springtide.vendors.ascend import topology
from springtide.vendors.ascend.ask import AscendAsk, needs_pairs
from springtide.vendors.ascend.config import FAMILY_NAME, SOFT, ascend_chip


class AscendFit(StandardFit):
    """Fits a pod to Ascend chips."""

    def __init__(self, pod: StandardPodRequest) -> None:
        super().__init__(pod)
        self._is_soft = isinstance(pod, AscendAsk) and pod.is_soft

    def search(self, request: ChipRequest, trial: Trial, order: list[int]) -> list[int] | Refusal:
        if self._is_soft and any(trial.devices[position].mode != SOFT for position in order):
            return checks.node_mode(FAMILY_NAME, len(order))
        if not needs_pairs(self.pod, request):
            return super().search(request, trial, order)
        rejected: dict[int, int] = {}
        passing = list(self.passing(request, trial, order, rejected))
        picked = topology.whole_modules(trial.devices, passing, request.count)
        if len(picked) == request.count:
            return picked
        # HAMi counts pairs out of the requested chips, not out of the candidates.
        return checks.refusal_of(
            FAMILY_NAME, rejected, picked=len(picked), total=request.count, tells_none=True
        )

    def select(self, request: ChipRequest, trial: Trial, passing: Iterator[int]) -> list[int]:
        if request.count == 1 or not ascend_chip(request.chip).is_networked:
            return super().select(request, trial, passing)
        candidates = candidate_positions(request.chip.word, trial.inventory)
        if None in [trial.devices[position].network for position in candidates]:
            return super().select(request, trial, passing)
        return topology.nearest(trial.devices, list(passing), request.count)

    def grant(self, request: ChipRequest, trial: Trial, position: int) -> Grant:
        grant = super().grant(request, trial, position)
        if self._is_soft:
            return grant
        return replace(grant, profile=ascend_chip(request.chip).trimmed(grant.memory_mib).name)

    def is_countable(self, request: ChipRequest) -> bool:
        return not needs_pairs(self.pod, request)

    def search_rows(self, request: ChipRequest, cells: Cells, is_candidate: Bool) -> Verdicts:
        results = super().search_rows(request, cells, is_candidate)
        if needs_pairs(self.pod, request):
            accepts = (results.codes == ACCEPTED) & is_candidate
            results = _in_pairs(cells, request, results.codes, accepts)
        if self._is_soft:
            is_hard = table([mode != SOFT for mode in cells.columns.modes.values])
            rejected: Bool = per_row(looked_up(is_hard, cells.mode) & is_candidate) > 0
            note(results.codes, rejected[:, None] & is_candidate, checks.NODE_MODE)
            results.fits[rejected] = False
            results.is_exact[rejected] = True
        return results


def _in_pairs(cells: Cells, request: ChipRequest, found: Codes, accepts: Bool) -> Verdicts:
    """Return which rows have as many chips in whole modules, per distinct inventory."""
    present = distinct(cells.inventory)
    partner: Int32 = np.tile(np.arange(cells.columns.width, dtype=np.int32), (len(present), 1))
    is_clear = np.ones(len(present), np.bool_)
    for index, code in enumerate(present.tolist()):
        positions = topology.partners(cells.columns.inventories.values[code]) if code >= 0 else ()
        if positions is None:
            is_clear[index] = False
        else:
            partner[index, : len(positions)] = positions
    which = np.searchsorted(present, cells.inventory)
    others = partner.take(which, axis=0)
    is_own = others == np.arange(cells.columns.width)
    paired = accepts & np.take_along_axis(accepts, others, axis=1) & ~is_own
    clear = is_clear.take(which)
    enough = np.where(clear, per_row(paired), per_row(accepts)) >= request.count
    fits: Bool = np.logical_and(enough, request.count % 2 == 0)
    return Verdicts(fits=fits, is_exact=fits & clear, codes=found)
