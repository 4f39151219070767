"""HAMi's metrics, with its names and labels, so that dashboards and alerts keep working.

A cluster can have hundreds of thousands of samples, so the text format is written directly, in
batches that yield to the event loop. `--legacy-metrics` adds the names used before HAMi 2.9.
"""

import asyncio
import re
from collections.abc import Iterable, Mapping
from typing import Final

from springtide import __version__
from springtide.engine.devices.peak_usage import collapse
from springtide.engine.extender import DeviceScheduler
from springtide.model.device import Device, DeviceUsage
from springtide.model.pod import Pod
from springtide.vendors.amd import AmdGpu
from springtide.vendors.nvidia.codec import MIG_ALLOCATIONS, created_mig_instances
from springtide.vendors.nvidia.config import FAMILY_NAME
from springtide.vendors.nvidia.mig import MODE
from springtide.wire.hami.mig import MigReservation

_LABEL: Final = re.compile(r'(\w+)="((?>[^"\\]+|\\.)*+)"')
_DEVICE: Final = 'nodeid="{node}",deviceuuid="{device_uuid}",deviceidx="{device_index}"'
_TYPED: Final = _DEVICE + ',devicetype="{device_type}"'
_CORES: Final = _TYPED + ',devicecores="{device_cores}"'
_CONTAINER: Final = (
    'podnamespace="{namespace}",nodename="{node}",podname="{pod}",'
    'containeridx="{container_index}",deviceuuid="{device_uuid}"'
)

LEGACY: Final = {
    "hami_gpu_memory_limit_bytes": ("GPUDeviceMemoryLimit", _TYPED),
    "hami_gpu_core_limit_ratio": ("GPUDeviceCoreLimit", _TYPED),
    "hami_gpu_memory_allocated_bytes": ("GPUDeviceMemoryAllocated", _CORES),
    "hami_gpu_shared_count": ("GPUDeviceSharedNum", _TYPED),
    "hami_gpu_core_allocated_ratio": ("GPUDeviceCoreAllocated", _TYPED),
    "hami_node_gpu_overview": (
        "nodeGPUOverview",
        _CORES + ',devicememorylimit="{device_memory_limit}"',
    ),
    "hami_node_gpu_memory_allocated_ratio": ("nodeGPUMemoryPercentage", _DEVICE),
    "hami_node_gpu_mig_instance_info": (
        "nodeGPUMigInstance",
        _DEVICE + ',migname="{profile}-{gpu_instance_id}"',
    ),
    "hami_resource_quota_used": (
        "QuotaUsed",
        'quotanamespace="{namespace}",quotaName="{quota_name}",limit="{limit}"',
    ),
    "hami_vgpu_memory_allocated_bytes": ("vGPUMemoryAllocated", _CONTAINER),
    "hami_vgpu_core_allocated_ratio": ("vGPUCoreAllocated", _CONTAINER),
}
"""For each current metric, its old name and a template of its old labels."""

CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"
ROWS_PER_BATCH: Final = 100
PODS_PER_BATCH: Final = 500
MIB: Final = 1 << 20
_ZONE: Final = 'zone="vGPU"'

_HELP: Final = {
    "hami_gpu_memory_limit_bytes": "Total device memory in bytes.",
    "hami_gpu_core_limit_ratio": "Total device cores.",
    "hami_gpu_memory_allocated_bytes": "Allocated device memory in bytes.",
    "hami_gpu_shared_count": "Containers that share a device.",
    "hami_gpu_core_allocated_ratio": "Allocated device cores.",
    "hami_node_gpu_overview": "Allocated device memory in bytes, with the device's capacity as labels.",
    "hami_node_gpu_memory_allocated_ratio": "Fraction of device memory that is allocated.",
    "hami_node_gpu_mig_instance_info": "A MIG instance that was created for a pod.",
    "hami_resource_quota_used": "Device resource usage of a namespace.",
    "hami_resource_quota_limit": "Device resource quota of a namespace.",
    "hami_vgpu_memory_allocated_bytes": "Device memory allocated to a pod, in bytes.",
    "hami_vgpu_core_allocated_ratio": "Device cores allocated to a pod.",
    "hami_build_info": "Build information.",
    **{old: f"Legacy name of {name}." for name, (old, _) in LEGACY.items()},
}


