"""Whole MetaX GPUs. The device plugin publishes a topology cost for each number of devices."""

from collections.abc import Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.engine.devices.order import BINPACK, SPREAD
from springtide.engine.devices.standard import StandardFamily
from springtide.engine.devices.standard_checks import (
    STANDARD_CHECKS,
    SameDeviceCheck,
)
from springtide.engine.devices.standard_fit import StandardFit
from springtide.engine.devices.standard_request import (
    ChipConfig,
)
from springtide.model.device import (
    Device,
    Inventory,
)
from springtide.model.node import Node
from springtide.wire.hami import register
from springtide.wire.hami.codec import (
    CapacityReader,
    HamiCodec,
)

_COSTS: Final = {
    BINPACK: "metax-tech.com/gpu.topology.losses",
    SPREAD: "metax-tech.com/gpu.topology.scores",
}
_BASE_SCORE: Final = 2000


class MetaxGpuFit(StandardFit):
    device_checks = (*STANDARD_CHECKS, SameDeviceCheck)
    has_bonus = True

    def constant_bonus(self, inventory: Inventory) -> float | None:
        text = dict(inventory.devices[0].status).get(self.pod.node_policy)
        if text is None:
            return 0.0
        try:
            costs = msgspec.json.decode(text, type=dict[int, register.Int32])
        except msgspec.DecodeError:
            costs = {}
        return _BASE_SCORE - costs.get(sum(request.count for request in self.pod.all_requests()), 0)


class MetaxGpu(StandardFamily):
    """As in HAMi, only one app container of a pod can have devices."""

    name = "Metax-GPU"
    title = "MetaX GPU"
    section = "metax"
    chips = (ChipConfig(common_word=name, count_name="metax-tech.com/gpu"),)
    default_cores = 100
    has_stock_plugin = True
    reader = CapacityReader("metax", slots=1, memory_mib=65536)
    node_keys = tuple(_COSTS.values())
    is_counted = True
    lock = None
    codec = HamiCodec("hami.io/metax-gpu-devices")
    fit = MetaxGpuFit

    def read_devices(self, node: Node, chip: ChipConfig) -> Sequence[Device]:
        annotations = node.annotations
        costs = tuple(
            (policy, annotations[key]) for policy, key in _COSTS.items() if key in annotations
        )
        return [replace(device, status=costs) for device in super().read_devices(node, chip)]
