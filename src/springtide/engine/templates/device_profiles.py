"""Resolves the device profile of a node that has no registration.

The node's annotation takes precedence, then the group's profile, then selectors. A missing,
ambiguous or degraded profile gives a rejection.
"""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from springtide.engine.devices.filters import type_matches
from springtide.engine.devices.rejections import PROFILE
from springtide.model.device import Device, Inventory
from springtide.model.device_profile import DeviceProfile, conflicting_profiles, matching_profiles
from springtide.model.node import Node
from springtide.model.rejection import Rejection

PROFILE_ANNOTATION: Final = "springtide.io/device-profile"


def profile_of(
    node: Node, profiles: Sequence[DeviceProfile], *, group_profile: str = ""
) -> DeviceProfile | Rejection | None:
    """Return a node's profile, or None."""
    name = node.annotations.get(PROFILE_ANNOTATION) or group_profile
    if name:
        referenced = next((profile for profile in profiles if profile.name == name), None)
        return referenced or _unusable(f"missing: {name} is referenced but is not in the input")
    if not profiles:
        return None
    matching = matching_profiles(profiles, node.labels)
    if conflicting_profiles(matching):
        names = ", ".join(profile.name for profile in matching)
        return _unusable(f"ambiguous: {names} all select this node and differ")
    return matching[0] if matching else None


def profile_inventory(
    family: str, profile: DeviceProfile | Rejection | None
) -> Inventory | Rejection | None:
    """Return a profile's devices, preferring the last verified ones over the spec."""
    if not isinstance(profile, DeviceProfile):
        return profile
    if profile.degraded:
        return _unusable(f"degraded: {profile.name}: {profile.degraded}")
    devices = {**dict(profile.devices), **dict(profile.last_verified)}.get(family)
    if not devices:
        return None
    return Inventory(family, tuple(_with_vendor_prefix(device, family) for device in devices))


def _with_vendor_prefix(device: Device, family: str) -> Device:
    """Return the device as a plugin registers it: HAMi skips types that lack the vendor's name."""
    if type_matches(family, device.type):
        return device
    separator = "" if device.type[:1].isdigit() else "-"  # Ascend910B, NVIDIA-Tesla T4
    return replace(device, type=f"{family}{separator}{device.type}")


def _unusable(reason: str) -> Rejection:
    return Rejection(rule="profile", reasons=(f"{PROFILE} {reason}",), is_unresolvable=True)
