"""Reads a Karpenter NodePool (v1 and v1beta1), including those of EKS Auto Mode and of AKS."""

from collections.abc import Mapping, Sequence
from typing import Final, Literal

import msgspec
from msgspec.structs import replace

from springtide.base.selectors import Operator, Requirement
from springtide.base.selectors.requirement import parse_int64
from springtide.model.node_labels import (
    AKS_PRIORITY,
    EKS_COMPUTE_TYPE,
    INSTANCE_TYPE,
    KARPENTER_CAPACITY_TYPE,
    KARPENTER_POOL,
    RESERVED,
    ZONE,
)
from springtide.wire import catalog, strict
from springtide.wire.config.nodegroups import TemplateEntry
from springtide.wire.origin import Origin
from springtide.wire.pools.node_classes import CLOUDS, READY, NodeClass, Status
from springtide.wire.pools.spec import (
    ForeignTaint,
    Metadata,
    PoolSpec,
    Schema,
    Size,
    TemplateMetadata,
    allowing,
    describe_blocker,
)
from springtide.wire.validation import FieldPath

_SET_OPERATORS: Final = {
    "In": Operator.IN,
    "NotIn": Operator.NOT_IN,
    "Exists": Operator.EXISTS,
    "DoesNotExist": Operator.DOES_NOT_EXIST,
}
_COMPARISONS: Final = {
    "Gt": (Operator.GREATER_THAN, 0),
    "Gte": (Operator.GREATER_THAN, -1),
    "Lt": (Operator.LESS_THAN, 0),
    "Lte": (Operator.LESS_THAN, 1),
}
"""The strict comparison for each operator, and the offset to its bound."""
_LABEL_DOMAINS: Final = {
    "karpenter.k8s.aws": catalog.AWS,
    "karpenter.azure.com": catalog.AZURE,
    "karpenter.k8s.gcp": catalog.GCP,
}
_ALIASES: Final = {
    "karpenter.azure.com/sku-name": INSTANCE_TYPE,
    AKS_PRIORITY: KARPENTER_CAPACITY_TYPE,
}


class RequirementEntry(Schema, frozen=True):
    key: str
    operator: Literal["In", "NotIn", "Exists", "DoesNotExist", "Gt", "Gte", "Lt", "Lte"]
    values: tuple[str, ...] = ()
    min_values: Size = 0


class _NodeClassRef(Schema, frozen=True):
    group: str = ""
    kind: str = ""
    name: str = ""


class _ClaimSpec(Schema, frozen=True):
    requirements: tuple[RequirementEntry, ...] = ()
    taints: tuple[ForeignTaint, ...] = ()
    startup_taints: tuple[ForeignTaint, ...] = ()
    node_class_ref: _NodeClassRef = _NodeClassRef()


class _Template(Schema, frozen=True):
    metadata: TemplateMetadata = TemplateMetadata()
    spec: _ClaimSpec = _ClaimSpec()


class _Spec(Schema, frozen=True):
    template: _Template = _Template()
    limits: dict[str, str | int | float] = msgspec.field(default_factory=dict)
    weight: int = 0
    replicas: Size | None = None


class _NodePool(Schema, frozen=True):
    metadata: Metadata
    spec: _Spec
    status: Status = Status()


