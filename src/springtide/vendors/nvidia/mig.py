"""Selects the MIG profile and placement for a request.

The smallest sufficient profile with a free placement wins. 1g and 3g profiles are placed from the
high end and others from the low end, which leaves space for large ones. Profiles from `geometries`
are tried in configured order instead.
"""

from collections.abc import Sequence
from functools import lru_cache
from typing import Final

import msgspec

from springtide.model.device import MigPlacement, MigProfile

MODE: Final = "mig"

_FROM_THE_HIGH_END: Final = ("1g.", "3g.")
_LISTS_MAX: Final = 1024


class MigInstance(msgspec.Struct, frozen=True, kw_only=True):
    """A profile at a placement of one card."""

    profile: MigProfile
    placement: MigPlacement


def select(
    profiles: tuple[MigProfile, ...], occupied: Sequence[MigPlacement], *, memory_mib: int
) -> MigInstance | None:
    """Return the instance that a request for this memory gets, or None if none is left."""
    for profile, placements in _options(profiles):
        if profile.memory_mib < memory_mib:
            continue
        for placement in placements:
            if not any(placement.overlaps(other) for other in occupied):
                return MigInstance(profile=profile, placement=placement)
    return None


@lru_cache(maxsize=_LISTS_MAX)
def _options(
    profiles: tuple[MigProfile, ...],
) -> tuple[tuple[MigProfile, tuple[MigPlacement, ...]], ...]:
    """Return the profiles from small to large, each with its placements in order of preference."""
    if any(slot.is_in_geometry for profile in profiles for slot in profile.placements):
        return tuple((profile, profile.placements) for profile in profiles)
    by_name = {profile.name: profile for profile in reversed(profiles)}
    by_size = sorted(profiles, key=lambda profile: (profile.memory_mib, profile.slices))
    return tuple((profile, _preferred(by_name[profile.name])) for profile in by_size)


def _preferred(profile: MigProfile) -> tuple[MigPlacement, ...]:
    sign = -1 if profile.name.startswith(_FROM_THE_HIGH_END) else 1
    return tuple(sorted(profile.placements, key=lambda placement: sign * placement.start))
