"""Kunlunxin XPUs, whole or in fixed fractions.

A board has two wings of four fully connected devices, and device i is also linked to device i + 4.
A container gets 1, 2 or 4 connected devices, or the whole board.
"""

from collections.abc import Mapping, Sequence
from itertools import chain
from typing import Final

import numpy as np
from msgspec.structs import replace

from springtide.engine.devices import checks
from springtide.engine.devices.cells import Codes, DeviceCells, record_check
from springtide.engine.devices.reasons import DeviceReason
from springtide.engine.devices.requests import (
    INT32_MAX,
    effective_quantity,
    with_amount,
)
from springtide.engine.devices.standard import StandardFamily
from springtide.engine.devices.standard_checks import (
    DeviceCheck,
    IdCheck,
    MemoryCheck,
    SlotCheck,
    StandardTrial,
    UnusedCheck,
)
from springtide.engine.devices.standard_fit import IndexedFit, granted_indexes
from springtide.engine.devices.standard_request import (
    ChipConfig,
    ChipRequest,
)
from springtide.engine.devices.trial import PERCENT
from springtide.model.device import (
    Allocation,
    Device,
    DeviceGrant,
    DeviceView,
)
from springtide.model.node import Node
from springtide.model.pod import Container
from springtide.model.rejection import Rejection
from springtide.model.resources import lookup
from springtide.wire.hami import register
from springtide.wire.hami.codec import (
    AnnotationReader,
    CapacityReader,
    HamiCodec,
)

_WING: Final = 4
_BOARD: Final = 8
_PAIR: Final = 2
_LINK_PAIRS: Final = ((0, 1), (2, 3), (0, 2), (1, 3), (0, 3), (1, 2))
"""The links that form a ring of four devices across the wings, in order of preference."""
_MEMORY_SIZES_MIB: Final = (24576, 49152, 98304)
_DEVICE_MIB: Final = _MEMORY_SIZES_MIB[-1]
_INDEXES: Final = "BAIDU_COM_DEVICE_IDX"


class WingFit(IndexedFit):
    """Selects connected devices, preferring the wing that leaves the most useful remainder."""

    def is_exact(self, request: ChipRequest) -> bool:
        return False

    def search(
        self, request: ChipRequest, trial: StandardTrial, order: list[int]
    ) -> list[int] | Rejection:
        free = set(self.passing(request, trial, order, {}))
        index = {position: trial.devices[position].index for position in order}
        # HAMi's policies split the sorted list into wings. Otherwise the physical order applies.
        is_physical = trial.ranks or len(order) > _BOARD
        listed = sorted(order, key=index.__getitem__) if is_physical else order[::-1]
        for start in range(0, len(listed), _BOARD):
            board = listed[start : start + _BOARD]
            if request.count == _BOARD == len(free.intersection(board)):
                return sorted(board, key=index.__getitem__)
            if request.count in {1, _PAIR, _WING}:
                by_index = {
                    index[position] - start: position for position in board if position in free
                }
                picked = _within_wing(board, free, request.count) or [
                    by_index[offset] for offset in _across_wings(list(by_index), request.count)
                ]
                if picked:
                    return picked
        return self.rejection(request, trial, order)

    def rejection(self, request: ChipRequest, trial: StandardTrial, order: list[int]) -> Rejection:
        """Return HAMi's reason, which names excluded IDs or else the topology."""
        check = IdCheck(self.pod, request)
        excluded = (
            sum(bool(check.scalar(trial, position)) for position in order) if check.applies() else 0
        )
        if not excluded:
            return checks.no_topology(self.pod.family, len(order))
        counts = {checks.OTHER_ID: excluded}
        rejection = checks.rejection_of(self.pod.family, counts, picked=0, total=len(order))
        return replace(rejection, is_unresolvable=len(order) - excluded < request.count)


def _within_wing(board: list[int], free: set[int], count: int) -> list[int]:
    wings = [
        [position for position in wing if position in free]
        for wing in (board[:_WING], board[_WING:])
    ]
    sufficient = [wing for wing in wings if len(wing) >= count]
    # A single device comes from a wing with an odd number free, which keeps pairs intact.
    best = min(
        sufficient, key=lambda wing: (count == 1 and len(wing) % 2 == 0, len(wing)), default=[]
    )
    return best[:count]


def _across_wings(free: list[int], count: int) -> list[int]:
    linked = [index for index in free if 0 <= index < _BOARD and index ^ _WING in free]
    if count == _PAIR:
        return [linked[0], linked[0] ^ _WING] if linked else []
    rings = [[a, b, a + _WING, b + _WING] for a, b in _LINK_PAIRS if a in linked and b in linked]
    # Six free devices have either one ring, or three that each leave a linked pair.
    return rings[0] if rings else []


class KunlunFit(WingFit):
    device_checks = (IdCheck, UnusedCheck)
    has_bonus = True

    def charge(self, trial: StandardTrial, position: int, grant: DeviceGrant) -> None:
        trial.charge(position, memory_mib=0, cores=0)

    def bonus(self, view: DeviceView, chosen: list[list[int]]) -> float:
        devices = view.inventory.devices
        used = {
            device.index for device, usage in zip(devices, view.usages, strict=True) if usage.slots
        }
        change = _fragments({devices[position].index for position in chain(*chosen)}) - _fragments(
            used
        )
        return {-1: 3000, 0: 2000, 2: 0}.get(change, 1000)


