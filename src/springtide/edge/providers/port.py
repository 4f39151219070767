"""The interface between the autoscaler and whatever creates and deletes machines.

The autoscaler makes one call at a time, with a timeout. Each write receives the group as the latest
`groups` call returned it, and the next `groups` call must reflect the write. State that matters
after a crash goes into a `ProviderStore`. Every method raises `ProviderError` or `ClusterError`,
but not after a whole write was accepted, and `groups` not for an error that concerns one group.
A listing never changes a group's size, because only the autoscaler knows the limits.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Final, Protocol, runtime_checkable

from springtide.base.errors import SpringtideError
from springtide.edge import cluster
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.provider import ErrorClass, GroupProblem, ProviderGroup, ScaleUpFailure
from springtide.model.resources import Amounts
from springtide.wire.errors import DocumentError

_CLASSES: Final = (
    (cluster.ThrottledError, ErrorClass.THROTTLED),
    (cluster.ClusterUnreachableError, ErrorClass.UNAVAILABLE),
    (cluster.ApiServerError, ErrorClass.UNAVAILABLE),
    (cluster.UnauthorizedError, ErrorClass.UNAVAILABLE),
    (cluster.ConflictError, ErrorClass.CONFLICT),
    (cluster.ForbiddenError, ErrorClass.DENIED),
    (cluster.InvalidObjectError, ErrorClass.INVALID),
    (DocumentError, ErrorClass.INVALID),
)


class ProviderError(SpringtideError):
    """A provider call failed. If it `is_unanswered`, its write may well have been applied."""

    def __init__(
        self,
        message: str,
        *,
        kind: ErrorClass = ErrorClass.FAILED,
        code: str = "cloudProviderError",
        is_unanswered: bool = False,
    ) -> None:
        super().__init__(message)
        self.kind = kind
        self.is_unanswered = is_unanswered
        self.failure = ScaleUpFailure(
            code=code, message=message, is_out_of_resources=kind is ErrorClass.OUT_OF_RESOURCES
        )


def classify(error: Exception) -> ErrorClass:
    if isinstance(error, ProviderError):
        return error.kind
    return next((kind for base, kind in _CLASSES if isinstance(error, base)), ErrorClass.FAILED)


def frozen_group(name: str, error: SpringtideError) -> ProviderGroup:
    """Return what is listed for a group that cannot be read."""
    problem = GroupProblem(classify(error), f"It is not scaled: {error}")
    return ProviderGroup(
        group=NodeGroup(name=name, max_size=0), target=0, problems=(problem,), is_frozen=True
    )


class NodeGroupProvider(Protocol):
    """Lists and resizes node groups."""

    async def groups(self, nodes: Mapping[str, Node]) -> Sequence[ProviderGroup]:
        """Return the current groups. `nodes` is the informer cache, by name, and may lag."""
        ...

    async def increase_size(self, group: ProviderGroup, count: int) -> None:
        """Set the target to `group.target + count`."""
        ...

    async def decrease_target(self, group: ProviderGroup, count: int) -> None:
        """Cancel `count` requested machines that have no instance. Never deletes an instance."""
        ...

    async def delete_instances(self, group: ProviderGroup, ids: Sequence[str]) -> None:
        """Delete these instances and lower the target by their number."""
        ...


@runtime_checkable
class RequestAwareProvider(NodeGroupProvider, Protocol):
    """A provider that equips a new node according to the requests of its pods."""

    async def increase_size_for(
        self, group: ProviderGroup, count: int, requests: Sequence[Amounts]
    ) -> None:
        """Like `increase_size`. `requests` has an entry for each pod that the nodes are for."""
        ...


class ProviderStore(Protocol):
    """A small document that the next leader finds, or an empty string."""

    @property
    def provider_state(self) -> str: ...

    async def save_provider_state(self, text: str) -> None:
        """Return when the document is stored. Raises `ClusterError`."""
        ...


@runtime_checkable
class StatefulProvider(NodeGroupProvider, Protocol):
    """A provider with temporary changes to undo, which the cloud does not mark as its own."""

    def resume(self, store: ProviderStore) -> None:
        """Take over from the previous leader, and record further changes."""
        ...


@runtime_checkable
class CompanionProvider(NodeGroupProvider, Protocol):
    """A provider in front of another autoscaler, which remains responsible for scale-down."""

    async def protect(self, nodes: Mapping[str, Node], names: Collection[str]) -> None:
        """Keep the other autoscaler from removing the named nodes, and release all others."""
        ...
