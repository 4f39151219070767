"""Device usage per pool and type: totals and a histogram of free memory."""

import math
from collections import defaultdict
from collections.abc import Sequence
from typing import Final

from springtide.apps.headroom.pools import PoolAssignment
from springtide.apps.headroom.report import DevicesReport, PoolReport
from springtide.state.usage.records import CountedDevice, DeviceKind, DeviceState, NodeDevices

QUARTERS: Final = 4
BINS: Final = QUARTERS + 2


def occupancy(nodes: Sequence[NodeDevices], pools: PoolAssignment) -> tuple[PoolReport, ...]:
    """Return every pool with its devices. `nodes` has one entry for each row."""
    members = defaultdict(list)
    for node, pool in zip(nodes, pools.of_row.tolist(), strict=True):
        members[pool].append(node)
    return tuple(_pool(name, members[index]) for index, name in enumerate(pools.names))


def _pool(name: str, nodes: Sequence[NodeDevices]) -> PoolReport:
    by_kind = defaultdict(list)
    for node in nodes:
        for device in node.devices:
            by_kind[device.kind].append((device, node.state_of(device)))
    devices = tuple(_devices(kind, by_kind[kind]) for kind in sorted(by_kind))
    return PoolReport(name=name, nodes=len(nodes), devices=devices)


def _devices(
    kind: DeviceKind, counted: Sequence[tuple[CountedDevice, DeviceState]]
) -> DevicesReport:
    histogram = [0] * BINS
    for device, state in counted:
        if state is DeviceState.IDLE:
            histogram[-1] += 1
        elif state is DeviceState.ALLOCATED:
            free = 0 if device.is_unhealthy else max(1 - device.used, 0)
            histogram[math.ceil(free * QUARTERS)] += 1
    devices = [device for device, _ in counted]
    shares = [share for device in devices for share in device.shares]
    return DevicesReport(
        family=kind.family,
        type=kind.type,
        devices=len(devices),
        unused=histogram[-1],
        unhealthy=len(devices) - sum(histogram),
        memory_mib=sum(device.memory_mib for device in devices),
        memory_used_mib=sum(share.memory_mib for share in shares),
        cores=sum(device.cores for device in devices),
        cores_used=sum(share.cores for share in shares),
        slots=sum(device.slots for device in devices),
        slots_used=sum(
            share.slots for device in devices if device.slots for share in device.shares
        ),
        free_memory=tuple(histogram),
    )
