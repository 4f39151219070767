"""Node groups and their instances, as a cloud provider reports them."""

from enum import StrEnum

import msgspec

from springtide.model.node_group import NodeGroup


class InstanceState(StrEnum):
    """The lifecycle state of an instance."""

    CREATING = "Creating"
    RUNNING = "Running"
    DELETING = "Deleting"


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

    @property
    def name(self) -> str:
        """Return the name of the group."""
        return self.group.name
