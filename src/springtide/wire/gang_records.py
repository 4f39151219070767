"""The stored form of the gang scheduler's records of workloads.

All are kept for the next leader. Those of evicted workloads are also published beside the status,
because a workload without pods has nowhere else to tell the reports and the autoscaler of its home.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, Literal

import msgspec
from msgspec.structs import replace

from springtide.model.gang import GANG_STATUS_CONFIG_MAP, VOLCANO_STATUS_CONFIG_MAP
from springtide.wire.errors import MalformedObjectError
from springtide.wire.gang_evictions import RECENT_KEY

EVICTED_KEY: Final = "evicted"
EVICTED_FIELD: Final = f"data.{EVICTED_KEY}"
CACHE_BYTES_MAX: Final = 900_000
EVICTED_BYTES_MAX: Final = 400_000
"""A ConfigMap holds at most 1 MiB, and the status needs some of that."""
_ROUNDING_S: Final = 600
"""Times are rounded up, so that a quiet cluster rarely causes a write."""


class StoredEviction(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """What an evicted `workload` wants, and the workload that it was evicted for.

    Its nodes in `held` are kept for it. `wait` says which of them it waits for, if any.
    If it `is_released`, its hold has ended early. Until it has its pods, later jobs stay off its `places`.
    """

    version: Literal[1] = 1
    workload: str
    evicted_for: str
    job: str
    queue: str
    priority: int
    minimum: int
    ranks: tuple[int, ...]
    is_stopped: bool
    active: float
    created: str
    held: tuple[str, ...] = ()
    wait: str = ""
    is_released: bool = False
    places: tuple[str, ...] = ()


class CacheEntry(msgspec.Struct, frozen=True, omit_defaults=True):
    """The nodes of one owner by rank, the Unix time at which it was last seen, and its name.

    An owner that has not run since it was `evicted`, at that Unix time, has the key of its `preemptor`.
    `streak` counts its evictions in a row. Room for the ranks that it lacks is `kept` until that time.
    """

    owner: str
    seen: float
    nodes: dict[int, str]
    name: str = ""
    evicted: float = 0
    preemptor: str = ""
    eviction: StoredEviction | None = None
    streak: int = 0
    kept: float = 0


class PublishedRecords(msgspec.Struct, frozen=True, omit_defaults=True):
    """Void from the Unix time `expires`, so that a scheduler that is gone holds no node.

    `gang run` also says until when it `binds` the pods of that scheduler name itself, so that a
    reader need not take it for Volcano. The reader adds the `namespace` of the ConfigMap, and its
    list of `recent` evictions as text, because only the web UI decodes that.
    """

    version: Literal[1]
    scheduler: str
    expires: float
    entries: tuple[CacheEntry, ...]
    namespace: str = ""
    binds: float = 0
    recent: str = ""


def rounded(unix_s: float) -> float:
    return -(-unix_s // _ROUNDING_S) * _ROUNDING_S


def encode_cache(entries: Iterable[CacheEntry]) -> str:
    """Return the entries that fit into a ConfigMap."""
    useful = (entry for entry in entries if entry.nodes or entry.eviction or entry.kept)
    return msgspec.json.encode(tuple(_fitting(useful, CACHE_BYTES_MAX))).decode()


def encode_published(
    entries: Iterable[CacheEntry], scheduler: str, now_s: float, *, is_behind_volcano: bool
) -> str:
    """Return the entries of the workloads that are evicted, were the last time, or lack ranks."""
    useful = (entry for entry in entries if entry.eviction or entry.streak or entry.kept)
    victims = tuple(_fitting(useful, EVICTED_BYTES_MAX))
    until_s = rounded(now_s) + _ROUNDING_S
    records = PublishedRecords(1, scheduler, until_s if victims else 0, victims)
    if not is_behind_volcano:
        records = replace(records, binds=until_s)
    return msgspec.json.encode(records).decode()


def is_gang_status(config_map: Mapping[str, Any]) -> bool:
    metadata = config_map.get("metadata")
    names = GANG_STATUS_CONFIG_MAP, VOLCANO_STATUS_CONFIG_MAP
    return isinstance(metadata, dict) and metadata.get("name") in names


def decode_published(config_map: Mapping[str, Any]) -> tuple[PublishedRecords, ...]:
    """Return the records in a status, if it has any. Raises `MalformedObjectError`."""
    data = config_map.get("data")
    if not isinstance(data, dict) or EVICTED_KEY not in data:
        return ()
    try:
        records = msgspec.json.decode(str(data[EVICTED_KEY]), type=PublishedRecords)
    except (msgspec.DecodeError, RecursionError, UnicodeError) as error:
        reason = (
            f"the gang scheduler's evictions cannot be read ({error}); "
            "use the same release as the scheduler."
        )
        raise MalformedObjectError(EVICTED_FIELD, reason) from error
    namespace = str(config_map["metadata"].get("namespace"))
    return (replace(records, namespace=namespace, recent=str(data.get(RECENT_KEY, ""))),)


def _fitting(entries: Iterable[CacheEntry], bytes_max: int) -> Iterator[CacheEntry]:
    """Prefer evicted owners, and then the most recently seen."""
    for entry in sorted(entries, key=lambda item: (not item.eviction, -item.seen, item.owner)):
        if (size := len(msgspec.json.encode(entry)) + 1) <= bytes_max:
            bytes_max -= size
            yield entry
