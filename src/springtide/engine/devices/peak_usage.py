"""A pod's peak usage of each device, as Kubernetes computes it for other resources.

App containers and native sidecars add up. Any other init container runs alone, except for the
sidecars that started before it. Each running container takes one sharing slot.
"""

from collections.abc import Sequence

import msgspec

from springtide.model.device import DeviceGrant

_Usage = tuple[int, int, int]
"""Slots, memory in MiB and cores."""

_UNUSED: _Usage = (0, 0, 0)


class DeviceCharge(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """One pod's usage of one device."""

    device_id: str
    slots: int
    memory_mib: int
    cores: int


def collapse(
    containers: Sequence[Sequence[DeviceGrant]], init_count: int, sidecars: Sequence[int] = ()
) -> tuple[DeviceCharge, ...]:
    """Return the charges of a pod, sorted by device id; the first `init_count` lists are init."""
    running: dict[str, _Usage] = {}
    peaks: dict[str, _Usage] = {}
    for position, grants in enumerate(containers):
        for grant in grants:
            slots, memory_mib, cores = running.get(grant.device_id, _UNUSED)
            usage = (slots + 1, memory_mib + grant.memory_mib, cores + grant.cores)
            if position >= init_count or position in sidecars:
                running[grant.device_id] = usage
            else:
                peaks[grant.device_id] = _larger(peaks.get(grant.device_id, _UNUSED), usage)
    # A hand-written allocation may be negative; it frees nothing.
    for device_id, usage in running.items():
        peaks[device_id] = _larger(peaks.get(device_id, _UNUSED), usage)
    return tuple(
        [
            DeviceCharge(device_id=device_id, slots=slots, memory_mib=memory_mib, cores=cores)
            for device_id, (slots, memory_mib, cores) in sorted(peaks.items())
        ]
    )


def peak(amounts: Sequence[int], init_count: int, sidecars: Sequence[int]) -> int:
    """Return a pod's peak usage of one resource, given the amount of each container."""
    running = highest = 0
    for position, amount in enumerate(amounts):
        highest = max(highest, running + amount)
        if position >= init_count or position in sidecars:
            running += amount
    return highest


def _larger(left: _Usage, right: _Usage) -> _Usage:
    return max(left[0], right[0]), max(left[1], right[1]), max(left[2], right[2])
