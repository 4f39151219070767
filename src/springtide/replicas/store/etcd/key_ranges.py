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

    def holds(self, key: str) -> bool:
        return key.startswith(self.key) if self.is_prefix else key == self.key


def workload_ranges(keys: WorkloadKeys, members: str) -> tuple[KeyRange, ...]:
    """Return the ranges to watch. In observe mode the internal prefix covers the status."""
    own = () if keys.status != keys.base else (KeyRange(keys.status),)
    return (*own, KeyRange(keys.beside, is_prefix=True), KeyRange(members, is_prefix=True))


def folder_ranges(folders: Iterable[str]) -> tuple[KeyRange, ...]:
    """Return each folder's key and subtree, excluding siblings with the same prefix."""
    return tuple(
        span for key in folders for span in (KeyRange(key), KeyRange(f"{key}/", is_prefix=True))
    )


def read_request(looked_at: tuple[KeyRange, ...], since: tuple[int, ...]) -> Fields:
    """Return a transaction that reads each range's changes since its revision."""
    return api.txn(
        [
            api.get(each.key, is_prefix=each.is_prefix, since=seen)
            for each, seen in zip(looked_at, since, strict=True)
        ]
    )


def watch_requests(looked_at: tuple[KeyRange, ...], seen: tuple[int, ...]) -> bytes:
    """Return requests that watch each range from just after its known revision."""
    return b"".join(
        api.encode_request(
            {
                "create_request": {
                    **api.key_range(each.key, is_prefix=each.is_prefix),
                    "start_revision": str(seen[at] + 1),
                    "progress_notify": True,
                    "watch_id": str(at + FIRST_WATCH),
                }
            }
        )
        for at, each in enumerate(looked_at)
    )
