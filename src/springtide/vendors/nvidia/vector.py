"""The checks of `fit`, in the same order, vectorized across nodes.

Containers up to the first sidecar or app container see the node's current usage, so their
rejections are exact. `fit` must confirm a pass for later containers, MIG cards, and NUMA binding
across NUMA nodes.
"""

from functools import lru_cache
from typing import Final

import msgspec
import numpy as np

from springtide.engine.devices import checks
from springtide.engine.devices.cells import (
    Codes,
    DeviceCells,
    RequestedMemory,
    count_per_row,
    finalize_results,
    ignore_invalid,
    look_up,
    lookup_table,
    merge_results,
    record_check,
)
from springtide.engine.devices.containers import split_independent
from springtide.engine.devices.family import ACCEPTED, DeviceResults
from springtide.engine.devices.filters import type_matches, type_ok
from springtide.engine.devices.order import MUTEX, TOPOLOGY_AWARE, has_token
from springtide.engine.devices.requests import INT32_MAX
from springtide.engine.devices.trial import PERCENT
from springtide.model.columns import Bool, Int32, Int64, Rows
from springtide.model.device_columns import DeviceColumns
from springtide.vendors.nvidia import mig
from springtide.vendors.nvidia.cards import mode_ok
from springtide.vendors.nvidia.config import FAMILY_NAME
from springtide.vendors.nvidia.fast_filter import independent_requests
from springtide.vendors.nvidia.request import GpuAllowance, GpuRequest, NvidiaPodRequest

_TABLES_MAX: Final = 4096


@ignore_invalid
def evaluate(ask: NvidiaPodRequest, columns: DeviceColumns, rows: Rows) -> DeviceResults:
    """Filter the rows; the first failing request determines the reason."""
    cells = NvidiaCells(ask, columns, rows)
    _, dependent = split_independent(ask.requests, ask.init_count, ask.sidecars)
    verdicts: DeviceResults | None = None
    for request in independent_requests(ask):
        result = _evaluate_request(cells, request)
        if ask.allowance is not None:
            apply_quota(result, cells, request=request, ask=ask, allowance=ask.allowance)
        verdicts = result if verdicts is None else merge_results(verdicts, result)
    assert verdicts is not None
    if dependent:
        np.logical_and(verdicts.is_exact, ~verdicts.fits, out=verdicts.is_exact)
    if columns.closed:
        verdicts.is_exact[np.isin(rows, list(columns.closed))] = False
    return verdicts


class NvidiaCells(DeviceCells):
    """The device arrays of the evaluated rows, with the checks common to all containers."""

    def __init__(self, ask: NvidiaPodRequest, columns: DeviceColumns, rows: Rows) -> None:
        super().__init__(columns, rows)
        self.ask = ask
        self.numa: Int32 = columns.numa.take(rows, axis=0)
        tables = _tables(ask, tuple(columns.types.values), tuple(columns.modes.values))
        self.is_candidate = self.candidates(tables.is_nvidia)
        self.candidate_count = count_per_row(self.is_candidate)
        self.is_bare = look_up(tables.is_bare, self.model)
        self.is_mig = look_up(tables.is_mig, self.mode) & self.is_candidate
        self.has_mig: Bool = count_per_row(self.is_mig) > 0
        allowed = look_up(tables.type_ok, self.model) & look_up(tables.mode_ok, self.mode)
        self.lasting = self._lasting_codes(allowed)
        self.spans_numa = self._spans_numa()

    def _lasting_codes(self, allowed: Bool) -> Codes:
        """Return each device's first failing check among those common to all containers."""
        ask, columns, rows = self.ask, self.columns, self.rows
        found = self.unhealthy()
        record_check(found, columns.opaque.take(rows, axis=0) > 0, checks.OPAQUE)
        record_check(found, columns.cordoned.take(rows, axis=0), checks.CORDONED)
        record_check(found, ~allowed, checks.OTHER_TYPE)
        if ask.use_ids is not None or ask.avoid_ids is not None:
            record_check(found, self.other_ids(ask.use_ids, ask.avoid_ids), checks.OTHER_ID)
        self.check_slots(found, is_mutex=has_token(ask.device_policy, MUTEX))
        return found

    def _spans_numa(self) -> Bool:
        if not self.ask.numa_bind:
            return np.zeros(len(self.rows), np.bool_)
        first = self.is_candidate.argmax(axis=1)
        numa = np.take_along_axis(self.numa, first[:, None], axis=1)
        return np.asarray(count_per_row((self.numa != numa) & self.is_candidate) > 0)


class _TypeTables(msgspec.Struct, frozen=True):
    """Lookup tables for a request, indexed by interned type or mode."""

    is_nvidia: Bool
    is_bare: Bool
    is_mig: Bool
    type_ok: Bool
    mode_ok: Bool


