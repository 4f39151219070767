"""Reads the node classes of Karpenter's providers for AWS, Azure and GCP."""

from collections.abc import Mapping
from typing import Final

import msgspec

from springtide.base.resource_names import PODS
from springtide.model.resources import Resources
from springtide.wire import catalog, strict
from springtide.wire.bottlerocket import sharing_setting
from springtide.wire.config.nodegroups import to_resources
from springtide.wire.origin import Origin
from springtide.wire.pools.spec import Condition, Metadata, Schema, Size, describe_blocker

READY: Final = ("Ready", "True")
CLOUDS: Final = {
    "EC2NodeClass": catalog.AWS,
    "AKSNodeClass": catalog.AZURE,
    "GCENodeClass": catalog.GCP,
}
_AKS_DISK_GB: Final = 128
_GCE_DISK_GIB: Final = 100
_POD_DEVICES: Final = {"bottlerocket": "/dev/xvdb", "windows": "/dev/sda1", "al2": "/dev/xvda"}
"""The block device that holds ephemeral storage, by the prefix of the AMI family."""


class Status(Schema, frozen=True):
    conditions: tuple[Condition, ...] = ()


class _Subnet(Schema, frozen=True):
    zone: str = ""


class _Reservation(Schema, frozen=True):
    instance_type: str = ""
    availability_zone: str = ""
    state: str = "active"


class _ClassStatus(Status, frozen=True):
    subnets: tuple[_Subnet, ...] = ()
    zones: tuple[str, ...] = ()
    capacity_reservations: tuple[_Reservation, ...] = ()


class _Ebs(Schema, frozen=True):
    volume_size: str | int | None = None


class _BlockDevice(Schema, frozen=True):
    device_name: str = ""
    root_volume: bool = False
    ebs: _Ebs = _Ebs()


class _AmiTerm(Schema, frozen=True):
    alias: str = ""


class _Kubelet(Schema, frozen=True):
    max_pods: Size = 0
    kube_reserved: dict[str, str | int | float] = msgspec.field(default_factory=dict)
    system_reserved: dict[str, str | int | float] = msgspec.field(default_factory=dict)


class _Disk(Schema, frozen=True):
    size_gib: Size = msgspec.field(default=0, name="sizeGiB")
    boot: bool = False


class _Spec(Schema, frozen=True):
    """The fields of all three kinds."""

    ami_family: str = ""
    ami_selector_terms: tuple[_AmiTerm, ...] = ()
    block_device_mappings: tuple[_BlockDevice, ...] = ()
    instance_store_policy: str = ""
    kubelet: _Kubelet = _Kubelet()
    user_data: object = None

    os_disk_size_gb: Size = msgspec.field(default=_AKS_DISK_GB, name="osDiskSizeGB")
    max_pods: Size = 0

    disks: tuple[_Disk, ...] = ()
    kubelet_configuration: _Kubelet = _Kubelet()
    auto_gpu_taint: bool = msgspec.field(default=False, name="autoGPUTaint")


class _NodeClass(Schema, frozen=True):
    metadata: Metadata
    spec: _Spec = _Spec()
    status: _ClassStatus = _ClassStatus()


class NodeClass(msgspec.Struct, frozen=True, kw_only=True):
    """What a node class sets for the nodes of its pools. Only its status has zones and reservations."""

    name: str = ""
    cloud: str = ""
    capacity: Mapping[str, str | int] = {}
    kube_reserved: Resources = ()
    system_reserved: Resources = ()
    automatic_taints: tuple[str, ...] = ()
    uses_instance_store: bool = False
    has_device_plugin: bool = False
    divides_gpus: bool = False
    zones: tuple[str, ...] = ()
    reservations: frozenset[tuple[str, str]] | None = None
    blocked_by: str = ""


def read_node_class(kind: str, value: object, origin: Origin) -> NodeClass:
    """Return the node class, or raise InvalidDocumentError."""
    node_class, cloud = strict.read(value, _NodeClass, origin=origin), CLOUDS[kind]
    spec, status = node_class.spec, node_class.status
    field, kubelet = (
        ("kubeletConfiguration", spec.kubelet_configuration)
        if cloud == catalog.GCP
        else ("kubelet", spec.kubelet)
    )
    capacity: dict[str, str | int] = {
        catalog.STORAGE: catalog.allocatable_storage(_disk_gib(cloud, spec, origin), cloud)
    }
    if max_pods := kubelet.max_pods or spec.max_pods:
        capacity[PODS] = max_pods
    reservations = frozenset(
        (item.instance_type, item.availability_zone)
        for item in status.capacity_reservations
        if item.state == "active"
    )
    return NodeClass(
        name=node_class.metadata.name,
        cloud=cloud,
        capacity=capacity,
        kube_reserved=to_resources(
            kubelet.kube_reserved, origin=origin, path=("spec", field, "kubeReserved")
        ),
        system_reserved=to_resources(
            kubelet.system_reserved, origin=origin, path=("spec", field, "systemReserved")
        ),
        automatic_taints=(catalog.GPU,) if spec.auto_gpu_taint else (),
        uses_instance_store=spec.instance_store_policy == "RAID0",
        has_device_plugin=_ami_family(spec).startswith("bottlerocket"),
        divides_gpus=bool(sharing_setting(spec.user_data)),
        zones=tuple(sorted({*status.zones, *(subnet.zone for subnet in status.subnets)} - {""})),
        reservations=reservations if status.subnets else None,
        blocked_by=describe_blocker(kind, node_class.metadata, status.conditions, expected=READY),
    )


def _disk_gib(cloud: str, spec: _Spec, origin: Origin) -> int:
    if cloud == catalog.AZURE:
        return spec.os_disk_size_gb
    if cloud == catalog.GCP:
        return next((disk.size_gib for disk in spec.disks if disk.boot), 0) or _GCE_DISK_GIB
    if (size := _pod_volume_size(spec)) is None:
        return catalog.DEFAULT_DISK_GIB
    path = ("spec", "blockDeviceMappings")
    ((_, amount),) = to_resources({"volumeSize": size}, origin=origin, path=path)
    return amount.value() // 2**30


def _ami_family(spec: _Spec) -> str:
    return (spec.ami_family or "".join(term.alias for term in spec.ami_selector_terms)).lower()


def _pod_volume_size(spec: _Spec) -> str | int | None:
    """Return the size of the root volume, else of the AMI family's device, else of the last one."""
    family = _ami_family(spec)
    name = next((name for key, name in _POD_DEVICES.items() if family.startswith(key)), None)
    devices = spec.block_device_mappings
    candidates = (
        *(device for device in devices if device.root_volume),
        *((device for device in devices if device.device_name == name) if name else devices[-1:]),
    )
    return next(filter(None, (device.ebs.volume_size for device in candidates)), None)
