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


def evaluate(pod_request: NvidiaPodRequest, columns: DeviceColumns, rows: Rows) -> DeviceResults:
    """Filter the rows; the first failing request determines the reason."""
    cells = NvidiaCells(pod_request, columns, rows)
    _, dependent = split_independent(
        pod_request.requests, pod_request.init_count, pod_request.sidecars
    )
    results: DeviceResults | None = None
    for request in independent_requests(pod_request):
        result = _evaluate_request(cells, request)
        if pod_request.allowance is not None:
            apply_quota(
                result,
                cells,
                request=request,
                pod_request=pod_request,
                allowance=pod_request.allowance,
            )
        results = result if results is None else merge_results(results, result)
    assert results is not None
    if dependent:
        np.logical_and(results.is_exact, ~results.fits, out=results.is_exact)
    if columns.closed:
        results.is_exact[np.isin(rows, list(columns.closed))] = False
    return results


class NvidiaCells(DeviceCells):
    """The device arrays of the evaluated rows, with the checks common to all containers."""

    def __init__(self, pod_request: NvidiaPodRequest, columns: DeviceColumns, rows: Rows) -> None:
        super().__init__(columns, rows)
        self.pod_request = pod_request
        self.numa: Int32 = columns.numa.take(rows, axis=0)
        tables = _tables(pod_request, tuple(columns.types.values), tuple(columns.modes.values))
        self.is_candidate = self.candidates(tables.is_nvidia)
        self.candidate_count = count_per_row(self.is_candidate)
        self.is_bare = look_up(tables.is_bare, self.model)
        self.is_mig = look_up(tables.is_mig, self.mode) & self.is_candidate
        self.has_mig: Bool = count_per_row(self.is_mig) > 0
        allowed = look_up(tables.type_ok, self.model) & look_up(tables.mode_ok, self.mode)
        self.common_codes = self._common_codes(allowed)
        self.spans_numa = self._spans_numa()

    def _common_codes(self, allowed: Bool) -> Codes:
        """Return each device's first failing check among those common to all containers."""
        pod_request, columns, rows = self.pod_request, self.columns, self.rows
        codes = self.unhealthy()
        record_check(codes, columns.opaque.take(rows, axis=0) > 0, checks.OPAQUE)
        record_check(codes, columns.cordoned.take(rows, axis=0), checks.CORDONED)
        record_check(codes, ~allowed, checks.OTHER_TYPE)
        if pod_request.use_ids is not None or pod_request.avoid_ids is not None:
            record_check(
                codes,
                self.excluded_ids(pod_request.use_ids, pod_request.avoid_ids),
                checks.OTHER_ID,
            )
        self.check_slots(codes, is_mutex=has_token(pod_request.device_policy, MUTEX))
        return codes

    def _spans_numa(self) -> Bool:
        if not self.pod_request.numa_bind:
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
def _tables(
    pod_request: NvidiaPodRequest, types: tuple[str, ...], modes: tuple[str, ...]
) -> _TypeTables:
    use, avoid = pod_request.use_types, pod_request.avoid_types
    return _TypeTables(
        is_nvidia=lookup_table([type_matches(FAMILY_NAME, name) for name in types]),
        is_bare=lookup_table([name == FAMILY_NAME for name in types]),
        is_mig=lookup_table([name == mig.MODE for name in modes]),
        type_ok=lookup_table([type_ok(name, use=use, avoid=avoid) for name in types]),
        mode_ok=lookup_table([mode_ok(pod_request, name) for name in modes]),
    )