@lru_cache(maxsize=_TABLES_MAX)
def _tables(ask: NvidiaPodRequest, types: tuple[str, ...], modes: tuple[str, ...]) -> _TypeTables:
    use, avoid = ask.use_types, ask.avoid_types
    return _TypeTables(
        is_nvidia=lookup_table([type_matches(FAMILY_NAME, name) for name in types]),
        is_bare=lookup_table([name == FAMILY_NAME for name in types]),
        is_mig=lookup_table([name == mig.MODE for name in modes]),
        type_ok=lookup_table([type_ok(name, use=use, avoid=avoid) for name in types]),
        mode_ok=lookup_table([mode_ok(ask, name) for name in modes]),
    )


def _evaluate_request(cells: NvidiaCells, request: GpuRequest) -> DeviceResults:
    ask, wanted = cells.ask, request.count
    found = codes_of(cells, request)
    accepts = (found == ACCEPTED) & cells.is_candidate
    is_mig_free: Bool = count_per_row(accepts & cells.is_mig) > 0
    fits: Bool = (count_per_row(accepts) >= wanted) | is_mig_free
    is_numa_blind = wanted == 1 and not has_token(ask.device_policy, TOPOLOGY_AWARE)
    is_exact = ~is_mig_free if is_numa_blind else ~(is_mig_free | cells.spans_numa)
    is_short: Bool = cells.candidate_count < wanted
    if ask.accepts_mig:
        is_short &= ~cells.has_mig
    verdicts = DeviceResults(fits=fits, is_exact=is_exact, codes=found)
    whole = ((is_short, checks.NODE_SHORT), (cells.inventory < 0, checks.UNREGISTERED))
    finalize_results(verdicts, cells.is_candidate, whole)
    return verdicts


def codes_of(cells: NvidiaCells, request: GpuRequest) -> Codes:
    """Return the code of the first failing check per device."""
    found = cells.lasting.copy()
    cells.check_memory(found, cells.memory_asked(request.memory_mib, request.memory_pct or 0))
    cells.check_cores(found, min(request.cores, PERCENT), total=cells.cores_total)
    if cells.ask.allowance is not None:
        mark_over_quota(found, cells, request=request, allowance=cells.ask.allowance)
    return found


def mark_over_quota(
    found: Codes, cells: DeviceCells, *, request: GpuRequest, allowance: GpuAllowance
) -> None:
    """Reject the cards on which the request alone exceeds the remaining quota."""
    left_mib, left_cores = allowance.memory_mib, allowance.cores
    if left_mib is not None:
        exceeds = np.greater(_memory(cells, request), left_mib)
        record_check(found, np.broadcast_to(exceeds, found.shape), checks.QUOTA_EXCEEDED)
    if left_cores is not None and min(request.cores, PERCENT) > left_cores:
        record_check(found, np.ones(found.shape, np.bool_), checks.QUOTA_EXCEEDED)


def apply_quota(
    verdicts: DeviceResults,
    cells: DeviceCells,
    *,
    request: GpuRequest,
    ask: NvidiaPodRequest,
    allowance: GpuAllowance,
) -> None:
    """Apply the quota to requests that span several cards or containers.

    A row fails if even its smallest shares exceed the quota. Where the picks matter, it is marked
    inexact for `fit`.
    """
    requests = [each for each in ask.requests if each is not None]
    if len(requests) > 1:
        # Each container reduces the quota left for the next.
        verdicts.is_exact[verdicts.fits | (request != requests[0])] = False
    if request.count > 1:
        # An init container is charged once per card, however often it uses it.
        is_summed = request not in ask.requests[: ask.init_count]
        _apply_total_quota(
            verdicts, cells, request=request, allowance=allowance, is_summed=is_summed
        )


def _apply_total_quota(
    verdicts: DeviceResults,
    cells: DeviceCells,
    *,
    request: GpuRequest,
    allowance: GpuAllowance,
    is_summed: bool,
) -> None:
    accepts: Bool = verdicts.codes == ACCEPTED
    memory = np.broadcast_to(np.asarray(_memory(cells, request), np.int64), accepts.shape)
    cores = request.count * min(request.cores, PERCENT)
    least = np.where(accepts, memory, INT32_MAX).min(axis=1) * request.count
    most = np.where(accepts, memory, 0).max(axis=1) * request.count
    may_serve = accepts.any(axis=1)
    verdicts.is_exact[may_serve & _exceeds(most, cores, allowance)] = False
    if is_summed:
        verdicts.fits[may_serve & _exceeds(least, cores, allowance)] = False


def _exceeds(memory: Int64, cores: int, allowance: GpuAllowance) -> Bool:
    """Return the rows on which these totals exceed the remaining quota."""
    found: Bool = np.zeros(len(memory), np.bool_)
    if allowance.memory_mib is not None:
        found |= memory > allowance.memory_mib
    if allowance.cores is not None:
        found |= cores > allowance.cores
    return found


def _memory(cells: DeviceCells, request: GpuRequest) -> RequestedMemory:
    return cells.memory_asked(request.memory_mib, request.memory_pct or 0)
