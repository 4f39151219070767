"""Adds a HAMi device registration to catalog templates, in clusters whose GPUs HAMi manages."""

from collections.abc import Callable, Sequence
from functools import cached_property
from typing import Final

from msgspec.structs import replace

from springtide.apps.groups.assumptions import Assumptions
from springtide.apps.groups.device_plugins import DevicePlugins
from springtide.base import quantity
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.scheduler.framework.requests import resource_names
from springtide.engine.templates.builder import group_nodes
from springtide.engine.templates.device_profiles import profile_of
from springtide.model.accelerators import HAMI_DRIVER
from springtide.model.device import Device, Inventory
from springtide.model.device_profile import with_unknown_numa
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.node_labels import INSTANCE_TYPE
from springtide.model.rejection import Rejection
from springtide.model.template_devices import accelerator_slices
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
    """Return the input with devices on the templates of the groups that have an `instanceType`."""
    family = families_of(decoded, PlacementPolicies())[FAMILY_NAME]
    devices = CatalogDevices(decoded, family, family.inventory)
    groups = tuple(
        devices.add(group, group_nodes(group, decoded.nodes)) if group.instance_type else group
        for group in decoded.groups
    )
    return devices.assumptions.added_to(replace(decoded, groups=groups))


class CatalogDevices:
    """The GPUs that HAMi would register on a new node. `inventory` returns those of a running one."""

    def __init__(
        self,
        decoded: DecodedInput,
        family: DeviceFamily,
        inventory: Callable[[Node], Inventory | Rejection | None],
    ) -> None:
        self.assumptions = Assumptions()
        self._decoded = decoded
        self._family = family
        self._plugins = DevicePlugins(decoded)
        self.hami_plugins = self._plugins.of_hami(FAMILY_NAME)
        self._samples: dict[str, Device] = {}
        self._has_plain_gpus = False
        for node in sorted(decoded.nodes, key=lambda node: node.name):
            found = inventory(node)
            if isinstance(found, Inventory) and found.devices:
                self._samples.setdefault(node.labels.get(INSTANCE_TYPE, ""), found.devices[0])
            elif found is None and not self._has_plain_gpus:
                self._has_plain_gpus = catalog.GPU in dict(node.capacity)

    def add(self, group: NodeGroup, members: Sequence[Node] = ()) -> NodeGroup:
        """Return the group with a registration in its template, if HAMi manages its GPUs."""
        template, instance = group.template, catalog.instance_type(group.instance_type)
        if template is None or instance is None:
            return group
        if not members:
            self.assumptions.link(instance.name, [group.name])
            self.assumptions.add(_ESTIMATED, instance.name)
        profile = profile_of(template, self._decoded.profiles, group_profile=group.profile)
        is_nvidia = instance.gpu_resource == catalog.GPU and instance.gpu_memory_mib
        is_known = REGISTER in template.annotations or accelerator_slices(template.device_slices)
        if not is_nvidia or is_known or profile is not None:
            return group
        plugins = self.hami_plugins
        obstacle = min((self._plugins.obstacle(d, instance, template) for d in plugins), default="")
        if members:
            # The template stands in for them while all are cordoned or stopped.
            is_shared = any(REGISTER in node.annotations for node in members)
        elif obstacle and not group.missing_device_plugin:
            # With no plugin at all, the rule on launches rejects every pod for that reason.
            return replace(group, missing_hami_plugin=obstacle)
        elif is_shared := bool(plugins) or self._is_likely_shared(template):
            self.assumptions.add(_SHARED, instance.name)
        if not is_shared:
            return group
        return replace(group, template=_register(template, _devices(instance, self._samples)))

    def _is_likely_shared(self, template: Node) -> bool:
        if HAMI_DRIVER in self._decoded.device_objects.classes and not self._samples:
            return False  # HAMi-DRA registers nothing.
        is_labelled = template.labels.get("gpu") == "on"
        # A server sees every DaemonSet, so a pod's request alone does not show it a plugin.
        if not is_labelled and self._decoded.has_all_kinds and not self._samples:
            return False
        return (is_labelled or not self._has_plain_gpus) and self._has_hami

    @cached_property
    def _has_hami(self) -> bool:
        return bool(self._samples) or _requests_hami(self._decoded, self._family)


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
