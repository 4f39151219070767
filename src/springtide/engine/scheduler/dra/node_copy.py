"""Copies a node's ResourceSlices and allocations to a new node.

Node-local devices are copied into pools named after the new node, and copied pods hold the same
devices there. Devices shared between nodes are not copied.
"""

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from springtide.engine.scheduler.dra.pod_claims import claim_keys
from springtide.engine.scheduler.dra.pools import pools_of
from springtide.model.pod import Pod
from springtide.model.resource_claims import ClaimAllocation, DraObjects
from springtide.model.resource_slices import NodeScope, PoolName, ResourceSlice


def slices_by_node(slices: Iterable[ResourceSlice]) -> dict[str, tuple[ResourceSlice, ...]]:
    """Return the node-local slices by node name."""
    by_node: dict[str, list[ResourceSlice]] = {}
    for resource_slice in slices:
        if (
            resource_slice.scope is not None
            and resource_slice.scope.node_name
            and not resource_slice.is_per_device
        ):
            by_node.setdefault(resource_slice.scope.node_name, []).append(resource_slice)
    return {name: tuple(local) for name, local in by_node.items()}


def are_complete(slices: Sequence[ResourceSlice]) -> bool:
    return not any(pool.is_incomplete for pool in pools_of(slices))


def copy_slices(slices: Iterable[ResourceSlice], name: str) -> list[ResourceSlice]:
    """Return copies of node-local slices for the node `name`."""
    return [
        replace(
            resource_slice, pool=_pool(resource_slice.pool, name), scope=NodeScope(node_name=name)
        )
        for resource_slice in slices
    ]


def local_allocations(
    pods: Iterable[Pod], slices: Sequence[ResourceSlice], objects: DraObjects
) -> dict[str, tuple[ClaimAllocation, ...]]:
    """Return the pods' allocations from these slices, by pod UID."""
    pool_names = {resource_slice.pool_name for resource_slice in slices}
    by_uid: dict[str, tuple[ClaimAllocation, ...]] = {}
    for pod in pods:
        claims = (objects.claims.get(key) for key in claim_keys(pod))
        allocations = (claim.allocation for claim in claims if claim is not None)
        uses = tuple(
            _in_pools(allocation, pool_names)
            for allocation in allocations
            if allocation is not None
        )
        if any(use.devices for use in uses):
            by_uid[pod.uid] = uses
    return by_uid


def copy_allocation(allocation: ClaimAllocation, name: str) -> ClaimAllocation:
    """Return a node-local allocation as it applies to the copy called `name`."""
    return ClaimAllocation(
        tuple(replace(use, pool=_pool(use.pool, name)) for use in allocation.devices)
    )


def _in_pools(allocation: ClaimAllocation, pool_names: set[PoolName]) -> ClaimAllocation:
    return ClaimAllocation(
        tuple(use for use in allocation.devices if PoolName(use.driver, use.pool) in pool_names)
    )


def _pool(pool: str, name: str) -> str:
    return f"{pool}-{name}"
