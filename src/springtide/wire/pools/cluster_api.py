"""Reads Cluster API MachineDeployments and MachinePools with their autoscaler annotations."""

import re
from collections.abc import Mapping
from typing import Final

import msgspec

from springtide.base.selectors import Operator, Requirement
from springtide.base.selectors.requirement import parse_int64
from springtide.model.node_labels import ARCH, INSTANCE_TYPE, OS, ZONE
from springtide.wire import catalog, strict
from springtide.wire.config.nodegroups import TemplateEntry
from springtide.wire.origin import Origin
from springtide.wire.pools.spec import (
    ForeignTaint,
    Metadata,
    PoolSpec,
    Schema,
    TemplateMetadata,
    taint_fields,
)
from springtide.wire.validation import MapKey

_CAPACITY: Final = "capacity.cluster-autoscaler.kubernetes.io/"
_PROPAGATED_LABEL: Final = re.compile(
    r"(node-role\.kubernetes|(.+\.)?(node-restriction\.kubernetes|node\.cluster\.x-k8s))\.io/"
)


class _Reference(Schema, frozen=True):
    kind: str = ""
    name: str = ""


class _MachineSpec(Schema, frozen=True):
    infrastructure_ref: _Reference = _Reference()
    failure_domain: str = ""
    instance_type: str = ""
    taints: tuple[ForeignTaint, ...] = ()


class _Template(Schema, frozen=True):
    metadata: TemplateMetadata = TemplateMetadata()
    spec: _MachineSpec = _MachineSpec()


class _Spec(Schema, frozen=True):
    cluster_name: str = ""
    template: _Template = _Template()
    provider_ids: frozenset[str] = msgspec.field(default=frozenset(), name="providerIDList")


class _NodeInfo(Schema, frozen=True):
    architecture: str = "amd64"
    operating_system: str = "linux"


class _Status(Schema, frozen=True):
    capacity: dict[str, str | int | float] = msgspec.field(default_factory=dict)
    node_info: _NodeInfo = _NodeInfo()


class MachineObject(Schema, frozen=True):
    """A MachineDeployment, a MachinePool or an infrastructure machine template."""

    metadata: Metadata
    spec: _Spec = _Spec()
    status: _Status = _Status()

    def key(self, kind: str) -> str:
        """Return `Kind/namespace/name`, which is also Cluster Autoscaler's node group ID."""
        return f"{kind}/{self.metadata.namespace}/{self.metadata.name}"


def read_machine_group(
    kind: str, value: object, origin: Origin, templates: Mapping[str, MachineObject]
) -> PoolSpec:
    """Return the pool of a MachineDeployment or MachinePool, or raise InvalidDocumentError."""
    read = strict.read(value, MachineObject, origin=origin)
    reference = read.spec.template.spec.infrastructure_ref
    machine = templates.get(f"{reference.kind}/{read.metadata.namespace}/{reference.name}", read)
    instance_type = machine.spec.template.spec.instance_type
    is_known = reference.kind == "AWSMachineTemplate" and instance_type in catalog.instance_types()
    requirement = Requirement(key=INSTANCE_TYPE, operator=Operator.IN, values=(instance_type,))
    info = machine.status.node_info
    labels = {} if is_known else {ARCH: info.architecture, OS: info.operating_system}
    return PoolSpec(
        name=read.metadata.name,
        source=f"{kind}s",
        owner=read.key(kind),
        cluster=f"{read.metadata.namespace}/{read.spec.cluster_name}",
        provider_ids=read.spec.provider_ids,
        min_size=_size(read, "min", origin) or 0,
        max_size=_size(read, "max", origin),
        template=_template(read, machine.status, labels, origin),
        requirements=(requirement,) if is_known else (),
        uses_catalog=is_known,
    )


def _size(read: MachineObject, bound: str, origin: Origin) -> int | None:
    key = f"cluster.x-k8s.io/cluster-api-autoscaler-node-group-{bound}-size"
    text = read.metadata.annotations.get(key)
    if text is None:
        return None
    size = parse_int64(text)
    if size is None or size < 0:
        reason = f'"{text}" is not a node count; use an integer of 0 or more.'
        raise origin.fault(("metadata", "annotations", MapKey(key)), reason)
    return size


def _template(
    read: MachineObject, status: _Status, defaults: dict[str, str], origin: Origin
) -> TemplateEntry:
    hints = {
        key.removeprefix(_CAPACITY): value
        for key, value in read.metadata.annotations.items()
        if key.startswith(_CAPACITY)
    }
    names = {"cpu": "cpu", "memory": "memory", "ephemeral-disk": catalog.STORAGE, "maxPods": "pods"}
    if "gpu-type" in hints:
        names["gpu-count"] = hints["gpu-type"]
    machine = read.spec.template
    labels = defaults | {
        key: value for key, value in machine.metadata.labels.items() if _PROPAGATED_LABEL.match(key)
    }
    if machine.spec.failure_domain:
        labels[ZONE] = machine.spec.failure_domain
    taints = (
        strict.read(taint_fields(*each), ForeignTaint, origin=origin)
        for each in _pairs(hints.get("taints", ""))
    )
    return TemplateEntry(
        labels=labels | dict(_pairs(hints.get("labels", ""))),
        taints=(*machine.spec.taints, *taints),
        capacity=status.capacity | {names[key]: hints[key] for key in names if key in hints},
    )


def _pairs(text: str) -> list[tuple[str, str]]:
    """Split `key=rest,key:rest` into keys and the text after each."""
    return re.findall(r"([^\s,=:]+)[=:]?([^\s,]*)", text)
