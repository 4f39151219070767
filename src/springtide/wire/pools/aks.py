"""Reads an AKS node pool as `az aks nodepool` prints it."""

import re
from typing import Final, Literal

import msgspec

from springtide.base.resource_names import PODS
from springtide.model import node_labels
from springtide.wire import catalog
from springtide.wire.config.nodegroups import TaintEntry, TemplateEntry
from springtide.wire.origin import Origin
from springtide.wire.pools.spec import AUTOSCALING_OFF, Name, PoolSpec, Schema, Size, allowing

_PREFIX: Final = "kubernetes.azure.com/"
_TAINT: Final = re.compile(r"([^=:\s]+)(?:=([^=:\s]*))?:(NoSchedule|PreferNoSchedule|NoExecute)")
_NO_ZONE: Final = "0"


class _PowerState(Schema, frozen=True):
    code: str = ""


class _NvidiaProfile(Schema, frozen=True):
    management_mode: str = ""


class _GpuProfile(Schema, frozen=True):
    nvidia: _NvidiaProfile = _NvidiaProfile()


class AgentPool(Schema, frozen=True):
    """An AgentPool. Versions of `az` differ in the case of two fields."""

    name: Name
    provisioning_state: str
    vm_size: str = ""
    enable_auto_scaling: bool = False
    min_count: Size = 0
    max_count: Size | None = None
    max_pods: Size = 0
    mode: str = ""
    os_type: str = "Linux"
    os_sku: str = ""
    api_os_sku: str = msgspec.field(default="", name="osSKU")
    os_disk_size_gb: Size = 0
    api_os_disk_size_gb: Size = msgspec.field(default=0, name="osDiskSizeGB")
    availability_zones: tuple[str, ...] = ()
    scale_set_priority: Literal["Regular", "Spot"] = "Regular"
    node_labels: dict[str, str] = msgspec.field(default_factory=dict)
    node_taints: tuple[str, ...] = ()
    gpu_instance_profile: str = ""
    gpu_profile: _GpuProfile = _GpuProfile()
    power_state: _PowerState = _PowerState()


def to_pool(pool: AgentPool, origin: Origin) -> PoolSpec:
    """Return the pool, or raise InvalidDocumentError."""
    if pool.enable_auto_scaling and pool.max_count is None:
        reason = (
            "a node pool with enableAutoScaling needs it; print the node pool with all its fields."
        )
        raise origin.error(("maxCount",), reason)
    instance = catalog.instance_type(pool.vm_size)
    types = (instance.name if instance else pool.vm_size,) if pool.vm_size else ()
    zones = () if pool.availability_zones else (_NO_ZONE,)
    return PoolSpec(
        name=pool.name,
        source="AKS node pools",
        label=(node_labels.AKS_POOL, pool.name),
        min_size=pool.min_count,
        max_size=pool.max_count,
        template=_template(pool, origin),
        requirements=allowing({node_labels.INSTANCE_TYPE: types, node_labels.ZONE: zones}),
        zone_numbers=pool.availability_zones,
        # The names of MIG resources depend on the device plugin's strategy.
        cloud=catalog.AZURE if types and not pool.gpu_instance_profile else "",
        blocked_by=_blocker(pool),
        has_device_plugin=pool.gpu_profile.nvidia.management_mode == "Managed",
    )


def _blocker(pool: AgentPool) -> str:
    if pool.power_state.code == "Stopped":
        return f"node pool {pool.name} is stopped"
    if pool.provisioning_state in {"Failed", "Deleting"}:
        return f"node pool {pool.name} has the provisioning state {pool.provisioning_state}"
    return "" if pool.enable_auto_scaling else AUTOSCALING_OFF


def _template(pool: AgentPool, origin: Origin) -> TemplateEntry:
    own = {
        "agentpool": pool.name,
        node_labels.AKS_POOL: pool.name,
        node_labels.OS: pool.os_type.lower(),
        f"{_PREFIX}role": "agent",
        f"{_PREFIX}mode": pool.mode.lower(),
        f"{_PREFIX}os-sku": pool.os_sku or pool.api_os_sku,
    }
    taints = [_taint(text, index, origin) for index, text in enumerate(pool.node_taints)]
    if pool.scale_set_priority == "Spot":
        own[node_labels.AKS_PRIORITY] = "spot"
        taints.append(TaintEntry(key=node_labels.AKS_PRIORITY, value="spot", effect="NoSchedule"))
    capacity: dict[str, str | int | float] = {PODS: pool.max_pods} if pool.max_pods else {}
    if disk_gib := pool.os_disk_size_gb or pool.api_os_disk_size_gb:
        capacity[catalog.STORAGE] = catalog.allocatable_storage(disk_gib, catalog.AZURE)
    return TemplateEntry(
        labels=pool.node_labels | {key: value for key, value in own.items() if value},
        taints=tuple(dict.fromkeys(taints)),
        capacity=capacity,
    )


def _taint(text: str, index: int, origin: Origin) -> TaintEntry:
    match = _TAINT.fullmatch(text)
    if match is None:
        reason = f'"{text}" is not a taint; use the form key=value:NoSchedule.'
        raise origin.error(("nodeTaints", index), reason)
    fields = {"key": match[1], "value": match[2] or "", "effect": match[3]}
    return msgspec.convert(fields, TaintEntry)
