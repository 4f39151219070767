"""The UID and resource version of each object that an informer has delivered.

A relist is compared with the index, so only differences are delivered. Objects missing from a
complete list were deleted. An interrupted list leaves the index consistent.
"""

from collections.abc import Iterator
from enum import Enum, auto

import msgspec


class ObjectHeader(msgspec.Struct, frozen=True, rename="camel", gc=False):
    """An object's identity and resource version."""

    name: str = ""
    namespace: str = ""
    uid: str = ""
    resource_version: str = ""

    @property
    def key(self) -> str:
        """Return `namespace/name`, or the name of a cluster-scoped object."""
        return f"{self.namespace}/{self.name}" if self.namespace else self.name


class VersionDelta(Enum):
    """How an observed object differs from the delivered one."""

    NOTHING = auto()
    ADDED = auto()
    UPDATED = auto()
    REPLACED = auto()
    """The object was deleted and recreated under the same name."""


class VersionIndex:
    """The delivered and the undecodable versions, by key."""

    def __init__(self) -> None:
        self._delivered: dict[str, tuple[str, str]] = {}
        self._skipped: dict[str, tuple[str, str]] = {}

    def __len__(self) -> int:
        return len(self._delivered)

    def compare(self, header: ObjectHeader, key: str) -> VersionDelta:
        """Compare an observed version with the index."""
        observed = (header.uid, header.resource_version)
        delivered = self._delivered.get(key)
        if observed in (delivered, self._skipped.get(key)):
            return VersionDelta.NOTHING
        if delivered is None:
            return VersionDelta.ADDED
        return VersionDelta.UPDATED if delivered[0] == header.uid else VersionDelta.REPLACED

    def record(self, header: ObjectHeader, key: str) -> None:
        """Record a delivered version."""
        self._delivered[key] = (header.uid, header.resource_version)
        self._skipped.pop(key, None)

    def skip(self, header: ObjectHeader, key: str) -> None:
        """Record an undecodable version, so that it is reported only once."""
        self._skipped[key] = (header.uid, header.resource_version)

    def forget(self, key: str) -> str | None:
        """Remove an object; return its UID if it was delivered."""
        self._skipped.pop(key, None)
        delivered = self._delivered.pop(key, None)
        return None if delivered is None else delivered[0]

    def missing_from(self, listed: set[str]) -> Iterator[str]:
        """Yield the keys missing from `listed`. Calling `forget` meanwhile is safe."""
        yield from [key for key in (*self._delivered, *self._skipped) if key not in listed]
