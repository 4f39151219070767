"""Requests nodes from Karpenter with NodeClaims. Karpenter launches, replaces and removes them."""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

from msgspec.structs import replace

from springtide.base import quantity
from springtide.base.annotations import GROUP_ANNOTATION, OWNED_LABEL, PROTECTED_WITH
from springtide.edge.cluster import (
    ForbiddenError,
    NotFoundError,
    NotServedError,
    ObjectRef,
    UnauthorizedError,
)
from springtide.edge.kube import KubeCluster
from springtide.edge.providers.checks import check_decrease, check_delete, check_increase
from springtide.edge.providers.companion import CompanionGroup, group_name, protect_nodes
from springtide.edge.providers.port import frozen_group
from springtide.model.node import Node
from springtide.model.node_group import SizeLimit
from springtide.model.node_labels import KARPENTER_INITIALIZED, KARPENTER_POOL
from springtide.model.node_protection import DO_NOT_DISRUPT
from springtide.model.provider import Instance, InstanceState, ProviderGroup, ScaleUpFailure
from springtide.model.resources import Amounts
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.k8s.api_resources import REPORT_RESOURCES, ApiResource
from springtide.wire.k8s.pool_kinds import PoolObject
from springtide.wire.origin import Origin
from springtide.wire.pools.karpenter import read_node_pool
from springtide.wire.providers.karpenter import NodeClaim, claim_object, unlaunched_id, with_pool

_POOLS: Final = ApiResource(kind="NodePool", plural="nodepools", group="karpenter.sh")
_CLAIMS: Final = ApiResource(kind="NodeClaim", plural="nodeclaims", group="karpenter.sh")
_WITHDRAWN: Final = ScaleUpFailure(
    code="InsufficientCapacity",
    message="Karpenter deleted the NodeClaim: no capacity, or its node class is not ready",
    is_out_of_resources=True,
)


