"""The prices by which a companion compares its groups. They only rank, and are never reported."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from springtide.base.resource_names import CPU, MEMORY
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.node import Node
from springtide.model.node_labels import INSTANCE_TYPE
from springtide.model.prices import ON_DEMAND, capacity_type
from springtide.model.resources import amounts
from springtide.wire.catalog.prices import list_price

_DISCOUNTED: Final = 0.99
"""The discount of spot or reserved capacity is unknown, so it only decides among equal machines."""


def with_prices(groups: Sequence[SizedGroup]) -> Sequence[SizedGroup]:
    """Return the groups with a price for each, or nothing if no prices can be compared."""
    nodes = {s.group.name: s.template.node for s in groups if isinstance(s.template, NodeTemplate)}
    # The user's prices may be in another currency, so they are not mixed with list prices.
    prices = {
        group.name: group.price
        for group in (sized.group for sized in groups)
        if group.price is not None and group.name in nodes and not group.is_discovered
    } or {name: price for name, node in nodes.items() if (price := _list_price(node))}
    if not prices or len(nodes) == 1:
        return ()
    # A group without a price stays eligible, at the dearest known rate for its list price or size.
    prices |= {
        name: max(price * _size_ratio(node, nodes[other]) for other, price in prices.items())
        for name, node in nodes.items()
        if name not in prices
    }
    return [replace(s, group=replace(s.group, price=prices.get(s.group.name))) for s in groups]


def _list_price(node: Node) -> float:
    return node_price(node, list_price(node.labels.get(INSTANCE_TYPE, "")) or 0.0)


def node_price(node: Node, price: float) -> float:
    """Return the price of one node of a group, which may have several types of capacity."""
    return price if capacity_type(node.labels) == ON_DEMAND else price * _DISCOUNTED


def _size_ratio(node: Node, other: Node) -> float:
    if _list_price(node) and _list_price(other):
        return _list_price(node) / _list_price(other)
    own, base = amounts(node.allocatable), amounts(other.allocatable)
    return max(
        (own.get(name, 0) / base[name] for name in (CPU, MEMORY) if base.get(name)), default=1.0
    )
