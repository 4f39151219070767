"""Ascend NPU nodes as MindCluster reports them, and the chips that pods hold.

Sets of chips are bit masks: bit i is the chip with physical id i.
"""

from collections.abc import Iterable
from typing import Final

import msgspec

ASCEND_910: Final = "huawei.com/Ascend910"
ASCEND_310: Final = "huawei.com/Ascend310"
ASCEND_310P: Final = "huawei.com/Ascend310P"
ASCEND_950: Final = "huawei.com/npu"
NPU_CORE: Final = "huawei.com/npu-core"
CHIP_RESOURCES: Final = (ASCEND_910, ASCEND_310, ASCEND_310P, ASCEND_950)
CHIPS_MAX: Final = 64


class NpuNode(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The chips of one node, their health, and the node's place in the network.

    `unavailable` chips cannot be allocated: they are unhealthy, being reset, or withheld by the
    device plugin. `super_pod` and `rack` are negative if the node is in none. A node with an
    `error` takes no NPU pods. `model` selects the vNPU templates. `reported` is the time of the
    device report, in the format of `Pod.started`.
    """

    name: str
    resource: str
    chips: int = 0
    unavailable: int = 0
    unhealthy: int = 0
    network_unhealthy: int = 0
    subhealthy: int = 0
    super_pod: int = -1
    rack: int = -1
    is_unhealthy: bool = False
    is_preseparated: bool = False
    is_switch_subhealthy: bool = False
    model: str = ""
    cores_per_chip: int = 0
    is_duo: bool = False
    shared_memory_mib: int = 0
    reported: str = ""
    error: str = ""

    @property
    def is_subhealthy(self) -> bool:
        """Return whether a chip or the switch is degraded but still works."""
        return bool(self.subhealthy) or self.is_switch_subhealthy


class SoftQuota(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A software-enforced share of one chip."""

    cores_pct: int
    memory_mib: int
    policy: str


class ChipGrant(msgspec.Struct, frozen=True, gc=False):
    """The chips of one pod: whole, or a vNPU `template` or soft `quota` on one chip.

    After its pod `is_bound`, a vNPU `is_created` by the device plugin in the hardware group
    `vgroup`.
    """

    chips: tuple[int, ...] = ()
    template: str = ""
    is_bound: bool = False
    is_created: bool = False
    vgroup: str = ""
    quota: SoftQuota | None = None


def has_npus(resources: Iterable[str]) -> bool:
    """Return whether any of these resource names is Huawei's."""
    return any(name.startswith("huawei.com/") for name in resources)


def chip_mask(chips: Iterable[int]) -> int:
    """Return the bit mask of chip ids."""
    mask = 0
    for chip in chips:
        mask |= 1 << chip
    return mask


def chip_ids(mask: int) -> tuple[int, ...]:
    """Return the chip ids of a bit mask, ascending."""
    return tuple([chip for chip in range(mask.bit_length()) if mask >> chip & 1])


def free_mask(node: NpuNode, grants: Iterable[ChipGrant]) -> int:
    """Return the available chips of which no pod holds any part."""
    free = node.chips & ~node.unavailable
    for grant in grants:
        free &= ~chip_mask(grant.chips)
    return free
