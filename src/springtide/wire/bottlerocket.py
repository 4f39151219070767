"""Reads Bottlerocket's settings in the user data of an EC2NodeClass."""

from typing import Final

from springtide.base.patterns import lazy_pattern

_SHARING: Final = lazy_pattern(
    r"""(?m)^[^#\n]*(device-(?:sharing|partitioning)-strategy)["']? *= *["'](time-slicing|mps|mig)"""
)


def sharing_setting(user_data: object) -> str:
    """Return the setting by which the NVIDIA device plugin divides GPUs, or ''."""
    found = _SHARING.search(user_data) if isinstance(user_data, str) else None
    return f'{found[1]} = "{found[2]}"' if found else ""
