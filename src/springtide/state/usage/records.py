"""The devices of a node, their holders, and the state in which each one counts."""

from collections.abc import Sequence
from enum import IntEnum, StrEnum
from typing import Final

import msgspec

from springtide.model.npu import NpuNode

CLAIM: Final = "claim "
"""The prefix of a holder that is a ResourceClaim without a pod."""


class DeviceState(StrEnum):
    ALLOCATED = "Allocated"
    IDLE = "Idle"
    UNAVAILABLE = "Unavailable"


class Manager(IntEnum):
    HAMI = 0
    DEVICE_PLUGIN = 1
    DRA = 2


class DeviceKind(msgspec.Struct, frozen=True, kw_only=True, order=True, cache_hash=True, gc=False):
    """`type` is the name under which such devices are registered, and `model` a shorter one."""

    manager: Manager
    family: str
    type: str
    model: str


class PodShare(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """What one pod holds of a device. Only DRA states the `fraction`."""

    pod: str
    memory_mib: int = 0
    cores: int = 0
    slots: int = 1
    fraction: float = 0.0


class CountedDevice(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """One device. A capacity of 0 is unknown.

    Without an `id`, Kubernetes does not report which of the node's devices a pod holds. `used` is
    the fraction of its memory, or of what stands in for that, which other pods cannot get.
    """

    kind: DeviceKind
    id: str = ""
    uuid: str = ""
    is_partitioned: bool = False
    memory_mib: int
    cores: int = 0
    slots: int
    is_unhealthy: bool
    shares: Sequence[PodShare]
    used: float


class NodeDevices(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The devices of a node. One that `is_closed` takes no new pods. `error` is a scheduler's.

    The last `missing` devices are known only from the instance type or the labels. If a device is
    unhealthy, `running` has the keys of the pods that run.
    """

    devices: Sequence[CountedDevice]
    missing: int
    error: str
    is_down: bool
    is_closed: bool
    running: frozenset[str]

    def state_of(self, device: CountedDevice) -> DeviceState:
        """Return the state in which every report counts the device."""
        if self.is_down:
            return DeviceState.UNAVAILABLE
        # Containers keep a device that its plugin calls unhealthy, or no longer offers.
        if device.is_unhealthy and self.running.isdisjoint(share.pod for share in device.shares):
            return DeviceState.UNAVAILABLE
        if device.shares:
            return DeviceState.ALLOCATED
        return DeviceState.UNAVAILABLE if self.is_closed else DeviceState.IDLE


class NpuChips(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A node as MindCluster reports it, and its chips. It `is_closed` if their use is unknown."""

    node: NpuNode
    chips: Sequence[CountedDevice]
    is_closed: bool
