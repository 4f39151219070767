"""Informers that feed nodes, pods, quotas and disruption budgets to the scheduler.

The extender is ready once every kind has synced. A broken watch does not make it unready: it keeps
using the cache and exports the cache's age.
"""

import asyncio
from collections.abc import Callable
from typing import Final, Never, Protocol, assert_never

import msgspec

from springtide.apps.extender.driver import SchedulerDriver
from springtide.base.clock import Clock
from springtide.edge.cluster import (
    BUDGETS,
    NODES,
    PODS,
    QUOTAS,
    Added,
    Cluster,
    Deleted,
    InformerEvent,
    Interrupted,
    Resumed,
    Skipped,
    Synced,
    TypedResource,
    Updated,
    WatchStatus,
)
from springtide.edge.json_log import Log, log_exception
from springtide.engine.devices.standard import StandardFamily
from springtide.engine.devices.unknown_registrations import UNKNOWN, UnknownRegistrations
from springtide.engine.extender import Commands, DeviceScheduler
from springtide.model.disruption import DisruptionBudget
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.quotas import NamespaceQuota
from springtide.wire.k8s import DecodeCache, decode_node, decode_pod
from springtide.wire.k8s.decode_cache import decode_typed
from springtide.wire.k8s.disruption import PodDisruptionBudget, to_budget
from springtide.wire.k8s.resource_quotas import ResourceQuota, to_quota

TICK_S: Final = 1.0
_BUDGET: Final = msgspec.json.Decoder(PodDisruptionBudget)
_QUOTA: Final = msgspec.json.Decoder(ResourceQuota)


class NodeWarnings:
    """Logs unusable device registrations, once per node and problem."""

    def __init__(self, scheduler: DeviceScheduler, log: Log) -> None:
        self._nodes = scheduler.nodes
        self._log = log
        self._disabled = {
            family.reader.key(chip.common_word): family
            for family in scheduler.families.values()
            if isinstance(family, StandardFamily) and not family.chips
            for chip in type(family).chips
        }
        self._unknown = UnknownRegistrations(scheduler.families.values())
        self._logged: dict[str, set[tuple[str, str]]] = {}

    def update_node(self, node: Node) -> None:
        """Log the problems that the node did not have before."""
        problems = {("registration_unreadable", error) for error in self._nodes.errors(node.name)}
        for key in {*self._unknown.keys_on(node), *(self._disabled.keys() & node.annotations)}:
            message = f"{key} {UNKNOWN}"
            if family := self._disabled.get(key):
                message = f"{key}: {family.title} devices are disabled; configure the {family.section} section"
            problems.add(("unsupported_devices", message))
        for event, message in sorted(problems - self._logged.pop(node.name, set())):
            self._log(event, is_fault=True, node=node.name, message=message)
        if problems:
            self._logged[node.name] = problems

    def delete_node(self, name: str) -> None:
        """Forget a deleted node."""
        self._logged.pop(name, None)


class NodeListener(Protocol):
    """An additional consumer of node events."""

    def update_node(self, node: Node) -> None:
        """Handle an added or updated node."""
        ...

    def delete_node(self, name: str) -> None:
        """Handle a deleted node."""
        ...


