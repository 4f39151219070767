"""Adds a HAMi device registration to catalog templates, in clusters whose GPUs HAMi manages."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from springtide.apps.groups.assumptions import Assumptions
from springtide.base import quantity
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.scheduler.framework.requests import resource_names
from springtide.engine.templates.builder import group_nodes
from springtide.engine.templates.device_profiles import profile_of
from springtide.model.device import Device, Inventory
from springtide.model.device_profile import with_unknown_numa
from springtide.model.node import Node
from springtide.model.node_labels import INSTANCE_TYPE
from springtide.state.devices.models import HAMI_SCHEDULER
from springtide.state.inputs import families_of
from springtide.state.registry import PlacementPolicies
from springtide.vendors.nvidia.codec import REGISTER
from springtide.vendors.nvidia.config import FAMILY_NAME
from springtide.wire import catalog
from springtide.wire.config.template_slices import usable_memory_mib
from springtide.wire.documents import DecodedInput
from springtide.wire.hami import register

_DEFAULT_SLOTS: Final = 10
_ESTIMATED: Final = "Node resources are estimated from the instance catalog"
_SHARED: Final = "HAMi is assumed to manage the GPUs (a DeviceProfile gives exact values)"


def add_catalog_devices(decoded: DecodedInput) -> DecodedInput:
    """Return the input with devices on the templates of empty groups that have an `instanceType`."""
    family = families_of(decoded, PlacementPolicies())[FAMILY_NAME]
    samples: dict[str, Device] = {}
    has_plain_gpus = False
    for node in sorted(decoded.nodes, key=lambda node: node.name):
        inventory = family.inventory(node)
        if isinstance(inventory, Inventory) and inventory.devices:
            samples.setdefault(node.labels.get(INSTANCE_TYPE, ""), inventory.devices[0])
        elif inventory is None and catalog.GPU in dict(node.capacity):
            has_plain_gpus = True
    has_hami = bool(samples) or _requests_hami(decoded, family)
    assumptions = Assumptions()
    groups = list(decoded.groups)
    for index, group in enumerate(groups):
        template = group.template
        if not group.instance_type or template is None or group_nodes(group, decoded.nodes):
            continue
        instance = catalog.instance_type(group.instance_type)
        assert instance is not None, "the group was validated"
        assumptions.link(instance.name, [group.name])
        assumptions.add(_ESTIMATED, instance.name)
        is_shared = has_hami and (not has_plain_gpus or template.labels.get("gpu") == "on")
        profile = profile_of(template, decoded.profiles, group_profile=group.profile)
        is_nvidia = instance.gpu_resource == catalog.GPU and instance.gpu_memory_mib
        if is_nvidia and is_shared and profile is None and REGISTER not in template.annotations:
            assumptions.add(_SHARED, instance.name)
            groups[index] = replace(
                group, template=_register(template, _devices(instance, samples))
            )
    return assumptions.added_to(replace(decoded, groups=tuple(groups)))


def _requests_hami(decoded: DecodedInput, family: DeviceFamily) -> bool:
    """Return whether the input shows HAMi although no node has registered a GPU."""
    hami_only = set(family.resource_names()) - {kind.count for kind in family.registrations()}
    return decoded.device_config is not None or any(
        spec.scheduler_name == HAMI_SCHEDULER or not hami_only.isdisjoint(resource_names(spec))
        for spec in {pod.spec for pod in (*decoded.pods, *decoded.manifests)}
    )


def _devices(instance: catalog.InstanceType, samples: dict[str, Device]) -> list[Device]:
    """Return the GPUs of a new node, copied from a running node of the same family if there is one."""
    sample = next(
        (device for name, device in samples.items() if _has_same_gpu(name, instance)), None
    ) or Device(
        id="",
        index=0,
        slots=min((device.slots for device in samples.values()), default=_DEFAULT_SLOTS),
        memory_mib=usable_memory_mib(instance.gpu_name, instance.gpu_memory_mib),
        cores=100,
        type=f"{FAMILY_NAME} {instance.gpu_name}",
        mode="hami-core",
    )
    return [
        with_unknown_numa(
            replace(sample, id=f"GPU-{index}", index=index, is_healthy=True, links=()), index
        )
        for index in range(instance.gpus)
    ]


def _has_same_gpu(name: str, instance: catalog.InstanceType) -> bool:
    other = catalog.instance_type(name)
    # On Azure and GCP, one family can have several sizes of a card.
    return other is not None and (other.family, other.gpu_memory_mib) == (
        instance.family,
        instance.gpu_memory_mib,
    )


def _register(node: Node, devices: Sequence[Device]) -> Node:
    slots = {catalog.GPU: quantity.from_int(sum(device.slots for device in devices))}
    return replace(
        node,
        annotations={**node.annotations, REGISTER: register.encode(devices)},
        capacity=tuple((dict(node.capacity) | slots).items()),
        allocatable=tuple((dict(node.allocatable) | slots).items()),
    )
