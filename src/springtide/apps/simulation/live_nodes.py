"""A read-only cache of the cluster's nodes and the device allocations on them.

Standard extender clients send existing nodes without their pods. This cache supplies the usage. It runs
the live scheduler's own bookkeeping as a follower, so both agree on device health and allocations.
"""

import asyncio
import threading
from collections.abc import Callable, Iterable
from typing import Final, Never, Protocol

from springtide.base.clock import WallClock
from springtide.edge.cluster import (
    NODES,
    PODS,
    Added,
    Deleted,
    InformerEvent,
    TypedResource,
    Updated,
    WatchStatus,
)
from springtide.edge.cluster.port import EventHandler
from springtide.edge.json_log import Log, log_exception
from springtide.edge.serving import HealthCheck
from springtide.engine.devices.rejections import unregistered
from springtide.engine.extender import DeviceScheduler
from springtide.engine.simulation.stateless import NodeDeviceState
from springtide.engine.simulation.stock_nodes import StockCount
from springtide.model.device import DeviceView
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from springtide.wire.k8s import DecodeCache, decode_node, decode_pod

TICK_S: Final = 1.0


class Watcher(Protocol):
    """The read-only part of a cluster client."""

    async def follow[T](self, kind: TypedResource[T], deliver: EventHandler[T]) -> Never:
        """List and watch one kind until cancelled."""
        ...


class LiveNodeCache:
    """Updated on the event loop and read by the thread that serves filter requests."""

    def __init__(
        self, scheduler: DeviceScheduler, watcher: Watcher, *, wall_clock: WallClock, log: Log
    ) -> None:
        scheduler.is_leading = False
        self._scheduler = scheduler
        self._watcher = watcher
        self._now_s = wall_clock.unix_s
        self._log = log
        self._lock = threading.Lock()
        self._statuses = {kind: WatchStatus(kind, log=log) for kind in (NODES.plural, PODS.plural)}
        self.synced = asyncio.Event()

    def checks(self) -> tuple[HealthCheck, ...]:
        return tuple(
            HealthCheck(
                name=f"{kind}-synced",
                why="" if status.is_synced else str(status.error or "the list is not complete yet"),
            )
            for kind, status in self._statuses.items()
        )

    def usage(self, pod: Pod, names: Iterable[str]) -> dict[str, NodeDeviceState]:
        """Return the devices of the named nodes that exist, without the pod's own allocation."""
        scheduler = self._scheduler
        with self._lock:
            holding = scheduler.allocations.release(pod.uid)
            try:
                return {
                    name: NodeDeviceState(
                        tuple(
                            (family, self._devices(name, family)) for family in scheduler.families
                        ),
                        self._stock(name) if scheduler.nodes.has_stock_nodes() else (),
                    )
                    for name in names
                    if name in scheduler.nodes
                }
            finally:
                if holding is not None:
                    scheduler.allocations.hold(holding)

    def _stock(self, node: str) -> tuple[StockCount, ...]:
        """Return the usable counts of the node that no registration stands behind."""
        scheduler = self._scheduler
        entry, row = scheduler.nodes.get(node), scheduler.ledger.rows.get(node)
        if entry is None or row is None:
            return ()
        registered = [scheduler.families[name].resource_names() for name in entry.inventories]
        return tuple(
            StockCount(name, total.value(), scheduler.ledger.resources.free(row).get(name, 0))
            for name, total in entry.allocatable
            if not any(name in names for names in registered)
        )

    def _devices(self, node: str, family: str) -> DeviceView | Rejection:
        ledger = self._scheduler.ledger
        row, columns = ledger.rows.get(node), ledger.devices.get(family)
        if row is None or columns is None:
            return unregistered(family)
        if row in columns.closed:
            return Rejection(rule=family, reasons=tuple(sorted(set(columns.closed[row].values()))))
        return columns.view(row) or unregistered(family)

    async def run(self) -> None:
        """Watch nodes and pods until cancelled."""
        cache = DecodeCache()
        nodes = TypedResource(NODES, lambda raw: decode_node(raw, cache))
        pods = TypedResource(PODS, lambda raw: decode_pod(raw, cache))
        async with asyncio.TaskGroup() as group:
            group.create_task(self._watch(nodes, self._apply_node))
            group.create_task(self._watch(pods, self._apply_pod))
            while True:
                await asyncio.sleep(TICK_S)
                with self._lock:
                    self._scheduler.tick(now_s=self._now_s())

    def _apply_node(self, change: InformerEvent[Node]) -> None:
        if isinstance(change, Added | Updated):
            self._scheduler.update_node(change.record, now_s=self._now_s(), version=change.version)
        elif isinstance(change, Deleted):
            self._scheduler.delete_node(change.key, now_s=self._now_s())

    def _apply_pod(self, change: InformerEvent[Pod]) -> None:
        if isinstance(change, Added | Updated):
            self._scheduler.update_pod(change.record, now_s=self._now_s())
        elif isinstance(change, Deleted):
            self._scheduler.delete_pod(change.uid, now_s=self._now_s())

    async def _watch[T](
        self, kind: TypedResource[T], apply: Callable[[InformerEvent[T]], None]
    ) -> Never:
        name = kind.resource.plural

        async def on_event(change: InformerEvent[T]) -> None:
            self._track_status(name, change)
            try:
                with self._lock:
                    apply(change)
            except Exception as error:  # noqa: BLE001 - one object must not stop the watch
                log_exception(self._log, name, error)

        await self._watcher.follow(kind, on_event)

    def _track_status[T](self, kind: str, change: InformerEvent[T]) -> None:
        self._statuses[kind].update(change)
        if all(status.is_synced for status in self._statuses.values()):
            self.synced.set()
