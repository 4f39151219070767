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
    found: dict[str, list[ResourceSlice]] = {}
    for each in slices:
        if each.scope is not None and each.scope.node_name and not each.is_per_device:
            found.setdefault(each.scope.node_name, []).append(each)
    return {name: tuple(own) for name, own in found.items()}


def are_complete(slices: Sequence[ResourceSlice]) -> bool:
    return not any(pool.is_incomplete for pool in pools_of(slices))


def copy_slices(slices: Iterable[ResourceSlice], name: str) -> list[ResourceSlice]:
    """Return copies of node-local slices for the node `name`."""
    return [
        replace(each, pool=_pool(each.pool, name), scope=NodeScope(node_name=name))
        for each in slices
    ]


def local_allocations(
    pods: Iterable[Pod], slices: Sequence[ResourceSlice], objects: DraObjects
) -> dict[str, tuple[ClaimAllocation, ...]]:
    """Return the pods' allocations from these slices, by pod UID."""
    own = {each.pool_name for each in slices}
    found: dict[str, tuple[ClaimAllocation, ...]] = {}
    for pod in pods:
        claims = (objects.claims.get(key) for key in claim_keys(pod))
        allocations = (each.allocation for each in claims if each is not None)
        uses = tuple(_among(each, own) for each in allocations if each is not None)
        if any(each.devices for each in uses):
            found[pod.uid] = uses
    return found


def copy_allocation(allocation: ClaimAllocation, name: str) -> ClaimAllocation:
    """Return a node-local allocation as it applies to the copy called `name`."""
    return ClaimAllocation(
        tuple(replace(use, pool=_pool(use.pool, name)) for use in allocation.devices)
    )


def _among(allocation: ClaimAllocation, own: set[PoolName]) -> ClaimAllocation:
    return ClaimAllocation(
        tuple(use for use in allocation.devices if PoolName(use.driver, use.pool) in own)
    )


def _pool(pool: str, name: str) -> str:
    return f"{pool}-{name}"
