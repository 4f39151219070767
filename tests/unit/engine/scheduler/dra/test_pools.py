"""Pools, put together from slices."""

import pytest

from springtide.base.taints import Taint
from springtide.engine.scheduler.dra.pools import PoolView, pool_view, pools_of
from springtide.model.node import Node
from springtide.model.resource_slices import NodeScope, ResourceSlice, TaintRule
from tests.support.builders.dra import DRIVER, dra_device, resource_slice
from tests.support.builders.records import term

NODE = Node(name="a", labels={"zone": "z1"})


def view_of(*slices: ResourceSlice, node: Node = NODE) -> PoolView | None:
    (pool,) = pools_of(slices)
    return pool_view(pool, node)


def names(view: PoolView | None) -> list[str]:
    return [] if view is None else [entry.device.name for entry, _ in view.devices]


def test_only_the_newest_generation_counts() -> None:
    old, new = resource_slice(dra_device("x")), resource_slice(dra_device("y"), generation=2)

    (pool,) = pools_of([new, old])

    assert [entry.device.name for entry in pool.candidates] == ["y"]
    assert not pool.is_incomplete


def test_a_pool_is_incomplete_while_a_slice_is_missing() -> None:
    first, second = (
        resource_slice(dra_device("x"), count=2),
        resource_slice(dra_device("y"), name="b", count=2),
    )

    (incomplete,) = pools_of([first])
    (complete,) = pools_of([first, second])

    assert incomplete.is_incomplete
    assert not complete.is_incomplete


@pytest.mark.parametrize(
    ("slices", "error"),
    [
        ([resource_slice(dra_device("x"), dra_device("x"))], "two devices have the same name"),
        ([resource_slice(dra_device("x", consumes={"slices": "1"}))], "unknown counter set set"),
        (
            [resource_slice(dra_device("x", consumes={"slices": "1"}), shared={"memory": "1"})],
            "a counter of the set set does not exist",
        ),
        (
            [
                resource_slice(shared={"slices": "1"}, count=2),
                resource_slice(shared={"slices": "1"}, name="b", count=2),
            ],
            "two counter sets have the same name",
        ),
        ([resource_slice(dra_device("x", consumes={"slices": "1"}), shared={"slices": "7"})], ""),
    ],
)
def test_a_pool_that_contradicts_itself_is_invalid(slices: list[ResourceSlice], error: str) -> None:
    (pool,) = pools_of(slices)

    assert pool.error == error


def test_pools_are_searched_by_name_and_those_that_need_binding_last() -> None:
    binding = resource_slice(dra_device("x", conditions=["ready"]), pool="a")

    pools = pools_of(
        [
            resource_slice(dra_device("x"), pool="c"),
            binding,
            resource_slice(dra_device("x"), pool="b"),
        ]
    )

    assert [pool.name.pool for pool in pools] == ["b", "c", "a"]


@pytest.mark.parametrize(
    ("scope", "is_visible"),
    [
        (NodeScope(node_name="a"), True),
        (NodeScope(node_name="b"), False),
        (NodeScope(is_everywhere=True), True),
        (NodeScope(terms=(term("zone", "In", "z1"),)), True),
        (NodeScope(terms=(term("zone", "In", "z2"),)), False),
        (NodeScope(), False),
    ],
)
def test_slice_is_visible_to_nodes_in_its_scope(scope: NodeScope, *, is_visible: bool) -> None:
    view = view_of(resource_slice(dra_device("x"), scope=scope))

    assert (view is not None) == is_visible


def test_per_device_scope_decides_reachability_of_each_device() -> None:
    here = dra_device("here", scope=NodeScope(node_name="a"))
    there = dra_device("there", scope=NodeScope(node_name="b"))

    view = view_of(resource_slice(here, there, pool="fabric", is_per_device=True))

    assert view is not None
    assert [(entry.device.name, reachable) for entry, reachable in view.devices] == [
        ("here", True),
        ("there", False),
    ]


def test_only_node_is_set_for_a_node_local_pool() -> None:
    (local,) = pools_of([resource_slice(dra_device("x"))])
    (shared,) = pools_of([resource_slice(dra_device("x"), scope=NodeScope(is_everywhere=True))])

    assert (local.only_node, shared.only_node) == ("a", "")


@pytest.mark.parametrize(
    ("rule", "tainted"),
    [
        (TaintRule(name="r", taint=Taint(key="bad")), ["x", "y"]),
        (TaintRule(name="r", taint=Taint(key="bad"), device="x"), ["x"]),
        (TaintRule(name="r", taint=Taint(key="bad"), driver=DRIVER, pool="b"), []),
    ],
)
def test_a_taint_rule_taints_the_devices_that_it_selects(
    rule: TaintRule, tainted: list[str]
) -> None:
    (pool,) = pools_of([resource_slice(dra_device("x"), dra_device("y"))], [rule])

    assert [entry.device.name for entry in pool.candidates if entry.device.taints] == tainted
