"""The provider-independent description of a node pool, and schema parts that its readers share."""

from collections.abc import Mapping
from typing import Annotated

import msgspec

from springtide.base.selectors import Requirement
from springtide.wire.config.nodegroups import TaintEntry, TemplateEntry

Size = Annotated[int, msgspec.Meta(ge=0)]
Name = Annotated[str, msgspec.Meta(min_length=1)]


class PoolSpec(msgspec.Struct, frozen=True, kw_only=True):
    """A node pool as its provider defines it; `max_size` is None if it is unknown.

    Members have the `label`, or are owned by the Cluster API object `owner`, or are listed in
    `provider_ids`. New nodes look like `template` and meet the `requirements`. If `uses_catalog`,
    they are AWS instances. A pool that `chooses_type` picks an instance type to suit pending pods.
    """

    name: str
    source: str
    label: tuple[str, str] | None = None
    owner: str = ""
    cluster: str = ""
    provider_ids: frozenset[str] = frozenset()
    min_size: int = 0
    max_size: int | None = None
    limits: Mapping[str, str | int | float] = {}
    priority: int = 0
    template: TemplateEntry = TemplateEntry()
    requirements: tuple[Requirement, ...] = ()
    startup_taints: tuple[str, ...] = ()
    uses_catalog: bool = False
    chooses_type: bool = False


class Schema(msgspec.Struct, frozen=True, rename="camel"):
    """Part of another project's object; unknown fields are ignored."""


class Metadata(Schema, frozen=True):
    """Object metadata."""

    name: Name
    namespace: str = "default"
    annotations: dict[str, str] = {}


class TemplateMetadata(Schema, frozen=True):
    """Metadata of a node or machine template."""

    labels: dict[str, str] = {}
    annotations: dict[str, str] = {}


def taint_fields(key: str, text: str) -> dict[str, str]:
    """Return the fields of a `TaintEntry` from its key and `value:Effect` or `Effect`."""
    value, _, effect = text.rpartition(":")
    return {"key": key, "value": value, "effect": effect}


class ForeignTaint(TaintEntry, frozen=True, forbid_unknown_fields=False):
    """A taint that may have further fields, such as `timeAdded`."""
