"""Conversion of search results to allocations."""

from springtide.base.quantity import NANO
from springtide.base.selectors import NodeSelectorTerm
from springtide.engine.scheduler.dra.pools import pool_view, pools_of
from springtide.engine.scheduler.dra.results import claim_allocations, node_name_term
from springtide.engine.scheduler.dra.search import DeviceSearch
from springtide.engine.scheduler.dra.selectors import SelectorCache
from springtide.model.claim_usage import ClaimUsage
from springtide.model.node import Node
from springtide.model.resource_claims import ClaimAllocation
from springtide.model.resource_slices import NodeScope, ResourceSlice, SliceDevice
from tests.support.builders.dra import (
    AttributeSelectors,
    dra_device,
    prepared_claim,
    request,
    resource_slice,
)
from tests.support.builders.records import term

NODE = Node(name="a", labels={"zone": "z1", "rack": "r1"})


def allocated(*slices: ResourceSlice, count: int = 1) -> ClaimAllocation:
    all_views = (pool_view(pool, NODE) for pool in pools_of(slices))
    views = [view for view in all_views if view is not None]
    claim = prepared_claim(request(count=count, capacity={"memory": "1Gi"}))
    choices = DeviceSearch(
        [claim], views, ClaimUsage().for_pool, SelectorCache(AttributeSelectors())
    ).find()
    assert choices is not None
    (allocation,) = claim_allocations(choices, node=NODE.name)
    return allocation


def device(*, binds: bool = False) -> SliceDevice:
    return dra_device("d", capacity={"memory": "1Gi"}, binds=binds)


def test_a_device_of_one_node_ties_the_claim_to_it() -> None:
    net = resource_slice(device(), pool="b", scope=NodeScope(is_everywhere=True))

    assert allocated(resource_slice(device()), net, count=2).terms == (node_name_term("a"),)


def test_a_device_that_binds_to_its_node_ties_the_claim_to_it() -> None:
    everywhere = NodeScope(is_everywhere=True)

    assert allocated(resource_slice(device(binds=True), scope=everywhere)).terms == (
        node_name_term("a"),
    )
    assert allocated(resource_slice(device(), scope=everywhere)).terms is None


def test_node_selector_terms_of_all_devices_are_joined() -> None:
    zone, rack = term("zone", "In", "z1"), term("rack", "In", "r1")
    slices = [
        resource_slice(device(), pool="b", scope=NodeScope(terms=(zone,))),
        resource_slice(device(), pool="c", scope=NodeScope(terms=(rack,))),
        resource_slice(device(), pool="d", scope=NodeScope(terms=(rack,))),
    ]

    both = NodeSelectorTerm(expressions=zone.expressions + rack.expressions)

    assert allocated(*slices, count=3).terms == (both,)


def test_shared_device_records_consumed_capacity() -> None:
    shared = resource_slice(dra_device("d", capacity={"memory": "8Gi"}, is_shared=True))

    (use,) = allocated(shared).devices

    assert use.consumed is not None
    assert [(name, amount.nano) for name, amount in use.consumed] == [("memory", 2**30 * NANO)]
