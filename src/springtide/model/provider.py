"""Node groups and their instances, as a cloud provider reports them."""

from collections.abc import Mapping
from enum import StrEnum
from typing import Final

import msgspec

from springtide.model.node_group import NodeGroup


class InstanceState(StrEnum):
    """The lifecycle state of an instance."""

    CREATING = "Creating"
    RUNNING = "Running"
    DELETING = "Deleting"


class ErrorClass(StrEnum):
    """What an error says about the next attempt. The values are metric labels."""

    THROTTLED = "Throttled"
    UNAVAILABLE = "Unavailable"
    CONFLICT = "Conflict"
    DENIED = "Denied"
    INVALID = "Invalid"
    OUT_OF_RESOURCES = "OutOfResources"
    FAILED = "Failed"

    @property
    def is_transient(self) -> bool:
        """Return whether the same request may succeed in a moment."""
        return self in {ErrorClass.THROTTLED, ErrorClass.UNAVAILABLE, ErrorClass.CONFLICT}


class GroupProblem(msgspec.Struct, frozen=True):
    """An error that concerns one group only."""

    kind: ErrorClass
    message: str


API_CALL_ERROR: Final = "apiCallError"
"""The code of a scale-up that the API server has refused."""


class ScaleUpFailure(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """Why nodes could not be created. `code` is a short identifier, used as a metric label."""

    code: str
    message: str = ""
    is_out_of_resources: bool = False


class Instance(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A machine that exists or is being created. Once it has a node, `id` is its `providerID`."""

    id: str
    state: InstanceState = InstanceState.RUNNING
    failure: ScaleUpFailure | None = None
    """Set, with the state `CREATING`, if the provider has given up on this instance."""
    is_drifted: bool = False
    """Karpenter wants to replace it, because it no longer matches its NodePool or node class."""
    zone: str = ""
    deleted_s: float = 0.0
    """When Karpenter began to terminate it, in Unix seconds."""


class GroupOptions(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """Per-group overrides of the autoscaler's flags. None means the value of the flag."""

    utilization_threshold: float | None = None
    gpu_utilization_threshold: float | None = None
    ignores_daemon_sets: bool | None = None
    unneeded_s: float | None = None
    unready_s: float | None = None
    provision_s: float | None = None


class ProviderGroup(msgspec.Struct, frozen=True, kw_only=True):
    """A node group with its desired size (`target`) and its instances.

    With a `template_error`, the group has no description, so it cannot scale from zero.
    """

    group: NodeGroup
    target: int
    instances: tuple[Instance, ...] = ()
    options: GroupOptions = GroupOptions()
    template_error: str = ""
    is_configured: bool = False
    """`group` extends the NodeGroups entry of the same name, which must not be applied again."""
    variants: tuple[Mapping[str, str], ...] = ()
    """The values that the cloud may pick for labels of the template, such as the zone."""
    problems: tuple[GroupProblem, ...] = ()
    is_frozen: bool = False
    """The group must not be changed, because it cannot be read or may be another cluster's."""
    late: int = 0
    """Instances beyond the target that started after their launch was cancelled. Unless the target
    is raised for them, the cloud will terminate others."""
    cluster_names: frozenset[str] = frozenset()
    """The clusters to which the provider assigns the group."""
    cluster_members: frozenset[str] = frozenset()
    """The instances, of any group, that the provider has seen join that cluster."""
    balanced_zones: tuple[str, ...] = ()
    """The zones between which the cloud evens out the instances, by terminating some."""

    @property
    def name(self) -> str:
        """Return the name of the group."""
        return self.group.name

    @property
    def alive(self) -> set[str]:
        """Return the IDs of the instances that are not being deleted."""
        return {item.id for item in self.instances if item.state is not InstanceState.DELETING}
