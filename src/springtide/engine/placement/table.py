"""The cached results of one pod class, as arrays indexed by row.

`code` is `FITS`, a plugin code or one of the codes below. `rank` is the score of feasible rows and
-inf elsewhere. Per-device codes are computed on demand. A refresh writes scattered rows, so it
touches as few arrays as possible.
"""

from typing import Final

import msgspec
import numpy as np
import numpy.typing as npt

from springtide.engine.devices.family import ABSENT, PodDeviceRequest
from springtide.engine.devices.fast_filter import FastFilter
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.policy import PlacementPolicy
from springtide.engine.scheduler.framework.filter_results import PASSES, FilterResults
from springtide.engine.scheduler.framework.framework import PreFilterState
from springtide.model.columns import Bool, Float32, Rows, grow_array
from springtide.model.rejection import Rejection

FITS: Final = 0
# Plugin codes count up from 1; codes of later stages start here.
UNEXPLAINED: Final = 248
"""Rejected by a refresh that skipped the reasons. `ClassTables.table` never returns this code."""
INVALID_REQUEST: Final = 249
UNREGISTERED: Final = 250
CLOSED: Final = 251
DEVICES: Final = 252
DEVICES_INEXACT: Final = 253
EXACT: Final = 254

_NOWHERE: Final = np.float32(-np.inf)
_PER_ROW: Final = (
    "agreed", "code", "detail", "family", "proved", "settled", "told", "unresolvable",
)  # fmt: skip


class ClassTable:
    """The results of one class, by row.

    - `detail`, `unresolvable`: valid where a filter plugin rejects the row.
    - `family`: index of the rejected device request.
    - `device_codes`: per-device check codes, valid where `told`.
    - `exact`: rejections from exact placement or an extender.
    - `agreed`: rows accepted by the extenders.
    - `proved`: rows confirmed by exact placement.
    - `settled`: rejections that no placement can change.
    - `covered`: results overridden by cluster-scoped plugins.
    - `asks`, `screens`: the quota-constrained requests and their fast filters.
    - `scored_by`: the policy version behind `rank`.
    """

    def __init__(
        self, pod_class: PodClass, rows: int, *, policy: PlacementPolicy | None = None
    ) -> None:
        self.pod_class = pod_class
        self.policy = policy
        self.scored_by = -1
        self.asks: tuple[PodDeviceRequest, ...] = pod_class.asks
        self.screens: tuple[FastFilter | None, ...] = ()
        self.prepared: PreFilterState | None = None
        self.position = -1
        self.asked_at = -1
        self.has_families = len(pod_class.asks) > 1
        self.has_settled = False
        self.has_told = False
        self.has_unexplained = False
        self.settled: Bool = np.zeros(rows, np.bool_)
        self.agreed: Bool = np.zeros(rows, np.bool_)
        self.has_proved = False
        self.proved: Bool = np.zeros(rows, np.bool_)
        self.code: npt.NDArray[np.uint8] = np.zeros(rows, np.uint8)
        self.detail: npt.NDArray[np.uint64] = np.zeros(rows, np.uint64)
        self.unresolvable: Bool = np.zeros(rows, np.bool_)
        self.family: npt.NDArray[np.uint8] = np.zeros(rows, np.uint8)
        self.rank: Float32 = np.full(rows, _NOWHERE, np.float32)
        self.told: Bool = np.zeros(rows, np.bool_)
        self.device_codes: npt.NDArray[np.uint8] = np.zeros((0, 0), np.uint8)
        self.exact: dict[int, Rejection] = {}
        self.covered: _SavedRows | None = None

    def grow(self, rows: int) -> None:
        """Extend the arrays to this many rows."""
        for name in _PER_ROW:
            setattr(self, name, grow_array(getattr(self, name), rows))
        known = len(self.rank)
        self.rank = grow_array(self.rank, rows)
        self.rank[known:] = _NOWHERE

    @property
    def is_scored(self) -> bool:
        """Return whether the scores match the policy's current version."""
        return self.policy is None or self.scored_by == self.policy.version

    def judge(self, rows: Rows, verdicts: FilterResults) -> Rows:
        """Store filter results and return the rows that pass."""
        self.rank[rows] = _NOWHERE
        passes = verdicts.rule == PASSES
        if np.count_nonzero(passes) == len(rows):
            self.code[rows] = FITS
            return rows
        self.code[rows] = verdicts.rule
        self.detail[rows] = verdicts.detail
        self.unresolvable[rows] = verdicts.unresolvable
        left: Rows = rows[passes]
        return left

    def reject_unexplained(self, rows: Rows) -> None:
        """Reject these rows, leaving their reasons to a later refresh."""
        self.forget_exact(rows)
        self.forget_told(rows)
        self.code[rows] = UNEXPLAINED
        self.rank[rows] = _NOWHERE
        self.has_unexplained = True

    def lasting(self, below: int) -> Bool:
        """Return which of the first `below` rows a plugin rejects as unresolvable."""
        code = self.code[:below]
        found: Bool = self.unresolvable[:below] & (code != FITS) & (code < INVALID_REQUEST)
        return found

    def refuse(self, row: int, refusal: Rejection) -> None:
        """Store a rejection from exact placement or an extender."""
        self.code[row] = EXACT
        self.exact[row] = refusal
        self.rank[row] = _NOWHERE

    def prove(self, row: int) -> None:
        """Mark a row as confirmed by exact placement."""
        self.has_proved = True
        self.proved[row] = True

    def forget_exact(self, rows: Rows) -> None:
        """Invalidate the exact results of these rows."""
        if self.has_proved:
            self.proved[rows] = False
        if self.exact:
            for row in self.exact.keys() & set(rows.tolist()):
                del self.exact[row]

    def tell(self, rows: Rows, codes: npt.NDArray[np.uint8]) -> None:
        """Store the devices' codes [rows, width] of these rows."""
        width, before = codes.shape[1], self.device_codes.shape[1]
        table = grow_array(self.device_codes, len(self.code))
        self.device_codes = grow_array(table, width, axis=1)
        # Existing rows have no devices in the added columns.
        self.device_codes[:, before:] = ABSENT
        self.device_codes[rows, :width] = codes
        self.device_codes[rows, width:] = ABSENT
        self.told[rows] = True
        self.has_told = True

    def forget_told(self, rows: Rows) -> None:
        """Invalidate the device codes of these rows."""
        if self.has_told:
            self.told[rows] = False

    def cover(self, rows: Rows, verdicts: FilterResults) -> None:
        """Override the rows' results until `uncover` is called."""
        self.covered = _SavedRows(
            rows=rows,
            code=self.code[rows],
            detail=self.detail[rows],
            unresolvable=self.unresolvable[rows],
            rank=self.rank[rows],
        )
        self.code[rows] = verdicts.rule
        self.detail[rows] = verdicts.detail
        self.unresolvable[rows] = verdicts.unresolvable
        self.rank[rows] = _NOWHERE

    def uncover(self) -> None:
        """Restore the overridden results."""
        if self.covered is not None:
            rows = self.covered.rows
            self.code[rows] = self.covered.code
            self.detail[rows] = self.covered.detail
            self.unresolvable[rows] = self.covered.unresolvable
            self.rank[rows] = self.covered.rank
            self.covered = None


class _SavedRows(msgspec.Struct, frozen=True, kw_only=True):
    """The results that `cover` overrode."""

    rows: Rows
    code: npt.NDArray[np.uint8]
    detail: npt.NDArray[np.uint64]
    unresolvable: Bool
    rank: Float32