def read_node_pool(
    value: object, origin: Origin, classes: Mapping[str, NodeClass] | None = None
) -> PoolSpec:
    """Return the pool, or raise InvalidDocumentError."""
    pool = strict.read(value, _NodePool, origin=origin)
    name, metadata, claim = pool.metadata.name, pool.spec.template.metadata, pool.spec.template.spec
    labels = {**metadata.labels, KARPENTER_POOL: name}
    is_auto_mode = claim.node_class_ref.group == "eks.amazonaws.com"
    if is_auto_mode:
        labels[EKS_COMPUTE_TYPE] = "auto"
    reference = claim.node_class_ref
    node_class = (classes if classes and not is_auto_mode else {}).get(reference.name, NodeClass())
    # The kind of the node class is optional in v1beta1.
    clouds = (
        catalog.AWS if is_auto_mode else CLOUDS.get(reference.kind),
        node_class.cloud,
        *(_LABEL_DOMAINS.get(entry.key.partition("/")[0]) for entry in claim.requirements),
    )
    blocked_by = describe_blocker("NodePool", pool.metadata, pool.status.conditions, expected=READY)
    path = ("spec", "template", "spec", "requirements")
    requirements = to_requirements(claim.requirements, origin, path)
    spec = PoolSpec(
        name=name,
        source="Karpenter NodePools",
        label=(KARPENTER_POOL, name),
        max_size=pool.spec.replicas,
        limits=pool.spec.limits,
        priority=pool.spec.weight,
        template=TemplateEntry(
            labels=labels,
            annotations=metadata.annotations,
            taints=claim.taints,
            capacity=dict(node_class.capacity),
        ),
        requirements=(*requirements, *allowing({ZONE: node_class.zones})),
        startup_taints=tuple(taint.key for taint in claim.startup_taints),
        automatic_taints=node_class.automatic_taints,
        cloud=next(filter(None, clouds), "") or _cloud_of_types(requirements),
        kube_reserved=node_class.kube_reserved,
        system_reserved=node_class.system_reserved,
        chooses_type=True,
        # Karpenter attaches the interfaces if a pod requests them.
        attaches_efa=True,
        uses_instance_store=node_class.uses_instance_store,
        blocked_by=", and ".join(filter(None, (blocked_by, node_class.blocked_by))),
        has_device_plugin=is_auto_mode or node_class.has_device_plugin,
        divides_gpus=node_class.divides_gpus,
        follows_pods=pool.spec.replicas is None,
        min_values=tuple(
            (term.key, entry.min_values)
            for term, entry in zip(requirements, claim.requirements, strict=True)
            if entry.min_values > 1
        ),
        reservations=node_class.reservations,
    )
    return replace(spec, blocked_by=spec.blocked_by or _lacking_offering(spec, node_class))


def _cloud_of_types(requirements: Sequence[Requirement]) -> str:
    """Return the cloud of the instance types that a pool with an unknown node class lists, or ''."""
    for term in requirements:
        if term.key == INSTANCE_TYPE and term.operator is Operator.IN:
            for instance in filter(None, map(catalog.instance_type, term.values)):
                return instance.cloud
    return ""


def _lacking_offering(spec: PoolSpec, node_class: NodeClass) -> str:
    """Return why the node class has nothing that the pool allows, or ''."""
    if node_class.zones and not any(spec.allows(ZONE, zone) for zone in node_class.zones):
        return f"node class {node_class.name} has no subnet in the zones of NodePool {spec.name}"
    if spec.listed(KARPENTER_CAPACITY_TYPE) == (RESERVED,) and spec.reservations == frozenset():
        return f"node class {node_class.name} has no active capacity reservation"
    return ""


def to_requirements(
    entries: Sequence[RequirementEntry], origin: Origin, path: FieldPath
) -> tuple[Requirement, ...]:
    """Return the requirements at a path, or raise InvalidDocumentError."""
    return tuple(_requirement(entry, origin, (*path, index)) for index, entry in enumerate(entries))


def _requirement(entry: RequirementEntry, origin: Origin, path: FieldPath) -> Requirement:
    if entry.operator in _SET_OPERATORS:
        key, values = _ALIASES.get(entry.key, entry.key), entry.values
        if entry.key == AKS_PRIORITY:
            values = tuple("on-demand" if value == "regular" else value for value in values)
        return Requirement(key=key, operator=_SET_OPERATORS[entry.operator], values=values)
    bound = parse_int64(entry.values[0]) if len(entry.values) == 1 else None
    if bound is None:
        reason = f'{entry.operator} needs exactly one integer, such as ["4"].'
        raise origin.error((*path, "values"), reason)
    operator, offset = _COMPARISONS[entry.operator]
    return Requirement(key=entry.key, operator=operator, values=(str(bound + offset),))