def _evaluate_request(cells: NvidiaCells, request: GpuRequest) -> DeviceResults:
    pod_request, count = cells.pod_request, request.count
    codes = codes_of(cells, request)
    accepts = (codes == ACCEPTED) & cells.is_candidate
    is_mig_free: Bool = count_per_row(accepts & cells.is_mig) > 0
    fits: Bool = (count_per_row(accepts) >= count) | is_mig_free
    ignores_numa = count == 1 and not has_token(pod_request.device_policy, TOPOLOGY_AWARE)
    is_exact = ~is_mig_free if ignores_numa else ~(is_mig_free | cells.spans_numa)
    is_short: Bool = cells.candidate_count < count
    if pod_request.accepts_mig:
        is_short &= ~cells.has_mig
    results = DeviceResults(fits=fits, is_exact=is_exact, codes=codes)
    node_checks = ((is_short, checks.NODE_SHORT), (cells.inventory < 0, checks.UNREGISTERED))
    finalize_results(results, cells.is_candidate, node_checks)
    return results


def codes_of(cells: NvidiaCells, request: GpuRequest) -> Codes:
    """Return the code of the first failing check per device."""
    codes = cells.common_codes.copy()
    cells.check_memory(codes, cells.requested_memory(request.memory_mib, request.memory_pct or 0))
    cells.check_cores(codes, min(request.cores, PERCENT), total=cells.cores_total)
    if cells.pod_request.allowance is not None:
        mark_over_quota(codes, cells, request=request, allowance=cells.pod_request.allowance)
    return codes


def mark_over_quota(
    codes: Codes, cells: DeviceCells, *, request: GpuRequest, allowance: GpuAllowance
) -> None:
    """Reject the cards on which the request alone exceeds the remaining quota."""
    remaining_mib, remaining_cores = allowance.memory_mib, allowance.cores
    if remaining_mib is not None:
        exceeds = np.greater(_memory(cells, request), remaining_mib)
        record_check(codes, np.broadcast_to(exceeds, codes.shape), checks.QUOTA_EXCEEDED)
    if remaining_cores is not None and min(request.cores, PERCENT) > remaining_cores:
        record_check(codes, np.ones(codes.shape, np.bool_), checks.QUOTA_EXCEEDED)


def apply_quota(
    results: DeviceResults,
    cells: DeviceCells,
    *,
    request: GpuRequest,
    pod_request: NvidiaPodRequest,
    allowance: GpuAllowance,
) -> None:
    """Apply the quota to requests that span several cards or containers.

    A row fails if even its smallest shares exceed the quota. Where the picks matter, it is marked
    inexact for `fit`.
    """
    requests = [req for req in pod_request.requests if req is not None]
    if len(requests) > 1:
        # Each container reduces the quota left for the next.
        results.is_exact[results.fits | (request != requests[0])] = False
    if request.count > 1:
        # An init container is charged once per card, however often it uses it.
        is_summed = request not in pod_request.requests[: pod_request.init_count]
        _apply_total_quota(
            results, cells, request=request, allowance=allowance, is_summed=is_summed
        )


def _apply_total_quota(
    results: DeviceResults,
    cells: DeviceCells,
    *,
    request: GpuRequest,
    allowance: GpuAllowance,
    is_summed: bool,
) -> None:
    accepts: Bool = results.codes == ACCEPTED
    memory = np.broadcast_to(np.asarray(_memory(cells, request), np.int64), accepts.shape)
    cores = request.count * min(request.cores, PERCENT)
    min_mib = np.where(accepts, memory, INT32_MAX).min(axis=1) * request.count
    max_mib = np.where(accepts, memory, 0).max(axis=1) * request.count
    may_serve = accepts.any(axis=1)
    results.is_exact[may_serve & _exceeds(max_mib, cores, allowance)] = False
    if is_summed:
        results.fits[may_serve & _exceeds(min_mib, cores, allowance)] = False


def _exceeds(memory: Int64, cores: int, allowance: GpuAllowance) -> Bool:
    """Return the rows on which these totals exceed the remaining quota."""
    exceeds: Bool = np.zeros(len(memory), np.bool_)
    if allowance.memory_mib is not None:
        exceeds |= memory > allowance.memory_mib
    if allowance.cores is not None:
        exceeds |= cores > allowance.cores
    return exceeds


def _memory(cells: DeviceCells, request: GpuRequest) -> RequestedMemory:
    return cells.requested_memory(request.memory_mib, request.memory_pct or 0)
