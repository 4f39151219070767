"""Formats amounts for messages."""

from typing import Final

from springtide.base.formatting import join_truncated

__all__ = ["format_memory", "join_truncated"]

_MIB_PER_GIB: Final = 1024


def format_memory(mib: int) -> str:
    """Format device memory in GiB if it divides evenly, otherwise in MiB."""
    if mib and not mib % _MIB_PER_GIB:
        return f"{mib // _MIB_PER_GIB} GiB"
    return f"{mib} MiB"
