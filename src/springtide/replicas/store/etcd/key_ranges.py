"""Which keys a member looks at: what lies beside the status, the status itself, and all members."""

from collections.abc import Iterable
from typing import Final

import msgspec

from springtide.replicas.store.etcd import api
from springtide.replicas.store.etcd.api import Fields
from springtide.replicas.wire.etcd_keys import WorkloadKeys

FIRST_WATCH: Final = 1
"""What the watch of the first one is called; etcd takes 0 for no name."""


class KeyRange(msgspec.Struct, frozen=True):
    """One key, or all that begin with it."""

    key: str
    is_prefix: bool = False

    def holds(self, key: str) -> bool:
        """Return whether a key is one of these."""
        return key.startswith(self.key) if self.is_prefix else key == self.key


def workload_ranges(keys: WorkloadKeys, members: str) -> tuple[KeyRange, ...]:
    """Return what is looked at; that of who only observes lies beside the status of the others."""
    own = () if keys.status != keys.base else (KeyRange(keys.status),)
    return (*own, KeyRange(keys.beside, is_prefix=True), KeyRange(members, is_prefix=True))


def folder_ranges(folders: Iterable[str]) -> tuple[KeyRange, ...]:
    """Return where values lie: at the key of a folder and below it, but not beside it."""
    return tuple(
        span for key in folders for span in (KeyRange(key), KeyRange(f"{key}/", is_prefix=True))
    )


def read_request(looked_at: tuple[KeyRange, ...], since: tuple[int, ...]) -> Fields:
    """Return a transaction that reads of each what is newer than a revision, all at once."""
    return api.txn(
        [
            api.get(each.key, is_prefix=each.is_prefix, since=seen)
            for each, seen in zip(looked_at, since, strict=True)
        ]
    )


def watch_requests(looked_at: tuple[KeyRange, ...], seen: tuple[int, ...]) -> bytes:
    """Return the requests that begin one stream with the watches of all, each from where it is known."""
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