class ExtenderInformers:
    """The informers of one scheduler. `pods` caches all pods by UID.

    The `node_listeners` share the node watch, so each node is decoded once.
    """

    def __init__(
        self, cluster: Cluster, driver: SchedulerDriver, *, clock: Clock, log: Log
    ) -> None:
        self._cluster = cluster
        self._driver = driver
        self._clock = clock
        self._log = log
        kinds = ["nodes", "pods", "quotas"]
        if driver.scheduler.settings.evicts:
            kinds.append("budgets")
        self.statuses = {name: WatchStatus(name, is_optional=True, log=log) for name in kinds}
        self.last_event_s: dict[str, float] = {}
        self.pods: dict[str, Pod] = {}
        self.node_listeners: list[NodeListener] = [NodeWarnings(driver.scheduler, log)]

    async def run(self) -> Never:
        """Run all informers until cancelled."""
        scheduler, cache = self._driver.scheduler, DecodeCache()
        now_s = self._driver.now_s
        nodes = TypedResource(NODES, lambda raw: decode_node(raw, cache))
        pods = TypedResource(PODS, lambda raw: decode_pod(raw, cache))
        quotas = TypedResource(QUOTAS, lambda raw: to_quota(decode_typed(raw, _QUOTA), cache))

        def update_node(event: Added[Node] | Updated[Node]) -> Commands:
            commands = scheduler.update_node(event.record, now_s=now_s(), version=event.version)
            for listener in self.node_listeners:
                listener.update_node(event.record)
            return commands

        def update_pod(event: Added[Pod] | Updated[Pod]) -> Commands:
            self.pods[event.uid] = event.record
            return scheduler.update_pod(event.record, now_s=now_s(), version=event.version)

        def update_quota(event: Added[NamespaceQuota] | Updated[NamespaceQuota]) -> Commands:
            scheduler.update_quota(event.record)
            return ()

        def delete_node(event: Deleted) -> Commands:
            for listener in self.node_listeners:
                listener.delete_node(event.key)
            return scheduler.delete_node(event.key, now_s=now_s())

        def delete_pod(event: Deleted) -> Commands:
            self.pods.pop(event.uid, None)
            return scheduler.delete_pod(event.uid, now_s=now_s())

        def delete_quota(event: Deleted) -> Commands:
            namespace, _, name = event.key.partition("/")
            scheduler.delete_quota(namespace, name)
            return ()

        async with asyncio.TaskGroup() as group:
            group.create_task(self._watch("nodes", nodes, update_node, delete_node))
            group.create_task(self._watch("pods", pods, update_pod, delete_pod))
            group.create_task(self._watch("quotas", quotas, update_quota, delete_quota))
            if "budgets" in self.statuses:
                group.create_task(self._watch_budgets())
            group.create_task(self._tick())
        raise AssertionError("watches run until cancelled")

    async def _watch_budgets(self) -> Never:
        budgets = self._driver.scheduler.eviction_policy.budgets

        def on_update(event: Added[DisruptionBudget] | Updated[DisruptionBudget]) -> Commands:
            budgets.update(event.record)
            return ()

        def on_delete(event: Deleted) -> Commands:
            budgets.remove(*event.key.split("/"))
            return ()

        kind = TypedResource(BUDGETS, lambda raw: to_budget(decode_typed(raw, _BUDGET)))
        await self._watch("budgets", kind, on_update, on_delete)

    async def _watch[T](
        self,
        name: str,
        kind: TypedResource[T],
        on_update: Callable[[Added[T] | Updated[T]], Commands],
        on_delete: Callable[[Deleted], Commands],
    ) -> Never:
        status = self.statuses[name]

        async def deliver(event: InformerEvent[T]) -> None:
            self._update_status(status, event)
            try:
                match event:
                    case Added() | Updated():
                        self._driver.submit(on_update(event))
                    case Deleted():
                        self._driver.submit(on_delete(event))
                    case Skipped() | Synced() | Interrupted() | Resumed():
                        pass
                    case _:
                        assert_never(event)
            except Exception as error:  # noqa: BLE001 - one object must not stop the watch
                log_exception(self._log, name, error, change=repr(event)[:256])

        await self._cluster.follow(kind, deliver)

    def _update_status[T](self, status: WatchStatus, event: InformerEvent[T]) -> None:
        status.update(event)
        if not isinstance(event, Interrupted):
            self.last_event_s[status.name] = self._clock.monotonic_s()
        if not self._driver.ready.is_set() and all(s.is_synced for s in self.statuses.values()):
            self._log("rebuilt", skipped={name: s.skipped for name, s in self.statuses.items()})
            self._driver.ready.set()

    async def _tick(self) -> Never:
        while True:
            await asyncio.sleep(TICK_S)
            self._driver.tick()
