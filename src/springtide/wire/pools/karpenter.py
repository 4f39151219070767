"""Reads a Karpenter NodePool (v1 and v1beta1), including those of EKS Auto Mode."""

from typing import Final, Literal

import msgspec

from springtide.base.selectors import Operator, Requirement
from springtide.base.selectors.requirement import parse_int64
from springtide.model.node_labels import EKS_COMPUTE_TYPE, KARPENTER_POOL
from springtide.wire import strict
from springtide.wire.config.nodegroups import TemplateEntry
from springtide.wire.origin import Origin
from springtide.wire.pools.spec import (
    ForeignTaint,
    Metadata,
    PoolSpec,
    Schema,
    Size,
    TemplateMetadata,
)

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


class _Requirement(Schema, frozen=True):
    key: str
    operator: Literal["In", "NotIn", "Exists", "DoesNotExist", "Gt", "Gte", "Lt", "Lte"]
    values: tuple[str, ...] = ()


class _NodeClassRef(Schema, frozen=True):
    group: str = ""
    kind: str = ""


class _ClaimSpec(Schema, frozen=True):
    requirements: tuple[_Requirement, ...] = ()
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


def read_node_pool(value: object, origin: Origin) -> PoolSpec:
    """Return the pool, or raise InvalidDocumentError."""
    pool = strict.read(value, _NodePool, origin=origin)
    name, metadata, claim = pool.metadata.name, pool.spec.template.metadata, pool.spec.template.spec
    labels = {**metadata.labels, KARPENTER_POOL: name}
    is_auto_mode = claim.node_class_ref.group == "eks.amazonaws.com"
    if is_auto_mode:
        labels[EKS_COMPUTE_TYPE] = "auto"
    # The kind of the node class is optional in v1beta1.
    has_aws_keys = any(each.key.startswith("karpenter.k8s.aws/") for each in claim.requirements)
    return PoolSpec(
        name=name,
        source="Karpenter NodePools",
        label=(KARPENTER_POOL, name),
        max_size=pool.spec.replicas,
        limits=pool.spec.limits,
        priority=pool.spec.weight,
        template=TemplateEntry(
            labels=labels, annotations=metadata.annotations, taints=claim.taints
        ),
        requirements=tuple(
            _requirement(each, index, origin) for index, each in enumerate(claim.requirements)
        ),
        startup_taints=tuple(each.key for each in claim.startup_taints),
        uses_catalog=is_auto_mode or has_aws_keys or claim.node_class_ref.kind == "EC2NodeClass",
        chooses_type=True,
    )


def _requirement(read: _Requirement, index: int, origin: Origin) -> Requirement:
    if read.operator in _SET_OPERATORS:
        return Requirement(key=read.key, operator=_SET_OPERATORS[read.operator], values=read.values)
    bound = parse_int64(read.values[0]) if len(read.values) == 1 else None
    if bound is None:
        path = ("spec", "template", "spec", "requirements", index, "values")
        raise origin.fault(path, f'{read.operator} needs exactly one integer, such as ["4"].')
    operator, offset = _COMPARISONS[read.operator]
    return Requirement(key=read.key, operator=operator, values=(str(bound + offset),))
