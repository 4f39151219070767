"""An in-memory cloud provider whose instances become GPU nodes in an object store."""

import itertools
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from math import inf

from springtide.edge.providers.port import ProviderError, frozen_group
from springtide.model.node_group import NodeGroup
from springtide.model.provider import (
    ErrorClass,
    Instance,
    InstanceState,
    ProviderGroup,
    ScaleUpFailure,
)
from tests.support.builders.gpu_clusters import hami_node, plain_node

NODES = ("", "nodes")
STOCK_OUT = ScaleUpFailure(code="STOCKOUT", message="out of stock", is_out_of_resources=True)


def timestamp(unix_s):
    return f"{datetime.fromtimestamp(unix_s, UTC):%Y-%m-%dT%H:%M:%SZ}"


@dataclass
class Pool:
    """Launches beyond `available` fail: by "error", as a failed "instance", or "silent".

    Each instance of one launch boots `boot_step_s` longer than the one before.
    Those of a pool that `is_foreign` join another cluster.
    """

    max_size: int = 10
    min_size: int = 0
    target: int = 0
    cards: int = 1
    boot_s: float = 60
    boot_step_s: float = 0
    driver_s: float = 60
    available: float = inf
    stock_out: str = "instance"
    joining_node: Callable[[str], dict] = plain_node
    registered_node: Callable[[str, int], dict] = hami_node
    read_error: ErrorClass | None = None
    is_foreign: bool = False
    machines: dict = field(default_factory=dict)


@dataclass
class Machine:
    joins_s: float
    registers_s: float
    cards: int
    failure: ScaleUpFailure | None = None
    state: InstanceState = InstanceState.CREATING


class FakeCloud:
    """`calls` lists the applied writes. `around_call` is awaited before and after each call."""

    def __init__(self, store, wall_clock, pools):
        self.pools, self.calls = pools, []
        self.is_down = False
        self.on_growth = lambda _group: None
        self._store, self._wall_clock = store, wall_clock
        self._numbers = itertools.count(1)

    async def around_call(self):
        if self.is_down:
            raise ProviderError("the cloud is down")

    async def groups(self, _nodes):
        await self.around_call()
        return [
            frozen_group(name, ProviderError("it cannot be read", kind=pool.read_error))
            if pool.read_error
            else ProviderGroup(
                group=NodeGroup(name=name, min_size=pool.min_size, max_size=pool.max_size),
                target=pool.target,
                instances=tuple(
                    Instance(id=key, state=machine.state, failure=machine.failure)
                    for key, machine in pool.machines.items()
                ),
            )
            for name, pool in self.pools.items()
        ]

    async def increase_size(self, group, count):
        pool = self.pools[group.name]
        if pool.stock_out == "error" and pool.target + count > pool.available:
            raise ProviderError("out of stock", kind=ErrorClass.OUT_OF_RESOURCES, code="STOCKOUT")
        await self._resize(group, count)

    async def decrease_target(self, group, count):
        await self._resize(group, -count)

    async def delete_instances(self, group, ids):
        await self._resize(group, -len(ids), ids)

    async def _resize(self, group, delta, deleted=()):
        await self.around_call()
        pool = self.pools[group.name]
        assert group.target == pool.target, "the write is based on an old listing"
        pool.target += delta
        self.calls.append((group.name, delta))
        if delta > 0:
            self.on_growth(group.name)
        for key in deleted:
            if pool.machines.pop(key).state is InstanceState.RUNNING and not pool.is_foreign:
                self._store.delete(NODES, "", key, {})
        assert max(pool.min_size, len(pool.machines)) <= pool.target <= pool.max_size
        self.tick()
        await self.around_call()

    def tick(self):
        """Launch instances, and let those that are due join and register their cards."""
        now_s = self._wall_clock.unix_s()
        for name, pool in self.pools.items():
            for rank, index in enumerate(range(len(pool.machines), pool.target)):
                joins_s = now_s + pool.boot_s + rank * pool.boot_step_s
                machine = Machine(joins_s, joins_s + pool.driver_s, pool.cards)
                if index >= pool.available:
                    machine = Machine(inf, inf, 0, STOCK_OUT)
                if index < pool.available or pool.stock_out == "instance":
                    pool.machines[f"{name}-{next(self._numbers)}"] = machine
            for key, machine in pool.machines.items():
                if machine.joins_s <= now_s and pool.is_foreign:
                    machine.joins_s, machine.registers_s = inf, inf
                    machine.state = InstanceState.RUNNING
                if machine.joins_s <= now_s:
                    node = pool.joining_node(key) | {"spec": {"providerID": key}}
                    node["metadata"]["creationTimestamp"] = timestamp(now_s)
                    self._store.create(NODES, "", node)
                    machine.joins_s, machine.state = inf, InstanceState.RUNNING
                if machine.registers_s <= now_s:
                    self._store.merge(NODES, "", key, pool.registered_node(key, machine.cards))
                    machine.registers_s = inf
