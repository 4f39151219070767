"""Vectorized headroom for pods with a single GPU request.

Multi-card requests that can share cards are simulated in rounds: each round places one pod on every
node, on the cards that the policy would pick. Sequential placement handles the rest: several GPU
containers, MIG, NUMA binding across NUMA nodes, topology or chained policies for several cards, and
duplicate IDs.
"""

from typing import Final

import numpy as np

from springtide.engine.devices.family import ACCEPTED, DeviceHeadroom
from springtide.engine.devices.headroom import (
    PerDeviceUsage,
    columns_after,
    in_sets,
    pods_per_device,
    unknown_headroom,
)
from springtide.engine.devices.order import BINPACK, MUTEX, NUMA, TOPOLOGY_AWARE, has_token
from springtide.engine.devices.trial import PERCENT
from springtide.model.columns import Bool, Float32, Int32, Int64, Rows
from springtide.model.device_columns import DeviceColumns
from springtide.vendors.nvidia.request import GpuRequest, NvidiaPodRequest
from springtide.vendors.nvidia.vector import NvidiaCells, codes_of

_SCALE: Final = np.float32(10)
_NEVER: Final = np.iinfo(np.int64).min
_FIELD_BITS: Final = 10
_FIELD_MAX: Final = 1 << _FIELD_BITS


def supports_rounds(pod_request: NvidiaPodRequest, cells: NvidiaCells) -> Bool:
    """Return the rows on which `_CardOrder` reproduces the policy's order.

    It does not for chained, NUMA and topology policies, or for cards of the exact type "NVIDIA",
    whose score includes the request.
    """
    if "," in pod_request.device_policy or pod_request.device_policy in {NUMA, TOPOLOGY_AWARE}:
        return np.zeros(len(cells.rows), np.bool_)
    is_small = cells.is_candidate.shape[1] < _FIELD_MAX
    has_valid_numa = (cells.numa >= 0) & (cells.numa < _FIELD_MAX)
    supported: Bool = ((has_valid_numa & ~cells.is_bare) | ~cells.is_candidate).all(
        axis=1
    ) & is_small
    return supported


def fill_in_rounds(
    cells: NvidiaCells, portions: PerDeviceUsage, capacity: Int64, *, rows: Bool, size: int
) -> Int64:
    """Return the number of pods per card on the masked rows, and 0 elsewhere."""
    counts = np.zeros_like(capacity)
    memory = np.broadcast_to(np.asarray(portions.memory, np.int64), capacity.shape)
    cards = _CardOrder(cells, memory, cores=portions.cores)
    remaining = capacity.copy()
    while True:
        rows = rows & ((remaining > 0).sum(axis=1) >= size)
        open_rows = np.flatnonzero(rows)
        if not len(open_rows):
            return counts
        keys = cards.keys(open_rows, counts[open_rows])
        keys[remaining[open_rows] <= 0] = _NEVER
        picked = np.argsort(keys, axis=1)[:, -size:]
        counts[open_rows[:, None], picked] += 1
        remaining[open_rows[:, None], picked] -= 1


class _CardOrder:
    """Computes the cards' preference order as usage grows."""

    def __init__(self, cells: NvidiaCells, memory: Int64, *, cores: int) -> None:
        self._cells = cells
        self._policy = cells.pod_request.device_policy
        self._weights = cells.pod_request.weights
        self._memory = memory
        self._cores = cores
        has_capacity = (cells.slots_total > 0) & (cells.cores_total > 0) & (cells.memory_total > 0)
        self._has_capacity: Bool = has_capacity
        self._memory_used = cells.memory_total.astype(np.int64) - cells.memory_free
        self._positions = np.arange(cells.numa.shape[1], dtype=np.int64)

    def keys(self, rows: Int64, counts: Int64) -> Int64:
        """Return a sort key per card; the largest is preferred."""
        tiebreaks = (self._cells.numa[rows].astype(np.int64) << _FIELD_BITS) + self._positions
        return (self._ranks(rows, counts) << (2 * _FIELD_BITS)) + tiebreaks

    def _ranks(self, rows: Int64, counts: Int64) -> Int64:
        if self._policy == MUTEX:
            slots: Int64 = self._cells.slots_used[rows] + counts
            return -slots
        # Non-negative floats sort like their bit patterns.
        ranks = self._scores(rows, counts).view(np.int32).astype(np.int64)
        return ranks if self._policy == BINPACK else -ranks

    def _scores(self, rows: Int64, counts: Int64) -> Float32:
        cells, weights = self._cells, self._weights
        slots = _weighted_usage(
            cells.slots_used[rows] + counts, cells.slots_total[rows], weights.slot
        )
        cores_used = cells.cores_used[rows] + counts * self._cores
        cores = _weighted_usage(cores_used, cells.cores_total[rows], weights.core)
        memory_used = self._memory_used[rows] + counts * self._memory[rows]
        memory = _weighted_usage(memory_used, cells.memory_total[rows], weights.memory)
        scores: Float32 = ((slots + cores) + memory) * _SCALE
        scores[~self._has_capacity[rows]] = 0
        return scores


def _weighted_usage(used: Int64, total: Int32, weight: int) -> Float32:
    """Return the weighted usage ratio, rounded to float32 at every step."""
    divisor = np.maximum(total, 1).astype(np.float32)
    ratio = used.astype(np.float32) / divisor
    weighted: Float32 = (float(weight) * ratio.astype(np.float64)).astype(np.float32)
    return weighted


def compute_headroom(
    pod_request: NvidiaPodRequest, columns: DeviceColumns, rows: Rows
) -> DeviceHeadroom:
    """Return how many such pods fit on each row."""
    request = _only_request(pod_request)
    if request is None:
        return unknown_headroom(columns, rows)
    cells = NvidiaCells(pod_request, columns, rows)
    accepts: Bool = (codes_of(cells, request) == ACCEPTED) & cells.is_candidate
    portions = PerDeviceUsage(
        memory=cells.requested_memory(request.memory_mib, request.memory_pct or 0),
        cores=min(request.cores, PERCENT),
        cores_total=cells.cores_total,
    )
    counts = pods_per_device(
        cells, portions, accepts, is_mutex=has_token(pod_request.device_policy, MUTEX)
    )
    is_known = ~(columns.has_duplicate_ids[rows] | (accepts & cells.is_mig).any(axis=1))
    if request.count > 1 or has_token(pod_request.device_policy, TOPOLOGY_AWARE):
        is_known &= ~cells.spans_numa
    if request.count > 1:
        capacity = counts
        counts, is_even = in_sets(capacity, accepts, size=request.count)
        needs_rounds = is_known & ~is_even & supports_rounds(pod_request, cells)
        in_rounds = fill_in_rounds(cells, portions, capacity, rows=needs_rounds, size=request.count)
        counts = np.where(needs_rounds[:, None], in_rounds, counts)
        is_known &= is_even | needs_rounds
    return DeviceHeadroom(
        counts=counts.sum(axis=1) // request.count,
        is_known=is_known,
        after=columns_after(columns, cells, portions, counts),
    )


def _only_request(pod_request: NvidiaPodRequest) -> GpuRequest | None:
    """Return the pod's only request, or None if the fast path does not apply."""
    requests = [request for request in pod_request.requests if request is not None]
    is_app = not any(pod_request.requests[: pod_request.init_count])
    return requests[0] if len(requests) == 1 and is_app and requests[0].count > 0 else None
