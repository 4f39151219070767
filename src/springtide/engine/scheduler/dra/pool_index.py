"""An index of resource pools by node, with cache keys for equivalent nodes.

Node-local pools are looked up by name; shared pools are checked for every node. A template node
carries its own slices.
"""

from collections.abc import Collection, Hashable
from typing import Final

from springtide.engine.scheduler.dra.node_copy import copy_slices
from springtide.engine.scheduler.dra.pools import (
    PoolView,
    ResourcePool,
    pool_view,
    pools_of,
    search_order,
)
from springtide.engine.scheduler.dra.selector_analysis import referenced_attributes
from springtide.model.node import Node
from springtide.model.resource_claims import DraObjects
from springtide.model.resource_slices import SliceDevice

OFFERS_MAX: Final = 1 << 17


class NodePools:
    __slots__ = ("_contents", "_known", "_own", "views")

    def __init__(
        self, views: tuple[PoolView, ...], own: Collection[int], contents: dict[Hashable, int]
    ) -> None:
        self.views = views
        self._own = [id(each.pool) in own for each in views]
        self._contents = contents
        self._known: dict[frozenset[str] | None, int] = {}

    def content(self, words: frozenset[str] | None) -> int:
        """Return a code shared by nodes that are equivalent for these attribute names."""
        cached = self._known.get(words)
        if cached is None:
            pairs = zip(self.views, self._own, strict=True)
            seen = (words, tuple(_content(each, words, is_own=own) for each, own in pairs))
            cached = self._known[words] = self._contents.setdefault(seen, len(self._contents))
        return cached


class PoolIndex:
    def __init__(self, objects: DraObjects) -> None:
        self._rules = tuple(objects.taint_rules.values())
        self._own: dict[str, list[ResourcePool]] = {}
        self.shared: list[ResourcePool] = []
        self._contents: dict[Hashable, int] = {}
        self._offers: dict[tuple[str, int], tuple[Node, NodePools]] = {}
        for pool in pools_of(objects.slices.values(), self._rules):
            node = pool.only_node
            if node:
                self._own.setdefault(node, []).append(pool)
            else:
                self.shared.append(pool)

    def offer(self, node: Node, name: str) -> NodePools:
        """Return the pools visible to the node when it is called `name`."""
        cached = self._offers.get((name, id(node)))
        if cached is not None and cached[0] is node:
            return cached[1]
        if len(self._offers) >= OFFERS_MAX:
            self._offers.clear()
        offer = self._offer(node, name)
        self._offers[name, id(node)] = (node, offer)
        return offer

    def _offer(self, node: Node, name: str) -> NodePools:
        own = self._own.get(name, ())
        if node.device_slices:
            own = pools_of(copy_slices(node.device_slices, name), self._rules)
        pools = [*own, *self.shared]
        if own and self.shared:
            pools.sort(key=search_order)
        views = tuple(each for each in (pool_view(pool, node, name=name) for pool in pools) if each)
        return NodePools(views, set(map(id, own)), self._contents)


def _content(seen: PoolView, words: frozenset[str] | None, *, is_own: bool) -> Hashable:
    """Return a key with everything in a view that can affect a search."""
    if not is_own:
        reachable = tuple(each.position for each, is_reachable in seen.devices if is_reachable)
        seen_at = tuple(each.position for each, _ in seen.devices)
        return seen.pool.name, seen_at, reachable
    pool = seen.pool
    return (
        pool.name.driver,
        pool.is_incomplete,
        pool.fault,
        tuple((name, tuple(sorted(each.items()))) for name, each in sorted(pool.counters.items())),
        tuple(_device(each.device, words) for each, _ in seen.devices),
    )


def _device(device: SliceDevice, words: frozenset[str] | None) -> Hashable:
    """Return a key with everything in a device that can affect a search."""
    return (
        device.name,
        referenced_attributes(device, words),
        device.capacity,
        device.consumes,
        device.taints,
        device.allows_multiple,
    )
