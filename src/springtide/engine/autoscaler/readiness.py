"""Decides when a new node has started: it is Ready, and it has the devices that were planned for.

The kubelet reports Ready minutes before drivers and device plugins do. Until then the node counts
as upcoming. Once a node has started, a restart of its device plugin changes nothing here.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Final

import msgspec

from springtide.engine.autoscaler.unknown_devices import SHARED_GPUS
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.profiles.comparison import (
    ComparisonOutcome,
    RegisteredDevices,
    compare_inventory,
)
from springtide.engine.profiles.node_status import expected_devices
from springtide.engine.scheduler.dra.node_copy import are_complete
from springtide.engine.templates.builder import NodeTemplate, is_node_ready
from springtide.engine.templates.sanitize import STARTUP_TAINTS, sanitize_node
from springtide.engine.templates.suitability import has_catalog_devices
from springtide.model.accelerators import DRIVER_RESOURCES, accelerator_family, is_substitute
from springtide.model.device_profile import DeviceProfile
from springtide.model.mig_config import MIG_STATE
from springtide.model.node import Node
from springtide.model.resource_slices import ResourceSlice

_GPU_SHARED: Final = "nvidia.com/gpu.shared"
_STARTUP_TAINT_PREFIXES: Final = (
    "startup-taint.cluster-autoscaler.kubernetes.io/",
    "ignore-taint.cluster-autoscaler.kubernetes.io/",
    "node.cloudprovider.kubernetes.io/uninitialized",
    *STARTUP_TAINTS,
)


class DeviceCheck(msgspec.Struct, frozen=True):
    """What a node still lacks, and how its registered devices differ from the expected ones."""

    missing: str = ""
    mismatch: str = ""


def is_initialized(node: Node, startup_taints: Collection[str]) -> bool:
    """Return whether a node is Ready and has no startup taint left."""
    # A Node has no conditions until its kubelet first reports.
    return (
        "Ready" in node.conditions
        and is_node_ready(node)
        and not any(
            taint.key in startup_taints or taint.key.startswith(_STARTUP_TAINT_PREFIXES)
            for taint in node.taints
        )
    )


def unexpected_taint(node: Node, template: NodeTemplate) -> str:
    """Return the key of a taint that keeps pods off a node but not off its template, if any."""
    expected = {taint.key for taint in template.node.taints}
    taints = sanitize_node(node, "", ignored_taints=template.group.ignored_taints).taints
    keys = {taint.key for taint in taints if taint.effect != "PreferNoSchedule"}
    return min(keys - expected, default="")


def has_lost_devices(node: Node, families: Mapping[str, DeviceFamily]) -> bool:
    """Return whether the kubelet counts unhealthy devices, or none where it once counted some."""
    counts = {entry.count for family in families.values() for entry in family.registrations()}
    healthy, total = (
        [amount.nano for name, amount in resources if name in counts or accelerator_family(name)]
        for resources in (node.allocatable, node.capacity)
    )
    return bool(total) and sum(healthy) < max(sum(total), 1)


def extended_resources(node: Node) -> set[str]:
    """Return the names of the extended resources that a node has."""
    return {name for name, amount in node.allocatable if "/" in name and amount.nano}


def check_devices(
    node: Node,
    registered: RegisteredDevices,
    slices: Sequence[ResourceSlice],
    *,
    template: NodeTemplate,
    profile: DeviceProfile | None,
    families: Mapping[str, DeviceFamily],
    optional: Collection[str] = (),
) -> DeviceCheck:
    """Compare a node's HAMi devices, extended resources and DRA drivers with its group's.

    The node may lack the `optional` resources and drivers.
    """
    expected = (
        expected_devices(profile)
        if profile
        else tuple((family, inventory.devices) for family, inventory in template.inventories)
    )
    comparison = compare_inventory(expected, registered)
    if comparison.outcome is ComparisonOutcome.UNREGISTERED:
        return DeviceCheck(missing=comparison.text)
    missing = extended_resources(template.node).difference(extended_resources(node), optional)
    for family in families.values() if missing else ():
        # The kubelet advertises only the device count, even if a template lists memory and cores.
        missing -= set(family.resource_names()) - {entry.count for entry in family.registrations()}
    drivers = {item.driver for item in slices} if are_complete(slices) else set()
    missing |= {item.driver for item in template.node.device_slices}.difference(drivers, optional)
    # A group at zero may have changed from a device plugin to a DRA driver, or back.
    missing -= {DRIVER_RESOURCES.get(driver, "") for driver in drivers}
    missing -= {name for name in missing if DRIVER_RESOURCES.get(name) in extended_resources(node)}
    if missing and has_catalog_devices(template):
        # The catalog lists whole cards, which a plugin may offer in parts and under another name.
        offered = [_GPU_SHARED if SHARED_GPUS.fullmatch(n) else n for n in extended_resources(node)]
        missing -= {
            name
            for name in missing
            if accelerator_family(name) and any(is_substitute(other, name) for other in offered)
        }
    if node.labels.get(MIG_STATE) in {"pending", "rebooting"}:
        return DeviceCheck(missing="its MIG configuration is not applied")
    if missing:
        return DeviceCheck(missing=f"{', '.join(sorted(missing))} is not available")
    is_bad = comparison.outcome in {ComparisonOutcome.MISMATCH, ComparisonOutcome.MALFORMED}
    return DeviceCheck(mismatch=comparison.text if is_bad else "")
