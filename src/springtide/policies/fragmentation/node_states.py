"""The utility of single nodes, cached by their state.

A placement usually leaves one or two feasible rows to rescore, for which the overhead of array
operations far exceeds the arithmetic. Results equal those of `NodeUtility.gains`.
"""

from bisect import bisect_right
from functools import lru_cache, partial
from typing import Final

import numpy as np

from springtide.engine.devices.family import PodDeviceRequest
from springtide.model.columns import Float32, Float64
from springtide.policies.fragmentation.device_utility import DeviceUtility

CACHE_ENTRIES: Final = 4_096
"""Entries per cache. The largest take about 1 KiB."""
_NO_CPU: Final = 0.5
"""Less than any request, but positive, so that it can be divided by."""

NodeDevices = tuple[int, tuple[int, ...]]
"""A node's mix, and the state code of each device."""


class NodeStateCache:
    """Evaluates nodes against one set of shapes, with fixed weights."""

    def __init__(self, utility: DeviceUtility, shape_cpu: Float32, weights: Float64) -> None:
        cached = lru_cache(CACHE_ENTRIES)
        usable = cached(partial(_usable, utility))
        needs = cached(partial(_needs, utility))
        # Shapes whose CPU request exceeds the free CPU get no weight.
        levels = sorted(set(shape_cpu.tolist()))
        column_cpu = np.concatenate([shape_cpu, shape_cpu, [_NO_CPU]], dtype=np.float32)
        by_level = [weights * (column_cpu <= level) for level in (_NO_CPU, *levels)]

        def value(devices: NodeDevices, cpu_milli: int) -> float:
            mix, codes = devices
            amounts = max(cpu_milli, _NO_CPU) / column_cpu
            amounts *= needs(mix)
            np.floor(amounts, amounts)
            np.minimum(amounts, usable(mix, *sorted(codes)), out=amounts)
            return float(amounts.dot(by_level[bisect_right(levels, cpu_milli)]))

        self.value = cached(value)
        """Returns the weighted utility of a node's devices, given its free CPU."""
        self.allocated = cached(partial(_allocated, utility))
        """Returns a node's devices after allocating a request."""


def _allocated(
    utility: DeviceUtility, devices: NodeDevices, request: PodDeviceRequest
) -> NodeDevices:
    mix, codes = devices
    ranks, transitions = utility.moves(codes, request)
    after = list(codes)
    for cell in sorted(range(len(codes)), key=ranks.__getitem__)[
        : utility.states.counts(request)[mix]
    ]:
        after[cell] = transitions[codes[cell]]
    return mix, tuple(after)


def _usable(utility: DeviceUtility, mix: int, *codes: int) -> Float32:
    """Return the amount for each weight, given unlimited CPU."""
    utility.refresh()
    amounts: Float32 = np.add.reduce(utility.amounts.take(codes, axis=0))
    fitting, usable = amounts[: utility.width], amounts[utility.width : -1]
    usable *= fitting >= utility.bounds_of(mix)[0]
    fitting[:] = usable
    return amounts


def _needs(utility: DeviceUtility, mix: int) -> Float32:
    """Return the amount that one pod reaches, for each weight. CPU limits only the first block."""
    unlimited = np.full(utility.width + 1, np.inf, np.float32)
    return np.concatenate([utility.bounds_of(mix)[1], unlimited])
