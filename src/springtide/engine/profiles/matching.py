"""Matches nodes to profiles, by annotation or else by selector.

Two profiles conflict if they select the same node with different devices; neither is used.
"""

from collections.abc import Mapping

from springtide.engine.templates.device_profiles import PROFILE_ANNOTATION
from springtide.model.device_profile import (
    DeviceProfile,
    StoredProfile,
    conflicting_profiles,
    matching_profiles,
    unknown_vendor_error,
)
from springtide.model.node import Node


def annotated_profile(node: Node) -> str:
    """Return the profile named in the node's annotation, or an empty string."""
    return node.annotations.get(PROFILE_ANNOTATION, "")


def matching_names(profiles: Mapping[str, DeviceProfile], node: Node) -> tuple[str, ...]:
    """Return the sorted names of the profiles that select a node."""
    ordered = [profiles[name] for name in sorted(profiles)]
    return tuple(profile.name for profile in matching_profiles(ordered, node.labels))


def find_conflicts(
    profiles: Mapping[str, DeviceProfile], selected: Mapping[str, tuple[str, ...]]
) -> dict[str, str]:
    """Return a message for each conflicting profile; `selected` has profiles by node."""
    conflicts: dict[str, str] = {}
    for node in sorted(selected):
        for name, other in conflicting_profiles([profiles[key] for key in selected[node]]):
            conflicts.setdefault(
                name,
                f"Node {node} is also selected by profile {other}, which has different "
                "devices; neither is used. Narrow one of the selectors.",
            )
    return conflicts


def profile_error(stored: StoredProfile, families: Mapping[str, object]) -> str:
    """Return a profile's validation error, or an empty string."""
    if stored.profile is None:
        return stored.error
    error = unknown_vendor_error(stored.profile, families)
    return f"spec.devices[].vendor: {error}" if error else ""
