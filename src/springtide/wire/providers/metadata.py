"""The metadata of the API objects that providers list."""

import msgspec

from springtide.wire.pools.spec import Schema


class LiveMetadata(Schema, frozen=True):
    """The metadata of a stored object."""

    name: str
    namespace: str = ""
    uid: str = ""
    resource_version: str = ""
    creation_timestamp: str = ""
    deletion_timestamp: str | None = None
    finalizers: tuple[str, ...] = ()
    labels: dict[str, str] = msgspec.field(default_factory=dict)
    annotations: dict[str, str] = msgspec.field(default_factory=dict)


class LiveObject(Schema, frozen=True):
    """A stored object of any kind."""

    metadata: LiveMetadata
