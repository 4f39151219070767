"""What Ascend adds to the standard fit: the soft split, templates, modules of two and networks."""

from collections.abc import Iterator, Sequence
from functools import lru_cache
from typing import Final

import numpy as np
from msgspec.structs import replace

from springtide.engine.devices import checks
from springtide.engine.devices.cells import (
    Codes,
    DeviceCells,
    count_per_row,
    look_up,
    lookup_table,
    reject_mode,
)
from springtide.engine.devices.family import ACCEPTED, DeviceResults
from springtide.engine.devices.networks import locality, nearest
from springtide.engine.devices.order import SPREAD
from springtide.engine.devices.standard_checks import StandardTrial
from springtide.engine.devices.standard_fit import StandardFit, candidate_positions
from springtide.engine.devices.standard_request import ChipRequest, StandardPodRequest
from springtide.engine.devices.trial import INVENTORIES_MAX
from springtide.model.columns import Bool, Float32, Int32, Rows, sorted_unique
from springtide.model.device import Device, DeviceGrant, DeviceView, Inventory
from springtide.model.device_columns import DeviceColumns
from springtide.model.rejection import Rejection
from springtide.vendors.ascend.config import FAMILY_NAME, SOFT, ascend_chip
from springtide.vendors.ascend.request import AscendPodRequest, needs_pairs

_BONUS_SCALE: Final = 10.0
_MODULE_SIZE: Final = 2
"""Modules follow the registered index: chips 0 and 1, 2 and 3, and so on."""


class AscendFit(StandardFit):
    """Fits a pod to Ascend chips."""

    def __init__(self, pod: StandardPodRequest) -> None:
        super().__init__(pod)
        self._is_soft = isinstance(pod, AscendPodRequest) and pod.is_soft
        self.has_bonus = any(ascend_chip(req.chip).is_networked for req in pod.all_requests())

    def search(
        self, request: ChipRequest, trial: StandardTrial, order: list[int]
    ) -> list[int] | Rejection:
        if self._is_soft and any(trial.devices[position].mode != SOFT for position in order):
            return checks.node_mode(FAMILY_NAME, len(order))
        if not needs_pairs(self.pod, request):
            return super().search(request, trial, order)
        rejected: dict[int, int] = {}
        passing = list(self.passing(request, trial, order, rejected))
        picked = whole_modules(trial.devices, passing, request.count)
        if len(picked) == request.count:
            return picked
        # HAMi counts pairs out of the requested chips, not out of the candidates.
        return checks.rejection_of(
            FAMILY_NAME, rejected, picked=len(picked), total=request.count, reports_zero=True
        )

    def select(
        self, request: ChipRequest, trial: StandardTrial, passing: Iterator[int]
    ) -> list[int]:
        if request.count == 1 or not ascend_chip(request.chip).is_networked:
            return super().select(request, trial, passing)
        candidates = candidate_positions(request.chip.common_word, trial.inventory)
        if None in [trial.devices[position].network for position in candidates]:
            return super().select(request, trial, passing)
        return nearest(trial.devices, list(passing), request.count)

    def grant(self, request: ChipRequest, trial: StandardTrial, position: int) -> DeviceGrant:
        grant = super().grant(request, trial, position)
        if self._is_soft:
            return grant
        return replace(grant, profile=ascend_chip(request.chip).template_for(grant.memory_mib).name)

    def is_countable(self, request: ChipRequest) -> bool:
        return not needs_pairs(self.pod, request)

    def search_rows(
        self, request: ChipRequest, cells: DeviceCells, is_candidate: Bool
    ) -> DeviceResults:
        results = super().search_rows(request, cells, is_candidate)
        if needs_pairs(self.pod, request):
            accepts = (results.codes == ACCEPTED) & is_candidate
            results = _in_pairs(cells, request, results.codes, accepts)
        if self._is_soft:
            is_hard = lookup_table([mode != SOFT for mode in cells.columns.modes.values])
            reject_mode(results, look_up(is_hard, cells.mode), is_candidate)
        return results

    def scores(self, columns: DeviceColumns, rows: Rows, loads: Float32) -> Float32:
        # HAMi 2.10 negates the bonus with the load, so that spread prefers the worse network.
        if self.has_bonus and self.pod.node_policy == SPREAD and not self.pod.is_strict:
            return self.bonuses(columns, rows) - loads
        return super().scores(columns, rows, loads)

    def constant_bonus(self, inventory: Inventory) -> float | None:
        total = 0.0
        by_model: dict[str, list[int]] = {}
        for request in self.pod.all_requests():
            if ascend_chip(request.chip).is_networked:
                by_model.setdefault(request.chip.common_word, []).append(request.count)
        for model, counts in by_model.items():
            networks = {
                inventory.devices[position].network
                for position in candidate_positions(model, inventory)
            }
            if networks == {None} or not networks:
                continue
            if None in networks or (len(networks) > 1 and max(counts) > 1):
                return None
            total += len(counts)
        return _BONUS_SCALE * total

    def bonus(self, view: DeviceView, chosen: list[list[int]]) -> float:
        by_model: dict[str, list[list[int]]] = {}
        for request, positions in zip(self.pod.all_requests(), chosen, strict=True):
            if ascend_chip(request.chip).is_networked:
                by_model.setdefault(request.chip.common_word, []).append(positions)
        return _BONUS_SCALE * sum(
            locality(view.inventory.devices, groups) for groups in by_model.values()
        )


