"""What the gang scheduler keeps in ConfigMaps: its status and its affinity cache."""

from collections.abc import Mapping
from typing import Final

import msgspec

STATUS_KEY: Final = "status"
CACHE_KEY: Final = "cache"
WAITING_JOBS_MAX: Final = 200
CACHE_BYTES_MAX: Final = 900_000
"""A ConfigMap holds at most 1 MiB."""


class QueueStatus(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """One resource of one queue. CPU is in millicores."""

    name: str
    resource: str
    used: int
    demand: int
    fair_share: float
    limit: int | None = None


class WaitingJob(msgspec.Struct, frozen=True, kw_only=True):
    """A job with pending pods."""

    name: str
    queue: str
    running: int
    pending: int
    reason: str
    message: str


class GangStatus(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The state of the leader. The counts begin when its process starts."""

    time: str = ""
    queues: tuple[QueueStatus, ...] = ()
    waiting: tuple[WaitingJob, ...] = ()
    waiting_count: int = 0
    returned: int = 0
    misses: dict[str, int] = {}
    hit_rate: float | None = None
    evictions: dict[str, int] = {}
    problems: tuple[str, ...] = ()


class CacheEntry(msgspec.Struct, frozen=True, omit_defaults=True):
    """The nodes of one owner by rank, the Unix time at which it was last seen, and its name.

    An owner that has not run since it was `evicted`, at that Unix time, has the key of its `preemptor`.
    """

    owner: str
    seen: float
    nodes: dict[int, str]
    name: str = ""
    evicted: float = 0
    preemptor: str = ""


def config_map_name(scheduler_name: str, key: str) -> str:
    """Return the name of the ConfigMap that holds `STATUS_KEY` or `CACHE_KEY`."""
    return f"{scheduler_name}-{key}"


def encode_cache(
    nodes: Mapping[str, dict[int, str]],
    seen_s: Mapping[str, float],
    names: Mapping[str, str],
    evictions: Mapping[str, tuple[float, str]],
) -> str:
    """Return the most recently seen owners that fit into a ConfigMap."""
    # Times are rounded up to ten minutes, so that a quiet cluster rarely causes a write.
    entries = [
        CacheEntry(
            owner,
            -(-seen_s[owner] // 600) * 600,
            nodes[owner],
            names.get(owner, ""),
            *evictions.get(owner, (0, "")),
        )
        for owner in nodes
    ]
    parts, size = [], 0
    for entry in sorted(entries, key=lambda item: (-item.seen, item.owner)):
        part = msgspec.json.encode(entry)
        if entry.nodes and size + len(part) < CACHE_BYTES_MAX:
            parts.append(part)
            size += len(part) + 1
    return f"[{b','.join(parts).decode()}]"
