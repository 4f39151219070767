"""Custom resources that have no model of their own.

Reports read their metadata and status to tell whether a result depends on them.
"""

from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.decode_cache import decode_typed, decode_untyped, is_present
from springtide.wire.k8s.kinds import CUSTOM_DECODER, name_of
from springtide.wire.k8s.workloads import Replicated


class CustomObject(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A custom resource, with its spec and status still encoded."""

    group: str
    source: str
    resource: schema.CustomResource

    @property
    def spec(self) -> Any:
        return decode_untyped(self.resource.spec) if is_present(self.resource.spec) else None

    @property
    def status(self) -> Any:
        return decode_untyped(self.resource.status) if is_present(self.resource.status) else None

    @property
    def name(self) -> str:
        """Return `Kind/namespace/name`."""
        return name_of(self.resource, "")

    @property
    def is_manifest(self) -> bool:
        """Return whether no API server has stored the object."""
        metadata = self.resource.metadata
        return not (metadata.uid or metadata.creation_timestamp or self.status)

    def conditions(self, status: str) -> dict[str, schema.Condition]:
        """Return the conditions that have this status, by type."""
        return {item.type: item for item in conditions_of(self.resource) if item.status == status}


_SPARK: Final = "sparkoperator.k8s.io"
"""The one operator of workloads that has a name in the domain of the built-in groups."""


class _Status(schema.ApiStruct, frozen=True):
    conditions: tuple[schema.Condition, ...] = ()


_STATUS: Final = msgspec.json.Decoder(_Status)


def conditions_of(obj: Replicated | schema.CustomResource) -> tuple[schema.Condition, ...]:
    """Return the status conditions of a workload or custom resource; none if they are malformed."""
    if not isinstance(obj, schema.CustomResource):
        return () if isinstance(obj, schema.StatefulSet) else obj.status.conditions
    try:
        return decode_typed(obj.status, _STATUS).conditions if is_present(obj.status) else ()
    except MalformedObjectError:
        return ()


def to_custom_object(
    raw: bytes | msgspec.Raw, *, group: str, kind: str, source: str
) -> CustomObject | None:
    """Return the object, or None if it is of a built-in kind or has malformed metadata."""
    if "." not in group or (group.endswith(".k8s.io") and group != _SPARK):
        return None
    try:
        resource = replace(decode_typed(raw, CUSTOM_DECODER), kind=kind)
    except MalformedObjectError:
        return None
    return CustomObject(group=group, source=source, resource=resource)
