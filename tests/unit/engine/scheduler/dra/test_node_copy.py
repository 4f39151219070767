"""The devices of a node that is copied."""

from msgspec.structs import replace

from springtide.engine.scheduler.dra.node_copy import (
    copy_allocation,
    copy_slices,
    local_allocations,
    slices_by_node,
)
from springtide.model.resource_claims import ClaimAllocation
from springtide.model.resource_slices import NodeScope
from tests.support.builders.dra import (
    claim,
    claim_allocation,
    dra_device,
    objects,
    pod_with_claims,
    resource_slice,
)

NODE_LOCAL = resource_slice(dra_device("d"))
EVERYWHERE = resource_slice(dra_device("d"), pool="net", scope=NodeScope(is_everywhere=True))
PER_DEVICE = resource_slice(
    dra_device("d", scope=NodeScope(node_name="a")), pool="fabric", is_per_device=True
)


def test_only_slices_for_one_node_belong_to_it() -> None:
    assert slices_by_node([NODE_LOCAL, EVERYWHERE, PER_DEVICE]) == {"a": (NODE_LOCAL,)}


def test_a_copy_has_pools_of_its_own_name() -> None:
    (copied,) = copy_slices([NODE_LOCAL], "b")

    assert copied == replace(NODE_LOCAL, pool="a-b", scope=NodeScope(node_name="b"))


def test_pods_hold_the_same_devices_on_a_copy() -> None:
    daemon = pod_with_claims("mine", "other", name="daemon")
    local_claim = claim("mine", allocation=claim_allocation("d"))
    elsewhere = claim("other", allocation=claim_allocation("d", pool="net"))

    uses = local_allocations(
        [daemon, pod_with_claims(name="plain")], [NODE_LOCAL], objects(local_claim, elsewhere)
    )

    assert uses == {"daemon": (claim_allocation("d"), ClaimAllocation())}
    assert copy_allocation(uses["daemon"][0], "b") == claim_allocation("d", pool="a-b")
