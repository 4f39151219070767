"""The provider-independent description of a node pool, and schema parts that its readers share."""

from collections.abc import Iterable, Mapping
from typing import Annotated, Final, Literal

import msgspec

from springtide.base.selectors import Operator, Requirement
from springtide.model.resources import Resources
from springtide.wire.config.nodegroups import TaintEntry, TemplateEntry

CLUSTER_API_OWNER: Final = "cluster.x-k8s.io/owner-name"
OPENSHIFT_MACHINE: Final = "machine.openshift.io/machine"
"""Annotations that link a node to the objects that created it."""
AUTOSCALING_OFF: Final = "autoscaling is off for the node pool"
CLOUD_EFFECTS: Final[Mapping[str, Literal["NoSchedule", "PreferNoSchedule", "NoExecute"]]] = {
    "NO_SCHEDULE": "NoSchedule",
    "PREFER_NO_SCHEDULE": "PreferNoSchedule",
    "NO_EXECUTE": "NoExecute",
}

Size = Annotated[int, msgspec.Meta(ge=0)]
Name = Annotated[str, msgspec.Meta(min_length=1)]


class NodeOverlay(msgspec.Struct, frozen=True, kw_only=True):
    """The `capacity` that Karpenter expects of the nodes that meet the `requirements`."""

    name: str
    weight: int
    requirements: tuple[Requirement, ...]
    capacity: Mapping[str, str | int | float]
    has_price: bool
    ignored_because: str


class PoolSpec(msgspec.Struct, frozen=True, kw_only=True):
    """A node pool as its provider defines it; `max_size` is None if it is unknown.

    Members have the `label`, or are owned by the Cluster API object `owner`, or are listed in
    `provider_ids`, or are OpenShift Machines named `machine_prefix` and a random suffix.
    `scaling_groups` are the names under which Cluster Autoscaler reports the pool.

    New nodes look like `template` and meet the `requirements`. If there is a `cloud`, its instance
    catalog describes them, with the reservations overridden by `kube_reserved` and `system_reserved`.
    A node with the resource or label of one of the `automatic_taints` is also tainted with that key.

    A pool that `is_zonal` scales each zone by itself, within `zone_sizes` if it has them.
    `zone_numbers` are Azure's zones without their region.

    A pool that `chooses_type` picks an instance type to suit pending pods, among `candidate_types`
    if there are any. If it has `rules`, they describe its new nodes instead. `assumptions` are
    reported with the pool. `blocked_by` is the reason why it launches no node, if there is one.
    The image of a pool that `has_device_plugin` needs no DaemonSet to advertise its accelerators.

    Karpenter launches the nodes of a pool that `follows_pods` by its own view of pending pods, with
    `min_values` and `overlays`. `reservations` are pairs of a type and a zone, or None if unknown.
    """

    name: str
    source: str
    label: tuple[str, str] | None = None
    owner: str = ""
    cluster: str = ""
    provider_ids: frozenset[str] = frozenset()
    machine_prefix: str = ""
    scaling_groups: frozenset[str] = frozenset()
    min_size: int = 0
    max_size: int | None = None
    limits: Mapping[str, str | int | float] = {}
    priority: int = 0
    template: TemplateEntry = TemplateEntry()
    requirements: tuple[Requirement, ...] = ()
    startup_taints: tuple[str, ...] = ()
    automatic_taints: tuple[str, ...] = ()
    cloud: str = ""
    kube_reserved: Resources = ()
    system_reserved: Resources = ()
    is_zonal: bool = False
    zone_sizes: tuple[int, int] | None = None
    zone_numbers: tuple[str, ...] = ()
    has_unknown_zones: bool = False
    has_unknown_labels: bool = False
    chooses_type: bool = False
    candidate_types: tuple[str, ...] = ()
    rules: tuple[PoolSpec, ...] = ()
    attaches_efa: bool = False
    uses_instance_store: bool = False
    assumptions: tuple[str, ...] = ()
    blocked_by: str = ""
    has_device_plugin: bool = False
    divides_gpus: bool = False
    follows_pods: bool = False
    min_values: tuple[tuple[str, int], ...] = ()
    overlays: tuple[NodeOverlay, ...] = ()
    reservations: frozenset[tuple[str, str]] | None = None

    def listed(self, key: str) -> tuple[str, ...]:
        """Return the values that a requirement lists for a label, if one does."""
        terms = (term for term in self.requirements if term.operator is Operator.IN)
        return next((term.values for term in terms if term.key == key), ())

    def allows(self, key: str, value: str) -> bool:
        """Return whether the requirements allow a value of a label."""
        return all(term.matches({key: value}) for term in self.requirements if term.key == key)


def allowing(values: Mapping[str, tuple[str, ...]]) -> tuple[Requirement, ...]:
    """Return a requirement for each label whose possible values are known."""
    return tuple(
        Requirement(key=key, operator=Operator.IN, values=allowed)
        for key, allowed in values.items()
        if allowed
    )


class Schema(msgspec.Struct, frozen=True, rename="camel"):
    """Part of another project's object; unknown fields are ignored."""


class Feature(Schema, frozen=True):
    """A section that turns something on."""

    enabled: bool = False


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


class CloudTaint(Schema, frozen=True):
    """A taint in the APIs of EKS and GKE."""

    key: Name
    effect: Literal["NO_SCHEDULE", "PREFER_NO_SCHEDULE", "NO_EXECUTE"]
    value: str = ""

    def to_entry(self) -> TaintEntry:
        return TaintEntry(key=self.key, value=self.value, effect=CLOUD_EFFECTS[self.effect])


class ForeignTaint(TaintEntry, frozen=True, forbid_unknown_fields=False):
    """A taint that may have further fields, such as `timeAdded`."""
