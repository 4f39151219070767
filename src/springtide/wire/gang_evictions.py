"""The stored list of the gang scheduler's recent evictions.

It has a key of its own in the status ConfigMap, which releases without the list leave alone.
"""

from collections.abc import Iterable, Sequence
from typing import Final, Literal

import msgspec

from springtide.base.timestamps import parse_timestamp
from springtide.wire.errors import MalformedObjectError

RECENT_KEY: Final = "recentEvictions"
ENTRIES_MAX: Final = 200
BYTES_MAX: Final = 64_000
AGE_S_MAX: Final = 7 * 86_400


class RecentEviction(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Pods of one `workload` that were evicted together, with their `devices` of one `resource`.

    `evicted_for` is the workload that needed the room, or empty if there was none.
    The loss `is_assumed` if the job states no checkpoint.
    """

    time: str
    workload: str
    evicted_for: str
    reason: str
    pods: int
    devices: int
    resource: str
    lost_device_hours: float
    is_assumed: bool


class _StoredList(msgspec.Struct, frozen=True):
    version: Literal[1]
    entries: Sequence[RecentEviction]


def within_bounds(entries: Iterable[RecentEviction], now_s: float) -> list[RecentEviction]:
    """Return the entries that are kept, the newest first."""
    kept, bytes_left = [], BYTES_MAX - len(encode_recent(()))
    for entry in sorted(entries, key=lambda entry: entry.time, reverse=True):
        size = len(msgspec.json.encode(entry)) + 1
        if size <= bytes_left and now_s - parse_timestamp(entry.time) < AGE_S_MAX:
            bytes_left -= size
            kept.append(entry)
    return kept[:ENTRIES_MAX]


def encode_recent(entries: Sequence[RecentEviction]) -> str:
    return msgspec.json.encode(_StoredList(1, entries)).decode()


def decode_recent(text: str) -> Sequence[RecentEviction]:
    """Return the entries, or none for an empty text. Raises `MalformedObjectError`."""
    if not text:
        return ()
    try:
        return msgspec.json.decode(text, type=_StoredList).entries
    except (msgspec.DecodeError, RecursionError, UnicodeError) as error:
        reason = (
            f"the list of recent evictions cannot be read ({error}); use the same release as the "
            "scheduler, or restart the scheduler to begin a new list."
        )
        raise MalformedObjectError(f"data.{RECENT_KEY}", reason) from error
