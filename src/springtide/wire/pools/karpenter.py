"""Reads a Karpenter NodePool (v1 and v1beta1), including those of EKS Auto Mode, and its EC2NodeClass."""

from collections.abc import Mapping
from typing import Final, Literal

import msgspec

from springtide.base.resource_names import PODS
from springtide.base.selectors import Operator, Requirement
from springtide.base.selectors.requirement import parse_int64
from springtide.model.node_labels import EKS_COMPUTE_TYPE, KARPENTER_POOL
from springtide.wire import catalog, strict
from springtide.wire.config.nodegroups import TemplateEntry, to_resources
from springtide.wire.origin import Origin
from springtide.wire.pools.spec import (
    Condition,
    ForeignTaint,
    Metadata,
    PoolSpec,
    Schema,
    Size,
    TemplateMetadata,
    describe_blocker,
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
_READY: Final = ("Ready", "True")
_POD_DEVICES: Final = {"bottlerocket": "/dev/xvdb", "windows": "/dev/sda1", "al2": "/dev/xvda"}
"""The block device that holds ephemeral storage, by the prefix of the AMI family."""


class _Requirement(Schema, frozen=True):
    key: str
    operator: Literal["In", "NotIn", "Exists", "DoesNotExist", "Gt", "Gte", "Lt", "Lte"]
    values: tuple[str, ...] = ()


class _NodeClassRef(Schema, frozen=True):
    group: str = ""
    kind: str = ""
    name: str = ""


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


class _Status(Schema, frozen=True):
    conditions: tuple[Condition, ...] = ()


class _NodePool(Schema, frozen=True):
    metadata: Metadata
    spec: _Spec
    status: _Status = _Status()


class _Ebs(Schema, frozen=True):
    volume_size: str | int | None = None


class _BlockDevice(Schema, frozen=True):
    device_name: str = ""
    root_volume: bool = False
    ebs: _Ebs = _Ebs()


class _AmiTerm(Schema, frozen=True):
    alias: str = ""


class _Kubelet(Schema, frozen=True):
    max_pods: Size = 0


class _ClassSpec(Schema, frozen=True):
    ami_family: str = ""
    ami_selector_terms: tuple[_AmiTerm, ...] = ()
    block_device_mappings: tuple[_BlockDevice, ...] = ()
    instance_store_policy: str = ""
    kubelet: _Kubelet = _Kubelet()


class _EC2NodeClass(Schema, frozen=True):
    metadata: Metadata
    spec: _ClassSpec = _ClassSpec()
    status: _Status = _Status()


class NodeClass(msgspec.Struct, frozen=True, kw_only=True):
    """What an EC2NodeClass sets for the nodes of its pools."""

    name: str = ""
    capacity: Mapping[str, str | int] = {}
    uses_instance_store: bool = False
    blocked_by: str = ""


def read_node_class(value: object, origin: Origin) -> NodeClass:
    """Return the EC2NodeClass, or raise InvalidDocumentError."""
    node_class = strict.read(value, _EC2NodeClass, origin=origin)
    disk_gib, max_pods = catalog.DEFAULT_DISK_GIB, node_class.spec.kubelet.max_pods
    if (size := _pod_volume_size(node_class.spec)) is not None:
        path = ("spec", "blockDeviceMappings")
        ((_, amount),) = to_resources({"volumeSize": size}, origin=origin, path=path)
        disk_gib = amount.value() // 2**30
    capacity: dict[str, str | int] = {catalog.STORAGE: catalog.allocatable_storage(disk_gib)}
    return NodeClass(
        name=node_class.metadata.name,
        capacity=capacity | ({PODS: max_pods} if max_pods else {}),
        uses_instance_store=node_class.spec.instance_store_policy == "RAID0",
        blocked_by=describe_blocker(
            "EC2NodeClass", node_class.metadata, node_class.status.conditions, expected=_READY
        ),
    )


def _pod_volume_size(spec: _ClassSpec) -> str | int | None:
    """Return the size of the root volume, else of the AMI family's device, else of the last one."""
    family = (spec.ami_family or "".join(term.alias for term in spec.ami_selector_terms)).lower()
    name = next((name for key, name in _POD_DEVICES.items() if family.startswith(key)), None)
    devices = spec.block_device_mappings
    candidates = (
        *(device for device in devices if device.root_volume),
        *((device for device in devices if device.device_name == name) if name else devices[-1:]),
    )
    return next(filter(None, (device.ebs.volume_size for device in candidates)), None)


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
    # The kind of the node class is optional in v1beta1.
    has_aws_keys = any(r.key.startswith("karpenter.k8s.aws/") for r in claim.requirements)
    uses_catalog = is_auto_mode or has_aws_keys or claim.node_class_ref.kind == "EC2NodeClass"
    ec2_classes = classes if classes and not is_auto_mode else {}
    node_class = ec2_classes.get(claim.node_class_ref.name, NodeClass())
    blocked_by = describe_blocker(
        "NodePool", pool.metadata, pool.status.conditions, expected=_READY
    )
    return PoolSpec(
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
        requirements=tuple(
            _requirement(entry, index, origin) for index, entry in enumerate(claim.requirements)
        ),
        startup_taints=tuple(taint.key for taint in claim.startup_taints),
        uses_catalog=uses_catalog or bool(node_class.name),
        chooses_type=True,
        # Karpenter attaches the interfaces if a pod requests them.
        attaches_efa=True,
        uses_instance_store=node_class.uses_instance_store,
        blocked_by=", and ".join(filter(None, (blocked_by, node_class.blocked_by))),
    )


def _requirement(entry: _Requirement, index: int, origin: Origin) -> Requirement:
    if entry.operator in _SET_OPERATORS:
        return Requirement(
            key=entry.key, operator=_SET_OPERATORS[entry.operator], values=entry.values
        )
    bound = parse_int64(entry.values[0]) if len(entry.values) == 1 else None
    if bound is None:
        path = ("spec", "template", "spec", "requirements", index, "values")
        raise origin.error(path, f'{entry.operator} needs exactly one integer, such as ["4"].')
    operator, offset = _COMPARISONS[entry.operator]
    return Requirement(key=entry.key, operator=operator, values=(str(bound + offset),))