def _fragments(indexes: set[int]) -> int:
    """Return HAMi's measure of how a set of devices breaks up the wings."""
    left = sum(index < _WING for index in indexes)
    sizes = (left, len(indexes) - left) if indexes else (0,)
    return sum({_WING: 0, 1: 2}.get(size, 1) for size in sizes)


class EqualShareCheck(DeviceCheck):
    """All shares of a device have the same size."""

    def scalar(self, trial: StandardTrial, position: int) -> int:
        slots = trial.slots[position]
        differs = slots and trial.memory_mib[position] // slots != self.request.memory_mib
        return checks.MEMORY_TAKEN if differs else 0

    def vector(self, cells: DeviceCells, codes: Codes) -> None:
        size = (cells.memory_total - cells.memory_free) // np.maximum(cells.slots_used, 1)
        differs = (cells.slots_used > 0) & (size != self.request.memory_mib)
        record_check(codes, differs, checks.MEMORY_TAKEN)


class VirtualXpuFit(WingFit):
    device_checks = (IdCheck, SlotCheck, MemoryCheck, EqualShareCheck)

    def rejection(self, request: ChipRequest, trial: StandardTrial, order: list[int]) -> Rejection:
        if self.pod.is_mutex:
            memory = MemoryCheck(self.pod, request), EqualShareCheck(self.pod, request)
            used = [pos for pos in order if trial.slots[pos] and trial.devices[pos].is_healthy]
            if count := sum(
                not any(check.scalar(trial, position) for check in memory) for position in used
            ):
                counts = {checks.MUTEX_TAKEN: count}
                return checks.rejection_of(self.pod.family, counts, picked=0, total=len(order))
        return super().rejection(request, trial, order)


class _Kunlunxin(StandardFamily):
    section = "kunlun"
    id_keys = (
        "hami.io/use-xpu-uuid",
        "hami.io/no-use-xpu-uuid",
        "baidu.com/use-gpuuuid",
        "baidu.com/nouse-gpuuuid",
    )
    hints: Mapping[str, str] = {
        DeviceReason.NUMA_NOT_FIT: "a container needs 1, 2, 4 or 8 connected devices with free capacity"
    }


class KunlunXpu(_Kunlunxin):
    """Whole devices."""

    name = "kunlun"
    title = "Kunlunxin XPU"
    chips = (ChipConfig(common_word=name, count_name="kunlunxin.com/xpu"),)
    default_cores = 100
    has_stock_plugin = True
    reader = CapacityReader(name, slots=100, memory_mib=_DEVICE_MIB)
    lock = None
    codec = HamiCodec("hami.io/kunlun", has_work_list=False)
    output_keys = (_INDEXES,)
    fit = KunlunFit

    def read_devices(self, node: Node, chip: ChipConfig) -> Sequence[Device]:
        devices = super().read_devices(node, chip)
        return [replace(device, numa=int(device.index >= len(devices) // 2)) for device in devices]

    def extra_annotations(
        self, chip: ChipConfig, allocation: Allocation, at_s: int | None
    ) -> Mapping[str, str]:
        *_, last = filter(None, allocation.containers)
        return {_INDEXES: granted_indexes(last)}


class KunlunVirtualXpu(_Kunlunxin):
    """Memory is rounded up to a quarter, a half or all of a device."""

    name = "XPU"
    title = "Kunlunxin vXPU"
    config_keys = ("resourceVCountName", "resourceVMemoryName")
    chips = (
        ChipConfig(
            common_word=name,
            count_name="kunlunxin.com/vxpu",
            memory_name="kunlunxin.com/vxpu-memory",
        ),
    )
    reader = AnnotationReader("hami.io/node-register-xpu", register.decode)
    handshake = "hami.io/node-handshake-xpu"
    codec = HamiCodec("hami.io/xpu-devices")
    fit = VirtualXpuFit

    def default_memory(self, chip: ChipConfig) -> int | None:
        return _DEVICE_MIB

    def mutate(
        self, container: Container, chip: ChipConfig, options: Mapping[str, str]
    ) -> Container | Rejection:
        memory = lookup(container.limits, chip.memory_name)
        if memory is None or memory.value() > INT32_MAX:
            return container
        return with_amount(container, chip.memory_name, _round_up(memory.value()))

    def parse_request(
        self, container: Container, chip: ChipConfig
    ) -> ChipRequest | Rejection | None:
        request = super().parse_request(container, chip)
        if not isinstance(request, ChipRequest):
            return request
        is_whole = effective_quantity(container, chip.memory_name) is None
        memory_mib = _DEVICE_MIB if is_whole else _round_up(request.memory_mib)
        return replace(request, memory_mib=memory_mib, cores=memory_mib * PERCENT // _DEVICE_MIB)


def _round_up(memory_mib: int) -> int:
    return next((size for size in _MEMORY_SIZES_MIB if memory_mib <= size), _DEVICE_MIB)
