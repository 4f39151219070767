"""The metric and label names of HAMi before 2.9, which HAMi still serves with `--legacy-metrics`."""

import re
from typing import Final

_LABEL: Final = re.compile(r'(\w+)="((?:[^"\\]+|\\.)*+)"')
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


def to_legacy(name: str, labels: str) -> tuple[str, str]:
    """Return the old name and labels of a sample."""
    old_name, template = LEGACY[name]
    return old_name, (template + ',zone="{zone}"').format_map(dict(_LABEL.findall(labels)))
