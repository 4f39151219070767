"""Matches the status of pools, and Cluster Autoscaler's status for them, to node groups."""

from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from springtide.apps.groups.assumptions import BLOCKED, Assumptions
from springtide.apps.groups.membership import DiscoveredPool, assign_nodes
from springtide.engine.templates.builder import group_nodes
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.node_labels import ZONE
from springtide.wire.documents import DecodedInput
from springtide.wire.pools.spec import PoolSpec

if TYPE_CHECKING:
    from springtide.wire.pools.autoscaler_status import GroupStatus


def pool_statuses(pool: DiscoveredPool, statuses: Iterable[GroupStatus]) -> list[GroupStatus]:
    """Return the statuses of the scaling groups that make up a pool."""
    names = {pool.spec.name, pool.spec.owner}
    return [
        status
        for status in (() if pool.is_karpenter else statuses)
        if status.name in names
        or status.pool_name in names
        or _has_instances(status, pool.nodes)
        or status.name.rpartition("/")[2] in pool.spec.scaling_groups
    ]


def zonal_statuses(
    statuses: Iterable[GroupStatus], nodes: Sequence[Node], zone: str = ""
) -> list[GroupStatus]:
    """Return the statuses of the instance groups that these nodes are in, or else of their zone."""
    if not nodes:
        return [status for status in statuses if f"/zones/{zone}/" in status.name]
    return [status for status in statuses if _has_instances(status, nodes)]


def blocker(
    spec: PoolSpec, statuses: Sequence[GroupStatus], nodes: Sequence[Node], zone: str = ""
) -> str:
    """Return why a pool cannot add a node like `nodes`, or an empty string."""
    return spec.blocked_by or _status_blocker(zonal_statuses(statuses, nodes, zone) or statuses)


def block_unready_groups(decoded: DecodedInput) -> DecodedInput:
    """Return the input with scale-ups blocked in the user's groups whose pools cannot scale up."""
    from springtide.wire.pools.definitions import PoolDefinitions  # noqa: PLC0415

    definitions = PoolDefinitions(decoded.pool_objects)
    statuses = definitions.statuses.values()
    pools = assign_nodes(decoded.nodes, definitions.specs.values(), "", Assumptions())
    pool_of = {node.name: pool for pool in pools for node in pool.nodes}
    assumptions, groups = Assumptions(), []
    for group in decoded.groups:
        nodes = group_nodes(group, decoded.nodes)
        group_pools = {id(pool): pool for node in nodes if (pool := pool_of.get(node.name))}
        reasons = [
            blocker(pool.spec, pool_statuses(pool, statuses), nodes)
            for pool in group_pools.values()
            or (pool for pool in pools if _is_named(group, pool.spec))
        ]
        named = [status for status in statuses if group.name in {status.name, status.pool_name}]
        reason = group.scale_up_blocked_by or _unanimous(reasons) or _status_blocker(named)
        if reason:
            assumptions.add(BLOCKED.format(reason), group.name)
        groups.append(replace(group, scale_up_blocked_by=reason))
    return assumptions.added_to(replace(decoded, groups=tuple(groups)))


def statuses_by_group(
    decoded: DecodedInput, members: Mapping[str, Sequence[Node]]
) -> dict[str, list[GroupStatus]]:
    """Return the statuses of the scaling groups that each node group's `members` are in, or would be."""
    from springtide.wire.pools.definitions import PoolDefinitions  # noqa: PLC0415

    definitions = PoolDefinitions(decoded.pool_objects)
    statuses = definitions.statuses.values()
    pools = assign_nodes(decoded.nodes, definitions.specs.values(), "", Assumptions())
    pool_of = {node.name: pool for pool in pools for node in pool.nodes}
    result = {}
    for group in decoded.groups:
        nodes = members[group.name]
        own = {id(pool): pool for node in nodes if (pool := pool_of.get(node.name))}.values()
        named = (pool for pool in pools if _is_named(group, pool.spec))
        matched = [status for pool in own or named for status in pool_statuses(pool, statuses)]
        zone = group.template.labels.get(ZONE, "") if group.template else ""
        result[group.name] = (
            [status for status in statuses if status.name == group.name]
            or zonal_statuses(matched, nodes, zone)
            or matched
            or [status for status in statuses if status.pool_name == group.name]
        )
    return result


def _is_named(group: NodeGroup, spec: PoolSpec) -> bool:
    """Return whether a group without nodes has a pool's name or label."""
    labels = group.template.labels.items() if group.template else ()
    return group.name in {spec.name, spec.owner} or spec.label in labels


def _status_blocker(statuses: Iterable[GroupStatus]) -> str:
    return _unanimous([status.blocked_by for status in statuses])


def _unanimous(reasons: Sequence[str]) -> str:
    """Return one of the reasons, unless one of the alternatives has none and can scale up."""
    return min(reasons, default="")


def _has_instances(status: GroupStatus, nodes: Sequence[Node]) -> bool:
    prefix = status.node_prefix
    return prefix is not None and any(node.name.rpartition("-")[0] == prefix for node in nodes)
