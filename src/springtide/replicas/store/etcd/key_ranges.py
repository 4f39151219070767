"""The key ranges that a member reads and watches."""

from collections.abc import Iterable
from typing import Final

import msgspec

from springtide.replicas.store.etcd import api
from springtide.replicas.store.etcd.api import Fields
from springtide.replicas.wire.etcd_keys import WorkloadKeys

FIRST_WATCH: Final = 1
"""The first watch ID; etcd treats 0 as unset."""


class KeyRange(msgspec.Struct, frozen=True):
    """A single key or a prefix."""

    key: str
    is_prefix: bool = False

    def contains(self, key: str) -> bool:
        return key.startswith(self.key) if self.is_prefix else key == self.key


def workload_ranges(keys: WorkloadKeys, members: str) -> tuple[KeyRange, ...]:
    """Return the ranges to watch. In observe mode the internal prefix covers the status."""
    status = () if keys.status != keys.base else (KeyRange(keys.status),)
    return (
        *status,
        KeyRange(keys.internal_prefix, is_prefix=True),
        KeyRange(members, is_prefix=True),
    )


def folder_ranges(folders: Iterable[str]) -> tuple[KeyRange, ...]:
    """Return each folder's key and subtree, excluding siblings with the same prefix."""
    return tuple(
        key_range
        for key in folders
        for key_range in (KeyRange(key), KeyRange(f"{key}/", is_prefix=True))
    )


def read_request(ranges: tuple[KeyRange, ...], since: tuple[int, ...]) -> Fields:
    """Return a transaction that reads each range's changes since its revision."""
    return api.txn(
        [
            api.get(key_range.key, is_prefix=key_range.is_prefix, since=revision)
            for key_range, revision in zip(ranges, since, strict=True)
        ]
    )


def watch_requests(ranges: tuple[KeyRange, ...], revisions: tuple[int, ...]) -> bytes:
    """Return requests that watch each range from just after its known revision."""
    return b"".join(
        api.encode_request(
            {
                "create_request": {
                    **api.key_range(key_range.key, is_prefix=key_range.is_prefix),
                    "start_revision": str(revisions[index] + 1),
                    "progress_notify": True,
                    "watch_id": str(index + FIRST_WATCH),
                }
            }
        )
        for index, key_range in enumerate(ranges)
    )
