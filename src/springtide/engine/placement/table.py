"""The cached results of one pod class, as arrays indexed by row.

`code` is `FITS`, a plugin code or one of the codes below. `score` is -inf on rejected rows.
Per-device codes are computed on demand. A refresh writes scattered rows, so it touches as few
arrays as possible.
"""

from collections.abc import Sequence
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
FOREIGN: Final = 246
KUBELET: Final = 247
UNEXPLAINED: Final = 248
"""Rejected by a refresh that skipped the reasons. `ClassTables.table` never returns this code."""
INVALID_REQUEST: Final = 249
UNREGISTERED: Final = 250
CLOSED: Final = 251
DEVICES: Final = 252
DEVICES_INEXACT: Final = 253
EXACT: Final = 254

_NO_SCORE: Final = np.float32(-np.inf)
_PER_ROW: Final = (
    "extender_passed", "code", "detail", "family", "confirmed", "permanent",
    "device_codes_valid", "unresolvable",
)  # fmt: skip


class ClassTable:
    """The results of one class, by row.

    - `detail`, `unresolvable`: valid where a filter plugin rejects the row. For `KUBELET`, `detail`
      indexes the class's `kubelet_amounts`; for `UNREGISTERED`, it is 1 on stock nodes.
    - `family`: index of the rejected device request.
    - `exact`: rejections from exact placement or an extender.
    - `confirmed`: rows confirmed by exact placement.
    - `permanent`: rejections that no placement can change.
    - `overridden`: results overridden by cluster-scoped plugins, or by an error on another row.
    - `aborting`: the rows whose error has overridden the others.
    - `requests`: constrained by the remaining quota.
    - `policy_version`: the version behind `score`.
    """

    def __init__(
        self, pod_class: PodClass, rows: int, *, policy: PlacementPolicy | None = None
    ) -> None:
        self.pod_class = pod_class
        self.policy = policy
        self.policy_version = -1
        self.requests: tuple[PodDeviceRequest, ...] = pod_class.device_requests
        self.fast_filters: tuple[FastFilter | None, ...] = ()
        self.prepared: PreFilterState | None = None
        self.position = -1
        self.extenders_position = -1
        self.is_multi_family = len(pod_class.device_requests) > 1
        self.has_permanent = False
        self.has_device_codes = False
        self.has_unexplained = False
        self.permanent: Bool = np.zeros(rows, np.bool_)
        self.extender_passed: Bool = np.zeros(rows, np.bool_)
        self.has_confirmed = False
        self.confirmed: Bool = np.zeros(rows, np.bool_)
        self.code: npt.NDArray[np.uint8] = np.zeros(rows, np.uint8)
        self.detail: npt.NDArray[np.uint64] = np.zeros(rows, np.uint64)
        self.unresolvable: Bool = np.zeros(rows, np.bool_)
        self.family: npt.NDArray[np.uint8] = np.zeros(rows, np.uint8)
        self.score: Float32 = np.full(rows, _NO_SCORE, np.float32)
        self.device_codes_valid: Bool = np.zeros(rows, np.bool_)
        self.device_codes: npt.NDArray[np.uint8] = np.zeros((0, 0), np.uint8)
        self.exact: dict[int, Rejection] = {}
        self.overridden: list[_SavedRows] = []
        self.aborting: Sequence[int] = ()

    def grow(self, rows: int) -> None:
        """Extend the arrays to this many rows."""
        for name in _PER_ROW:
            setattr(self, name, grow_array(getattr(self, name), rows))
        old_size = len(self.score)
        self.score = grow_array(self.score, rows)
        self.score[old_size:] = _NO_SCORE

    @property
    def is_scored(self) -> bool:
        """Return whether the scores match the policy's current version."""
        return self.policy is None or self.policy_version == self.policy.version

    def store_results(self, rows: Rows, results: FilterResults) -> Rows:
        """Store filter results and return the rows that pass."""
        self.score[rows] = _NO_SCORE
        passes = results.rule == PASSES
        if np.count_nonzero(passes) == len(rows):
            self.code[rows] = FITS
            return rows
        self.code[rows] = results.rule
        self.detail[rows] = results.detail
        self.unresolvable[rows] = results.unresolvable
        passing: Rows = rows[passes]
        return passing

    def reject_unexplained(self, rows: Rows) -> None:
        """Reject these rows, leaving their reasons to a later refresh."""
        self.invalidate_exact(rows)
        self.invalidate_device_codes(rows)
        self.code[rows] = UNEXPLAINED
        self.score[rows] = _NO_SCORE
        self.has_unexplained = True

    def unresolvable_mask(self, below: int) -> Bool:
        """Return which of the first `below` rows a plugin rejects as unresolvable."""
        code = self.code[:below]
        mask: Bool = self.unresolvable[:below] & (code != FITS) & (code < INVALID_REQUEST)
        return mask

    def reject(self, row: int, rejection: Rejection) -> None:
        """Store a rejection from exact placement or an extender."""
        self.code[row] = EXACT
        self.exact[row] = rejection
        self.score[row] = _NO_SCORE

    def reject_foreign(self, rows: Rows) -> None:
        """Rule out the rows whose devices another scheduler allocates."""
        self.code[rows], self.detail[rows], self.score[rows] = FOREIGN, 0, _NO_SCORE
        self.permanent[rows] = self.unresolvable[rows] = True

    def confirm(self, rows: int | Rows) -> None:
        """Mark rows on which exact placement succeeds."""
        self.has_confirmed = True
        self.confirmed[rows] = True

    def invalidate_exact(self, rows: Rows) -> None:
        """Invalidate the exact results of these rows."""
        if self.has_confirmed:
            self.confirmed[rows] = False
        if self.exact:
            for row in self.exact.keys() & set(rows.tolist()):
                del self.exact[row]

    def store_device_codes(self, rows: Rows, codes: npt.NDArray[np.uint8]) -> None:
        """Store the devices' codes [rows, width] of these rows."""
        width, before = codes.shape[1], self.device_codes.shape[1]
        table = grow_array(self.device_codes, len(self.code))
        self.device_codes = grow_array(table, width, axis=1)
        # Existing rows have no devices in the added columns.
        self.device_codes[:, before:] = ABSENT
        self.device_codes[rows, :width] = codes
        self.device_codes[rows, width:] = ABSENT
        self.device_codes_valid[rows] = True
        self.has_device_codes = True

    def invalidate_device_codes(self, rows: Rows) -> None:
        """Invalidate the device codes of these rows."""
        if self.has_device_codes:
            self.device_codes_valid[rows] = False

    def override(self, rows: Rows, results: FilterResults) -> None:
        """Override the rows' results until `restore` is called."""
        saved = _SavedRows(
            rows=rows,
            code=self.code[rows],
            detail=self.detail[rows],
            unresolvable=self.unresolvable[rows],
            score=self.score[rows],
        )
        self.overridden.append(saved)
        self.code[rows] = results.rule
        self.detail[rows] = results.detail
        self.unresolvable[rows] = results.unresolvable
        self.score[rows] = _NO_SCORE

    def restore(self) -> None:
        """Restore the overridden results."""
        while self.overridden:
            saved = self.overridden.pop()
            self.code[saved.rows] = saved.code
            self.detail[saved.rows] = saved.detail
            self.unresolvable[saved.rows] = saved.unresolvable
            self.score[saved.rows] = saved.score


class _SavedRows(msgspec.Struct, frozen=True, kw_only=True):
    """The results that `override` overrode."""

    rows: Rows
    code: npt.NDArray[np.uint8]
    detail: npt.NDArray[np.uint64]
    unresolvable: Bool
    score: Float32
