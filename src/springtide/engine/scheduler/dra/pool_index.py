"""An index of resource pools by node, with cache keys for equivalent nodes.

Node-local pools are looked up by name; shared pools are checked for every node. A template node
carries its own slices.
"""

from collections import defaultdict
from collections.abc import Collection, Hashable
from operator import attrgetter
from typing import Final

from springtide.base.records import fields_except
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
from springtide.model.resource_slices import PoolName, ResourceSlice, SliceDevice, TaintRule

NODE_POOLS_MAX: Final = 1 << 17
_SPARE_NODES: Final = 8192
_NO_OBJECTS: Final = DraObjects()
_SEARCHED: Final = attrgetter(*fields_except(SliceDevice, "attributes", "scope"))
_Names = frozenset[str] | None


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
    """A server keeps one index and calls `update`, since few slices change between its cycles."""

    def __init__(self, objects: DraObjects = _NO_OBJECTS) -> None:
        self.shared: list[ResourcePool] = []
        self._slices = _NO_OBJECTS.slices
        self._rules: tuple[TaintRule, ...] = ()
        self._parts: dict[PoolName, list[ResourceSlice]] = {}
        self._pools: dict[PoolName, ResourcePool] = {}
        self._local: dict[str, list[ResourcePool]] = {}
        self._contents: dict[Hashable, int] = {}
        self._cache: dict[tuple[str, int], tuple[Node, NodePools]] = {}
        self._distinct: dict[_Names, Collection[PoolDevice]] = {}
        self._kinds: dict[ResourcePool, dict[_Names, dict[Hashable, PoolDevice]]] = {}
        self._attribute_names: frozenset[str] | None = None
        self.update(objects)

    def update(self, objects: DraObjects) -> None:
        """Assemble the pools whose slices have changed. Content codes may then mean something else."""
        # The cache has every version of a node that it was asked about.
        if len(self._cache) > 2 * len(self._pools) + _SPARE_NODES:
            self._cache, self._contents = {}, {}
        rules = tuple(objects.taint_rules.values())
        if objects.slices is self._slices and rules == self._rules:
            return
        parts: dict[PoolName, list[ResourceSlice]] = defaultdict(list)
        for item in objects.slices.values():
            parts[item.pool_name].append(item)
        before = self._parts if rules == self._rules else {}
        kept = {name: self._pools[name] for name, own in parts.items() if own == before.get(name)}
        new = pools_of((item for name in parts if name not in kept for item in parts[name]), rules)
        gone = [pool for name, pool in self._pools.items() if name not in kept]
        nodes = {pool.only_node for pool in (*new, *gone)}
        if "" in nodes or rules != self._rules:
            self._cache, self._contents = {}, {}
        else:
            self._cache = {key: entry for key, entry in self._cache.items() if key[0] not in nodes}
        self._slices, self._rules, self._parts = objects.slices, rules, parts
        self._set_pools([*kept.values(), *new])

    def _set_pools(self, pools: list[ResourcePool]) -> None:
        self._pools = {pool.name: pool for pool in pools}
        self._kinds = {pool: self._kinds.get(pool, {}) for pool in pools}
        self._local, self.shared, self._distinct, self._attribute_names = {}, [], {}, None
        for pool in sorted(pools, key=search_order):
            if node := pool.only_node:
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
        read = None if names is None else names & self._published_names()
        if read not in self._distinct:
            distinct: dict[Hashable, PoolDevice] = {}
            for pool, kinds in self._kinds.items():
                if read not in kinds:
                    kinds[read] = {_kind(item, read): item for item in pool.candidates}
                distinct |= kinds[read]
            self._distinct[read] = distinct.values()
        return self._distinct[read]

    def _published_names(self) -> frozenset[str]:
        if self._attribute_names is None:
            devices = (item for pool in self._kinds for item in pool.candidates)
            keys = set[str]().union(*(item.properties.attributes for item in devices))
            self._attribute_names = frozenset(key.rpartition("/")[2] for key in keys)
        return self._attribute_names

    def _build(self, node: Node, name: str) -> NodePools:
        local = self._local.get(name, ())
        if node.device_slices:
            local = pools_of(copy_slices(node.device_slices, name), self._rules)
        pools = [*local, *self.shared]
        if local and self.shared:
            pools.sort(key=search_order)
        views = tuple(view for view in (pool_view(pool, node, name=name) for pool in pools) if view)
        return NodePools(views, set(map(id, local)), self._contents)


def _kind(item: PoolDevice, names: _Names) -> Hashable:
    return item.id[0], referenced_attributes(item.device, names), item.device.capacity


def _content(view: PoolView, names: frozenset[str] | None, *, is_local: bool) -> Hashable:
    """Return a key with everything in a view that can affect a search."""
    if not is_local:
        reachable = tuple(device.position for device, is_reachable in view.devices if is_reachable)
        visible = tuple(device.position for device, _ in view.devices)
        return view.pool.name, view.can_skip, view.has_1_38_rules, visible, reachable
    pool = view.pool
    return (
        pool.name.driver,
        view.can_skip,
        view.has_1_38_rules,
        pool.is_incomplete,
        pool.error,
        tuple(
            (name, tuple(sorted(counters.items())))
            for name, counters in sorted(pool.counters.items())
        ),
        tuple(_device(candidate, names) for candidate, _ in view.devices),
    )


def _device(candidate: PoolDevice, names: frozenset[str] | None) -> Hashable:
    """Return a key with everything in a device that can affect a search."""
    device = candidate.device
    return (
        candidate.skips_operations,
        candidate.unknown and candidate.unknown.reason,
        referenced_attributes(device, names),
        _SEARCHED(device),
    )
