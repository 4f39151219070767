"""The client and the provider of a dry run. They refuse writes, in case a caller forgets to ask."""

from collections.abc import Mapping, Sequence
from typing import Final, Never, cast

from springtide.edge.cluster import Cluster
from springtide.edge.providers.port import CompanionProvider, NodeGroupProvider
from springtide.model.node import Node
from springtide.model.provider import ProviderGroup

_READS: Final = frozenset(
    {"discover", "follow", "list_objects", "read", "read_lease", "read_scale"}
)
"""Every other method of a client counts as a write, also one that is added later."""


class DryRunWriteError(AssertionError):
    """A bug. It is no `SpringtideError`, so nothing takes it for a failed request and retries."""

    def __init__(self, call: str) -> None:
        super().__init__(f"A dry run has tried to write: {call}.")


def read_only_cluster[ClusterT: Cluster](cluster: ClusterT) -> ClusterT:
    return cast("ClusterT", _ReadOnlyCluster(cluster))


def read_only_provider(provider: NodeGroupProvider) -> NodeGroupProvider:
    """A companion stays as it is: it writes only with its client, which `open_provider` restricts."""
    return provider if isinstance(provider, CompanionProvider) else _ReadOnlyProvider(provider)


class _ReadOnlyCluster:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    def __getattr__(self, name: str) -> object:
        async def refuse(*_args: object, **_options: object) -> Never:
            raise DryRunWriteError(name)

        method = getattr(self._cluster, name)
        return method if name in _READS else refuse


class _ReadOnlyProvider:
    """It has no `resume`, so a listing undoes nothing that the running autoscaler has done."""

    def __init__(self, provider: NodeGroupProvider) -> None:
        self._provider = provider

    async def groups(self, nodes: Mapping[str, Node]) -> Sequence[ProviderGroup]:
        return await self._provider.groups(nodes)

    async def increase_size(self, group: ProviderGroup, count: int) -> None:
        raise DryRunWriteError(f"increase {group.name} by {count}")

    async def decrease_target(self, group: ProviderGroup, count: int) -> None:
        raise DryRunWriteError(f"decrease {group.name} by {count}")

    async def delete_instances(self, group: ProviderGroup, ids: Sequence[str]) -> None:
        raise DryRunWriteError(f"delete {', '.join(ids)} of {group.name}")
