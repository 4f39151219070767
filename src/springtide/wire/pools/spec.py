"""The provider-independent description of a node pool, and schema parts that its readers share."""

from collections.abc import Iterable, Mapping
from typing import Annotated, Final

import msgspec

from springtide.base.selectors import Requirement
from springtide.wire.config.nodegroups import TaintEntry, TemplateEntry

CLUSTER_API_OWNER: Final = "cluster.x-k8s.io/owner-name"
OPENSHIFT_MACHINE: Final = "machine.openshift.io/machine"
"""Annotations that link a node to the objects that created it."""

Size = Annotated[int, msgspec.Meta(ge=0)]
Name = Annotated[str, msgspec.Meta(min_length=1)]


class PoolSpec(msgspec.Struct, frozen=True, kw_only=True):
    """A node pool as its provider defines it; `max_size` is None if it is unknown.

    Members have the `label`, or are owned by the Cluster API object `owner`, or are listed in
    `provider_ids`, or are OpenShift Machines named `machine_prefix` and a random suffix. New nodes
    look like `template` and meet the `requirements`. If `uses_catalog`, they are AWS instances. A pool
    that `chooses_type` picks an instance type to suit pending pods. `blocked_by` is the reason why
    the pool launches no node, if there is one.
    """

    name: str
    source: str
    label: tuple[str, str] | None = None
    owner: str = ""
    cluster: str = ""
    provider_ids: frozenset[str] = frozenset()
    machine_prefix: str = ""
    min_size: int = 0
    max_size: int | None = None
    limits: Mapping[str, str | int | float] = {}
    priority: int = 0
    template: TemplateEntry = TemplateEntry()
    requirements: tuple[Requirement, ...] = ()
    startup_taints: tuple[str, ...] = ()
    uses_catalog: bool = False
    chooses_type: bool = False
    attaches_efa: bool = False
    uses_instance_store: bool = False
    blocked_by: str = ""


class Schema(msgspec.Struct, frozen=True, rename="camel"):
    """Part of another project's object; unknown fields are ignored."""


class Metadata(Schema, frozen=True):
    """Object metadata."""

    name: Name
    namespace: str = "default"
    annotations: dict[str, str] = {}
    generation: int = 0
    deletion_timestamp: str = ""


class Condition(Schema, frozen=True):
    """A status condition."""

    type: str = ""
    status: str = ""
    reason: str = ""
    message: str = ""
    observed_generation: int = 0


def describe_blocker(
    kind: str, metadata: Metadata, conditions: Iterable[Condition], *, expected: tuple[str, str]
) -> str:
    """Return why an object launches no node, or an empty string.

    It is being deleted, or an up-to-date condition of the `expected` type has another status.
    """
    if metadata.deletion_timestamp:
        return f"{kind} {metadata.name} is being deleted"
    for condition in conditions:
        is_outdated = 0 < condition.observed_generation < metadata.generation
        if condition.type == expected[0] and condition.status != expected[1] and not is_outdated:
            return with_cause(
                f"{kind} {metadata.name} has {condition.type}={condition.status}",
                condition.reason,
                condition.message,
            )
    return ""


def with_cause(text: str, reason: str, message: str) -> str:
    """Append the reason and message of a status, if it has any."""
    cause = ": ".join(filter(None, (reason, " ".join(message.split()))))
    return f"{text} ({cause})" if cause else text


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
