"""Reads the live state of Cluster API's MachineDeployments, MachinePools and Machines."""

from collections.abc import Callable, Sequence
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.model.provider import Instance, InstanceState, ProviderGroup, ScaleUpFailure
from springtide.wire.pools.spec import Condition, PoolSpec, Schema
from springtide.wire.providers.groups import describe_group, read_options
from springtide.wire.providers.metadata import LiveObject

PREFIX: Final = "cluster.x-k8s.io/"
MAX_SIZE: Final = f"{PREFIX}cluster-api-autoscaler-node-group-max-size"
DELETE_MACHINE: Final = f"{PREFIX}delete-machine"
DELETE_MARK: Final = "springtide"
_PAUSED: Final = f"{PREFIX}paused"
_OWNER_LABELS: Final = {"MachineDeployment": "deployment-name", "MachinePool": "pool-name"}


class _MachineSpec(Schema, frozen=True):
    provider_id: str = msgspec.field(default="", name="providerID")


class _MachineStatus(Schema, frozen=True):
    node_ref: dict[str, str] | None = None
    failure_message: str = ""
    deprecated: dict[str, Any] = msgspec.field(default_factory=dict)


class Machine(LiveObject, frozen=True):
    """A Machine of v1beta1 or v1beta2."""

    spec: _MachineSpec = _MachineSpec()
    status: _MachineStatus = _MachineStatus()

    @property
    def id(self) -> str:
        """Return the provider ID, or a substitute until the infrastructure assigns one."""
        return self.spec.provider_id or f"machine://{self.metadata.namespace}/{self.metadata.name}"

    @property
    def group(self) -> str:
        """Return the name of the node group, or an empty string."""
        for kind, label in _OWNER_LABELS.items():
            if name := self.metadata.labels.get(PREFIX + label):
                return f"{kind}/{self.metadata.namespace}/{name}"
        return ""

    @property
    def has_joined(self) -> bool:
        """Return whether its cluster has had a node for it, and it is not being deleted."""
        return bool(self.status.node_ref) and not self.metadata.deletion_timestamp

    @property
    def is_marked(self) -> bool:
        """Return whether we have selected this Machine for deletion."""
        return self.metadata.annotations.get(DELETE_MACHINE) == DELETE_MARK


class _ScalableSpec(Schema, frozen=True):
    cluster_name: str = ""
    replicas: int = 0
    paused: bool = False


class _Conditions(Schema, frozen=True):
    conditions: tuple[Condition, ...] = ()


class _ScalableStatus(_Conditions, frozen=True):
    v1beta2: _Conditions = _Conditions()


class Scalable(LiveObject, frozen=True):
    """A MachineDeployment, a MachinePool, or the part of a Cluster that they have in common."""

    spec: _ScalableSpec = _ScalableSpec()
    status: _ScalableStatus = _ScalableStatus()

    @property
    def is_paused(self) -> bool:
        """Return whether reconciliation is paused. The condition also reflects a paused Cluster."""
        conditions = (*self.status.conditions, *self.status.v1beta2.conditions)
        return (
            self.spec.paused
            or _PAUSED in self.metadata.annotations
            or any((entry.type, entry.status) == ("Paused", "True") for entry in conditions)
        )

    def paused(self) -> Scalable:
        """Return a copy that is paused."""
        return replace(self, spec=replace(self.spec, paused=True))


def to_group(
    scalable: Scalable, pool: PoolSpec, machines: Sequence[Machine], warn: Callable[[str], None]
) -> ProviderGroup:
    """Convert a group, or raise InvalidDocumentError."""
    name, target, annotations = pool.owner, scalable.spec.replicas, scalable.metadata.annotations
    group = describe_group(
        name,
        (pool.min_size, pool.max_size or 0),
        pool.template,
        instance_type=pool.requirements[0].values[0] if pool.cloud else "",
    )
    alive = [machine for machine in machines if not machine.metadata.deletion_timestamp]
    # A mark without a lower replica count is left over from a crash.
    deleting = [m.id for m in alive if m.is_marked][: max(0, len(alive) - target)]
    instances = [_instance(m, is_deleting=m.id in deleting) for m in machines]
    unmatched_ids = sorted(pool.provider_ids - {machine.id for machine in machines})
    if unmatched_ids and not machines:
        warn(f"{name} is not scaled down: without Machines, no instance can be selected.")
    foreign_marked = [
        machine.metadata.name
        for machine in alive
        if DELETE_MACHINE in machine.metadata.annotations and not machine.is_marked
    ]
    if foreign_marked:
        warn(
            f"{name} is not scaled down while Machine {foreign_marked[0]} is annotated {DELETE_MACHINE}."
        )
    is_rolling = len({m.metadata.labels.get(f"{PREFIX}set-name") for m in alive}) > 1
    paused = [m.metadata.name for m in alive if _PAUSED in m.metadata.annotations]
    if paused:
        warn(f"{name} is not scaled down while Machine {paused[0]} is paused.")
    if scalable.is_paused:
        warn(f"{name} is not scaled while it or its Cluster is paused.")
        group = replace(group, min_size=target, max_size=target)
    elif unmatched_ids or foreign_marked or is_rolling or paused:
        # Cluster API might keep the drained machine, or remove another one.
        group = replace(group, min_size=max(target, group.min_size))
    return ProviderGroup(
        group=group,
        target=target,
        instances=(*instances, *(Instance(id=provider_id) for provider_id in unmatched_ids)),
        options=read_options(name, annotations, f"{PREFIX}autoscaling-options-", warn),
    )


def _instance(machine: Machine, *, is_deleting: bool) -> Instance:
    status = machine.status
    if is_deleting or machine.metadata.deletion_timestamp:
        return Instance(id=machine.id, state=InstanceState.DELETING)
    if status.node_ref:
        return Instance(id=machine.id)
    message = status.failure_message or status.deprecated.get("v1beta1", {}).get("failureMessage")
    failure = ScaleUpFailure(code="ProvisioningFailed", message=message) if message else None
    return Instance(id=machine.id, state=InstanceState.CREATING, failure=failure)
