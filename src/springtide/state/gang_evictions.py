"""What the gang scheduler has published of itself and its victims. This module does not load the scheduler."""

from springtide.model.gang import VOLCANO_SCHEDULER
from springtide.state.present import present_s
from springtide.wire.documents import DecodedInput
from springtide.wire.gang_records import CacheEntry, StoredEviction


def is_volcano(decoded: DecodedInput, scheduler: str) -> bool:
    """Return whether a scheduler name is Volcano's, and `gang run` has not taken that name."""
    if scheduler != VOLCANO_SCHEDULER:
        return False
    for records in decoded.gang_records:
        if records.scheduler == scheduler and records.binds and present_s(decoded) < records.binds:
            return False
    return True


def published_entries(
    decoded: DecodedInput, now_s: float = 0, scheduler: str = ""
) -> list[CacheEntry]:
    """Return the entries that have not expired, by default at the time of the input."""
    return [
        entry
        for records in decoded.gang_records
        if records.entries and scheduler in {"", records.scheduler}
        if (now_s or present_s(decoded)) < records.expires
        for entry in records.entries
    ]


def evictions_by_workload(decoded: DecodedInput) -> dict[str, list[StoredEviction]]:
    """Return the jobs that an eviction has stopped, by their workload's `Kind/namespace/name`."""
    evictions: dict[str, list[StoredEviction]] = {}
    for entry in published_entries(decoded):
        if entry.eviction and entry.eviction.is_stopped:
            evictions.setdefault(entry.eviction.workload, []).append(entry.eviction)
    return evictions


def held_homes(decoded: DecodedInput, now_s: float = 0) -> dict[str, str]:
    """Return, by node, the evicted workload for which `return-hold` keeps it."""
    evictions = (entry.eviction for entry in published_entries(decoded, now_s) if entry.eviction)
    return {node: item.workload for item in evictions for node in item.held}
