"""Object metadata and the base class of the schema."""

from typing import TypeAlias

from msgspec import Raw, Struct, field

ABSENT = Raw()
UNREAD = Raw()
"""The default of a field that a closed struct has only because it cannot change an answer."""


Quantities: TypeAlias = dict[str, str | int | float]


class ApiStruct(Struct, frozen=True, rename="camel", gc=False):
    """The base class of decoded API structures."""


class Closed(ApiStruct, frozen=True, forbid_unknown_fields=True):
    """A level that decides pods or their placement. `decode_typed` sets its unknown fields aside."""


class OwnerReference(ApiStruct, frozen=True):
    kind: str = ""
    name: str = ""
    uid: str = ""
    controller: bool = False


class Metadata(ApiStruct, frozen=True):
    name: str = ""
    namespace: str = ""
    uid: str = ""
    labels: dict[str, str] = field(default_factory=dict)
    annotations: dict[str, str] = field(default_factory=dict)
    owner_references: tuple[OwnerReference, ...] = ()
    # Manifests generated from Go types have an explicit null here.
    creation_timestamp: str | None = None
    deletion_timestamp: str | None = None
    generate_name: str = ""
    generation: int | None = None


class Condition(ApiStruct, frozen=True):
    type: str = ""
    status: str = ""
    reason: str = ""
    message: str = ""
    last_transition_time: str | None = None


class Present(ApiStruct, frozen=True):
    """An object whose content is ignored."""
