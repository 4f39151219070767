"""Informer events for one kind of object.

Applying Added, Updated and Deleted in order reproduces the server's state as of the latest Synced.
A relist delivers only the differences.
"""

from typing import TypeAlias, TypeVar

import msgspec

from springtide.edge.cluster.errors import ClusterError, GoneError

T = TypeVar("T")


class Added[T](msgspec.Struct, frozen=True, kw_only=True):
    """A new object; `key` is `namespace/name`."""

    key: str
    uid: str
    version: str
    record: T


class Updated[T](msgspec.Struct, frozen=True, kw_only=True):
    """A known object changed, possibly several times."""

    key: str
    uid: str
    version: str
    record: T


class Deleted(msgspec.Struct, frozen=True):
    """A known object was deleted. A successor with its name is Added with another UID."""

    key: str
    uid: str


class Skipped(msgspec.Struct, frozen=True, kw_only=True):
    """A version of an object cannot be decoded, so any cached copy may be stale.

    Added or Updated follows once it decodes again. Deleted follows only if it was Added.
    """

    key: str
    version: str
    why: str


class Synced(msgspec.Struct, frozen=True):
    """Everything up to this resource version was delivered. Repeats with every bookmark."""

    version: str


class Interrupted(msgspec.Struct, frozen=True):
    """The list or watch failed `failures` times in a row. It is retried indefinitely."""

    fault: ClusterError
    failures: int

    @property
    def is_expiry(self) -> bool:
        """Return whether the watch has merely expired, as that of a quiet kind regularly does."""
        return isinstance(self.fault, GoneError) and self.failures == 1


class Resumed(msgspec.Struct, frozen=True):
    """A relist has completed, or the watch has reconnected and its missed events follow."""


InformerEvent: TypeAlias = (
    Added[T] | Updated[T] | Deleted | Skipped | Synced | Interrupted | Resumed
)