class KarpenterProvider:
    """A group is one instance type of a NodePool, and its target is the number of its claims."""

    def __init__(
        self,
        cluster: KubeCluster,
        groups: Mapping[str, CompanionGroup],
        warn: Callable[[str], None],
    ) -> None:
        self._cluster = cluster
        self.managed = groups
        self._warn = warn
        self._pools: dict[str, Any] = {}
        self._claims: dict[str, list[NodeClaim]] = {}
        self._used: dict[str, Counter[str]] = {}
        self._launching: dict[str, str] = {}
        """The group of each of our unlaunched claims. On a stock-out, a claim just disappears."""

    async def pool_objects(self) -> list[PoolObject]:
        """Return the NodePools, and the objects that complete them."""
        objects = await self._list(_POOLS)
        kinds = {pool["spec"]["template"]["spec"]["nodeClassRef"]["kind"] for _, pool, _ in objects}
        for resource in REPORT_RESOURCES:
            if resource.kind not in {*kinds, "NodeOverlay"}:
                continue
            try:
                objects += await self._list(resource)
            except NotFoundError, NotServedError:
                continue
            except UnauthorizedError:
                raise
            except ForbiddenError:
                self._warn(f"New nodes are described without {resource.name}. Grant list on them.")
        return objects

    async def _list(self, resource: ApiResource) -> list[PoolObject]:
        values = await self._cluster.list_objects(resource, dict)
        return [(resource.kind, value, Origin(source="the cluster")) for value in values]

    async def groups(self, nodes: Mapping[str, Node]) -> Sequence[ProviderGroup]:
        await self._refresh()
        groups = []
        for name in self.managed:
            try:
                groups.append(self._group(name))
            except InvalidDocumentError as error:
                groups.append(frozen_group(name, error))
        return groups

    async def increase_size(self, group: ProviderGroup, count: int) -> None:
        await self.increase_size_for(group, count, ())

    async def increase_size_for(
        self, group: ProviderGroup, count: int, requests: Sequence[Amounts]
    ) -> None:
        # Another group of the same pool may have used up its limits in this loop.
        await self._refresh()
        check_increase(self._group(group.name), count)
        labels = self.managed[group.name].labels
        body = claim_object(self._pools[labels[KARPENTER_POOL]], labels, requests)
        body["metadata"]["labels"][OWNED_LABEL] = "true"
        annotations = body["metadata"]["annotations"]
        annotations[GROUP_ANNOTATION] = group.name
        if DO_NOT_DISRUPT not in annotations:
            # The node inherits these, so it is not removed as empty while its driver starts.
            annotations |= {DO_NOT_DISRUPT: "true", PROTECTED_WITH: DO_NOT_DISRUPT}
        for _ in range(count):
            self._launching[unlaunched_id(await self._cluster.create(_CLAIMS, body))] = group.name

    async def decrease_target(self, group: ProviderGroup, count: int) -> None:
        """Always fails, because every claim is an instance."""
        check_decrease(group, count)

    async def delete_instances(self, group: ProviderGroup, ids: Sequence[str]) -> None:
        """Delete our own claims. Karpenter cleans up the others."""
        check_delete(group, ids)
        for claim in self._claims[group.name]:
            if claim.instance.id in ids and OWNED_LABEL in (metadata := claim.metadata).labels:
                with suppress(NotFoundError):
                    target = ObjectRef(resource=_CLAIMS, name=metadata.name, uid=metadata.uid)
                    await self._cluster.delete(target)
        for instance_id in ids:
            self._launching.pop(instance_id, None)

    async def protect(self, nodes: Mapping[str, Node], names: Collection[str]) -> None:
        # A node can join before its claim has the provider ID that makes it a member of a group.
        joining = {
            name
            for name, node in nodes.items()
            if PROTECTED_WITH in node.annotations and KARPENTER_INITIALIZED not in node.labels
        }
        await protect_nodes(self._cluster, DO_NOT_DISRUPT, nodes, joining.union(names))

    async def _refresh(self) -> None:
        pools = await self._cluster.list_objects(_POOLS, dict)
        self._pools = {pool["metadata"]["name"]: pool for pool in pools}
        self._claims, self._used = defaultdict(list), {}
        owners = {node: name for name, g in self.managed.items() for node in g.group.node_names}
        for claim in await self._cluster.list_objects(_CLAIMS, NodeClaim):
            metadata = claim.metadata
            if claim.status.provider_id:
                self._launching.pop(unlaunched_id(metadata.name), None)
            name = owners.get(claim.status.node_name) or metadata.annotations.get(GROUP_ANNOTATION)
            if name is None or name not in self.managed:
                name = group_name(self.managed, metadata.labels)
            self._claims[name].append(claim)

    def _group(self, name: str) -> ProviderGroup:
        instances = {i.id: i for i in (claim.instance for claim in self._claims[name])}
        alive = {key for key, i in instances.items() if i.state is not InstanceState.DELETING}
        for key, owner in self._launching.items():
            if owner == name and key not in alive:
                instances[key] = Instance(id=key, state=InstanceState.CREATING, failure=_WITHDRAWN)
                alive.add(key)
        group, labels = self.managed[name].group, self.managed[name].labels
        if pool := self._pools.get(labels.get(KARPENTER_POOL, "")):
            group = with_pool(group, pool, labels)
        if labels:
            headroom = self._headroom(name)
            if headroom is not None:
                max_size = min(group.max_size, len(alive) + headroom)
                group = replace(group, max_size=max_size, size_limit=None)
            elif group.size_limit and pool and not pool["spec"].get("limits"):
                group = replace(group, size_limit=SizeLimit.NONE)
        return ProviderGroup(
            group=group,
            target=len(alive),
            instances=tuple(instances.values()),
            is_configured=True,
        )

    def _headroom(self, name: str) -> int | None:
        """Return how many more nodes the pool allows, or None if no limit is known to apply.

        Karpenter checks only its own claims.
        """
        group = self.managed[name]
        pool_name = group.labels[KARPENTER_POOL]
        if problem := _pool_problem(self._pools.get(pool_name), group.labels):
            self._warn(f"Group {name} is not scaled up: NodePool {pool_name} {problem}.")
            return 0
        limits = _nanos(self._pools[pool_name]["spec"].get("limits", {}))
        used = self._used_by(pool_name) if limits else Counter()
        size = self._node_size(name)
        counts = (max(0, limits[key] - used[key]) // size[key] for key in limits if size.get(key))
        return min(counts, default=None)

    def _used_by(self, pool: str) -> Counter[str]:
        """A pool may have hundreds of groups, so its claims are added up once for each listing."""
        if pool not in self._used:
            used = self._used[pool] = Counter()
            for owner, claims in self._claims.items():
                typical = self._node_size(owner)
                for claim in claims:
                    if claim.metadata.labels.get(KARPENTER_POOL) == pool:
                        used.update(typical | _nanos(claim.status.capacity))
        return self._used[pool]

    def _node_size(self, name: str) -> dict[str, int]:
        size = _nanos({"nodes": 1})
        if name in self.managed:
            if template := self.managed[name].group.template:
                size |= {key: amount.nano for key, amount in template.capacity}
            launched = filter(None, (claim.status.capacity for claim in self._claims[name]))
            size |= _nanos(next(launched, {}))
        return size


def _pool_problem(pool: Mapping[str, Any] | None, labels: Mapping[str, str]) -> str:
    if pool is None or pool["metadata"].get("deletionTimestamp"):
        return "does not exist"
    spec = read_node_pool(pool, Origin(source=f"NodePool/{labels[KARPENTER_POOL]}"))
    if spec.max_size is not None:
        return "has a fixed number of replicas"
    for key, value in labels.items():
        is_allowed = all(r.matches(labels) for r in spec.requirements if r.key == key)
        if not is_allowed or spec.template.labels.get(key, value) != value:
            return f"does not allow {key}={value}"
    return ""


def _nanos(amounts: Mapping[str, str | int]) -> dict[str, int]:
    return {key: quantity.from_json(amount).nano for key, amount in amounts.items()}