class _Exposition:
    """Samples grouped by metric, as the exposition format requires."""

    def __init__(self, *, with_legacy: bool) -> None:
        self._with_legacy = with_legacy
        self._lines: dict[str, list[str]] = {name: [] for name in _HELP}

    def add(self, name: str, labels: str, value: float, *, percent_of: int = 0) -> None:
        """Add a sample, as a percentage if a total is given. Legacy metrics keep the raw value."""
        scaled = -(-value * 100 // percent_of) if percent_of else value
        self._lines[name].append(f"{name}{{{labels}}} {scaled}\n")
        if self._with_legacy and name in LEGACY:
            self.add(*to_legacy(name, labels), value)

    def bytes(self) -> bytes:
        parts = []
        for name, lines in self._lines.items():
            if lines:
                parts += [f"# HELP {name} {_HELP[name]}\n# TYPE {name} gauge\n", *lines]
        return "".join(parts).encode()


async def render_device_metrics(
    scheduler: DeviceScheduler, pods: Mapping[str, Pod], *, with_legacy: bool = False
) -> bytes:
    """Render the metrics. `pods` is the pod cache, by UID."""
    exposition = _Exposition(with_legacy=with_legacy)
    for family in [name for name in scheduler.families if name in scheduler.ledger.devices]:
        for first in range(0, scheduler.ledger.count, ROWS_PER_BATCH):
            _add_nodes(exposition, scheduler, family, range(first, first + ROWS_PER_BATCH))
            await asyncio.sleep(0)
    uids = [holder.uid for holder in scheduler.allocations.all()]
    for first in range(0, len(uids), PODS_PER_BATCH):
        _add_pods(exposition, scheduler, uids[first : first + PODS_PER_BATCH], pods)
        await asyncio.sleep(0)
    _add_quotas(exposition, scheduler)
    exposition.add("hami_build_info", _build_labels(), 1)
    return exposition.bytes()


def _add_nodes(
    exposition: _Exposition, scheduler: DeviceScheduler, family: str, rows: Iterable[int]
) -> None:
    for row in rows:
        # Nodes may have been removed since the previous batch.
        view = scheduler.ledger.view(row, family) if row < scheduler.ledger.count else None
        if view is None:
            continue
        node = scheduler.ledger.names[row]
        for device, use in zip(view.inventory.devices, view.usages, strict=True):
            _add_device(exposition, node, device, use)


def _add_device(exposition: _Exposition, node: str, device: Device, use: DeviceUsage) -> None:
    kind = f'device_type="{_escape_label(device.type)}"'
    identity = (
        f'node="{node}",device_uuid="{_escape_label(device.id)}",device_index="{device.index}"'
    )
    plain, cores = f"{identity},{kind},{_ZONE}", f'device_cores="{device.cores}"'
    limit = f'device_memory_limit="{device.memory_mib}"'
    units = _compute_units(device)
    used_bytes = use.memory_mib * MIB
    exposition.add("hami_gpu_memory_limit_bytes", plain, device.memory_mib * MIB)
    exposition.add("hami_gpu_core_limit_ratio", plain, device.cores, percent_of=units)
    exposition.add(
        "hami_gpu_memory_allocated_bytes", f"{identity},{cores},{kind},{_ZONE}", used_bytes
    )
    exposition.add("hami_gpu_shared_count", plain, use.slots)
    exposition.add("hami_gpu_core_allocated_ratio", plain, use.cores, percent_of=units)
    exposition.add(
        "hami_node_gpu_overview", f"{identity},{cores},{limit},{kind},{_ZONE}", used_bytes
    )
    if device.memory_mib:
        ratio = use.memory_mib / device.memory_mib
        exposition.add("hami_node_gpu_memory_allocated_ratio", plain, ratio)


def _compute_units(device: Device) -> int:
    """Return an AMD device's compute units, which HAMi reports as percentages, or else 0."""
    return device.cores if device.type[:3].upper() == AmdGpu.name else 0


def _add_pods(
    exposition: _Exposition,
    scheduler: DeviceScheduler,
    uids: Iterable[str],
    pods: Mapping[str, Pod],
) -> None:
    for uid in uids:
        holder, record = scheduler.allocations.get(uid), pods.get(uid)
        if holder is None or record is None:
            continue
        identity = f'namespace="{holder.namespace}",node="{holder.node}",pod="{record.name}"'
        pod = f'{identity},container_index="0"'
        node = scheduler.nodes.get(holder.node)
        amd = node.inventories.get(AmdGpu.name) if node else None
        units = {device.id: _compute_units(device) for device in amd.devices} if amd else {}
        for allocation in holder.allocations:
            for charge in collapse(
                allocation.containers, allocation.init_count, allocation.sidecars
            ):
                labels = f'{pod},device_uuid="{_escape_label(charge.device_id)}",{_ZONE}'
                exposition.add("hami_vgpu_memory_allocated_bytes", labels, charge.memory_mib * MIB)
                total = units.get(charge.device_id, 0)
                exposition.add(
                    "hami_vgpu_core_allocated_ratio", labels, charge.cores, percent_of=total
                )

        if MIG_ALLOCATIONS in record.annotations:
            _add_instances(exposition, scheduler, holder.node, record)


def _add_instances(
    exposition: _Exposition, scheduler: DeviceScheduler, node: str, pod: Pod
) -> None:
    """Add the MIG instances that the device plugin has created for a pod."""
    row = scheduler.ledger.rows.get(node)
    view = None if row is None else scheduler.ledger.view(row, FAMILY_NAME)
    if view is None:
        return
    cards = {card.id: card for card in view.inventory.devices if card.mode == MODE}
    for instance in created_mig_instances(pod):
        card = cards.get(instance.device_id)
        if card is not None:
            exposition.add("hami_node_gpu_mig_instance_info", _instance(node, card, instance), 1)


def _instance(node: str, card: Device, instance: MigReservation) -> str:
    return (
        f'node="{node}",device_uuid="{_escape_label(card.id)}",device_index="{card.index}",'
        f'mig_uuid="{_escape_label(instance.mig_id)}",profile="{_escape_label(instance.profile)}",'
        f'gpu_instance_id="{instance.gpu_instance_id}",'
        f'compute_instance_id="{instance.compute_instance_id}",'
        f'placement_start="{instance.placement.start}",placement_size="{instance.placement.size}",{_ZONE}'
    )


def _add_quotas(exposition: _Exposition, scheduler: DeviceScheduler) -> None:
    used: dict[tuple[str, str], int] = {}
    for holder in scheduler.allocations.all():
        if not holder.namespace:
            continue
        for resource, amount in scheduler.allocations.charges(holder.allocations):
            key = holder.namespace, resource
            used[key] = used.get(key, 0) + amount
    limits = _limits(scheduler)
    for (namespace, resource), amount in sorted({**dict.fromkeys(limits, 0), **used}.items()):
        limit = limits.get((namespace, resource))
        labels = f'namespace="{namespace}",quota_name="{_escape_label(resource)}"'
        exposition.add("hami_resource_quota_used", f'{labels},limit="{limit or 0}",{_ZONE}', amount)
        if limit is not None:
            exposition.add("hami_resource_quota_limit", f"{labels},{_ZONE}", limit)


def _limits(scheduler: DeviceScheduler) -> dict[tuple[str, str], int]:
    """Return the limits in the units of the ResourceQuota, by namespace and resource."""
    factors = {
        name: factor
        for family in scheduler.families.values()
        for name, factor in family.quota_factors().items()
    }
    return {
        (namespace, resource): limit // factors.get(resource, 1)
        for namespace, limits in scheduler.ledger.quotas.limits.items()
        for resource, limit in limits.items()
    }


def _build_labels() -> str:
    return (
        f'version="{__version__}",revision="",build_date="",go_version="",compiler="",platform=""'
    )


def _escape_label(text: str) -> str:
    """Escape a label value; device IDs and types are arbitrary text."""
    return text.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")


def to_legacy(name: str, labels: str) -> tuple[str, str]:
    """Return the old name and labels of a sample."""
    old_name, template = LEGACY[name]
    return old_name, (template + ',zone="{zone}"').format_map(dict(_LABEL.findall(labels)))
