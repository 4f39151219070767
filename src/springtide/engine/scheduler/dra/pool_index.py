"""An index of resource pools by node, with cache keys for equivalent nodes.

Node-local pools are looked up by name; shared pools are checked for every node. A template node
carries its own slices.
"""

from collections.abc import Collection, Hashable
from functools import cached_property
from itertools import chain
from typing import Final

from springtide.engine.scheduler.dra.node_copy import copy_slices
from springtide.engine.scheduler.dra.pools import (
    PoolDevice,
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

NODE_POOLS_MAX: Final = 1 << 17


class NodePools:
    __slots__ = ("_codes", "_contents", "_is_local", "views")

    def __init__(
        self, views: tuple[PoolView, ...], local_ids: Collection[int], contents: dict[Hashable, int]
    ) -> None:
        self.views = views
        self._is_local = [id(view.pool) in local_ids for view in views]
        self._contents = contents
        self._codes: dict[frozenset[str] | None, int] = {}

    def content_code(self, names: frozenset[str] | None) -> int:
        """Return a code shared by nodes that are equivalent for these attribute names."""
        cached = self._codes.get(names)
        if cached is None:
            pairs = zip(self.views, self._is_local, strict=True)
            key = (
                names,
                tuple(_content(view, names, is_local=is_local) for view, is_local in pairs),
            )
            cached = self._codes[names] = self._contents.setdefault(key, len(self._contents))
        return cached


class PoolIndex:
    def __init__(self, objects: DraObjects) -> None:
        self._rules = tuple(objects.taint_rules.values())
        self._local: dict[str, list[ResourcePool]] = {}
        self.shared: list[ResourcePool] = []
        self._contents: dict[Hashable, int] = {}
        self._cache: dict[tuple[str, int], tuple[Node, NodePools]] = {}
        self._distinct: dict[frozenset[str] | None, Collection[PoolDevice]] = {}
        for pool in pools_of(objects.slices.values(), self._rules):
            node = pool.only_node
            if node:
                self._local.setdefault(node, []).append(pool)
            else:
                self.shared.append(pool)

    def for_node(self, node: Node, name: str) -> NodePools:
        """Return the pools visible to the node when it is called `name`."""
        cached = self._cache.get((name, id(node)))
        if cached is not None and cached[0] is node:
            return cached[1]
        if len(self._cache) >= NODE_POOLS_MAX:
            self._cache.clear()
        pools = self._build(node, name)
        self._cache[name, id(node)] = (node, pools)
        return pools

    def distinct_devices(self, names: frozenset[str] | None) -> Collection[PoolDevice]:
        """Return one of each kind of published device that these attributes tell apart."""
        read = None if names is None else names & self._attribute_names
        if read not in self._distinct:
            self._distinct[read] = {
                (item.id[0], referenced_attributes(item.device, read), item.device.capacity): item
                for item in self._devices
            }.values()
        return self._distinct[read]

    @cached_property
    def _devices(self) -> list[PoolDevice]:
        pools = chain(self.shared, *self._local.values())
        return [device for pool in pools for device in pool.candidates]

    @cached_property
    def _attribute_names(self) -> frozenset[str]:
        keys = {key for item in self._devices for key in item.properties.attributes}
        return frozenset(key.rpartition("/")[2] for key in keys)

    def _build(self, node: Node, name: str) -> NodePools:
        local = self._local.get(name, ())
        if node.device_slices:
            local = pools_of(copy_slices(node.device_slices, name), self._rules)
        pools = [*local, *self.shared]
        if local and self.shared:
            pools.sort(key=search_order)
        views = tuple(view for view in (pool_view(pool, node, name=name) for pool in pools) if view)
        return NodePools(views, set(map(id, local)), self._contents)


def _content(view: PoolView, names: frozenset[str] | None, *, is_local: bool) -> Hashable:
    """Return a key with everything in a view that can affect a search."""
    if not is_local:
        reachable = tuple(device.position for device, is_reachable in view.devices if is_reachable)
        visible = tuple(device.position for device, _ in view.devices)
        return view.pool.name, visible, reachable
    pool = view.pool
    return (
        pool.name.driver,
        pool.is_incomplete,
        pool.error,
        tuple(
            (name, tuple(sorted(counters.items())))
            for name, counters in sorted(pool.counters.items())
        ),
        tuple(_device(candidate.device, names) for candidate, _ in view.devices),
    )


def _device(device: SliceDevice, names: frozenset[str] | None) -> Hashable:
    """Return a key with everything in a device that can affect a search."""
    return (
        device.name,
        referenced_attributes(device, names),
        device.capacity,
        device.consumes,
        device.taints,
        device.allows_multiple,
        device.is_partial,
    )