def scores(
    request: AscendPodRequest, columns: DeviceColumns, rows: Rows, *, loads: Float32
) -> Float32:
    """Return each row's score: the load, negated under spread, plus a network bonus."""
    return AscendFit(request).scores(columns, rows, loads)


def _in_pairs(
    cells: DeviceCells, request: ChipRequest, codes: Codes, accepts: Bool
) -> DeviceResults:
    """Check for enough chips in complete modules, pairing once per distinct inventory."""
    present = sorted_unique(cells.inventory)
    partner: Int32 = np.tile(np.arange(cells.columns.width, dtype=np.int32), (len(present), 1))
    is_unambiguous = np.ones(len(present), np.bool_)
    for index, code in enumerate(present.tolist()):
        positions = partners(cells.columns.inventories.values[code]) if code >= 0 else ()
        if positions is None:
            is_unambiguous[index] = False
        else:
            partner[index, : len(positions)] = positions
    indices = np.searchsorted(present, cells.inventory)
    others = partner.take(indices, axis=0)
    is_unpaired = others == np.arange(cells.columns.width)
    paired = accepts & np.take_along_axis(accepts, others, axis=1) & ~is_unpaired
    unambiguous = is_unambiguous.take(indices)
    enough = np.where(unambiguous, count_per_row(paired), count_per_row(accepts)) >= request.count
    fits: Bool = np.logical_and(enough, request.count % 2 == 0)
    return DeviceResults(fits=fits, is_exact=fits & unambiguous, codes=codes)


def whole_modules(devices: Sequence[Device], passing: Sequence[int], count: int) -> list[int]:
    """Take complete modules in index order, until there are `count` chips or none is left."""
    modules: dict[int, list[int]] = {}
    for position in passing:
        modules.setdefault(devices[position].index // _MODULE_SIZE, []).append(position)
    picked: list[int] = []
    for _, module in sorted(modules.items()):
        if len(picked) < count and len(module) == _MODULE_SIZE:
            picked += module
    return picked


@lru_cache(maxsize=INVENTORIES_MAX)
def partners(inventory: Inventory) -> tuple[int, ...] | None:
    """Return each chip's module partner by position, or its own position without one.

    Returns None if a module has more than two chips, since pairing then depends on usage.
    """
    modules: dict[int, list[int]] = {}
    for position, device in enumerate(inventory.devices):
        modules.setdefault(device.index // _MODULE_SIZE, []).append(position)
    if any(len(module) > _MODULE_SIZE for module in modules.values()):
        return None
    positions = list(range(len(inventory.devices)))
    for module in modules.values():
        if len(module) == _MODULE_SIZE:
            positions[module[0]], positions[module[1]] = module[1], module[0]
    return tuple(positions)
