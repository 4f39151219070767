"""Informers that feed nodes, pods, quotas and disruption budgets to the scheduler.

The extender is ready once every kind has synced. A broken watch does not make it unready: it keeps
using the cache and exports the cache's age.
"""

import asyncio
from collections.abc import Callable
from typing import Final, Never, Protocol, TypeVar, assert_never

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
    NotServedError,
    Resumed,
    Skipped,
    Synced,
    TypedResource,
    Updated,
)
from springtide.edge.json_log import Log, log_exception
from springtide.engine.devices.standard import StandardFamily
from springtide.engine.extender import Commands, DeviceScheduler
from springtide.model.disruption import DisruptionBudget
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.quotas import NamespaceQuota
from springtide.wire.k8s import DecodeCache, decode_node, decode_pod
from springtide.wire.k8s.decode_cache import decode_typed
from springtide.wire.k8s.disruption import PodDisruptionBudget, to_budget
from springtide.wire.k8s.resource_quotas import ResourceQuota, to_quota

T = TypeVar("T")

TICK_S: Final = 1.0
_BUDGET: Final = msgspec.json.Decoder(PodDisruptionBudget)
_QUOTA: Final = msgspec.json.Decoder(ResourceQuota)


class NodeWarnings:
    """Logs unusable device registrations, once per node and problem."""

    def __init__(self, live: DeviceScheduler, log: Log) -> None:
        self._stock = live.stock
        self._log = log
        self._disabled = {
            family.reader.key(chip.word): family
            for family in live.families.values()
            if isinstance(family, StandardFamily) and not family.chips
            for chip in type(family).chips
        }
        self._logged: dict[str, set[tuple[str, str]]] = {}

    def node_seen(self, node: Node) -> None:
        """Log the problems that the node did not have before."""
        problems = {("registration_unreadable", each) for each in self._stock.errors(node.name)}
        problems |= {
            (
                "unsupported_devices",
                f"{key}: {family.title} devices are disabled; configure the {family.section} section",
            )
            for key, family in self._disabled.items()
            if key in node.annotations
        }
        for event, message in sorted(problems - self._logged.pop(node.name, set())):
            self._log(event, is_fault=True, node=node.name, message=message)
        if problems:
            self._logged[node.name] = problems

    def node_gone(self, name: str) -> None:
        """Forget a deleted node."""
        self._logged.pop(name, None)


class NodeListener(Protocol):
    """An additional consumer of node events."""

    def node_seen(self, node: Node) -> None:
        """Handle an added or updated node."""
        ...

    def node_gone(self, name: str) -> None:
        """Handle a deleted node."""
        ...


class InformerStatus:
    """The status of one informer. `is_whole` means synced; `fault` is the current error."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.is_whole = False
        self.skipped = 0
        self.last_s: float | None = None
        self.fault = ""


class ExtenderInformers:
    """The informers of one scheduler. `pods` caches all pods by UID.

    The listeners in `onlookers` share the node watch, so each node is decoded once.
    """

    def __init__(
        self, cluster: Cluster, scheduling: SchedulerDriver, *, clock: Clock, log: Log
    ) -> None:
        self._cluster = cluster
        self._scheduling = scheduling
        self._clock = clock
        self._log = log
        self.heard = {name: InformerStatus(name) for name in ("nodes", "pods", "quotas")}
        if scheduling.live.settings.evicts:
            self.heard["budgets"] = InformerStatus("budgets")
        self.pods: dict[str, Pod] = {}
        self.onlookers: list[NodeListener] = [NodeWarnings(scheduling.live, log)]

    async def run(self) -> Never:
        """Run all informers until cancelled."""
        live, parts = self._scheduling.live, DecodeCache()
        now_s = self._scheduling.now_s
        nodes = TypedResource(NODES, lambda raw: decode_node(raw, parts))
        pods = TypedResource(PODS, lambda raw: decode_pod(raw, parts))
        quotas = TypedResource(QUOTAS, lambda raw: to_quota(decode_typed(raw, _QUOTA), parts))

        def node_seen(change: Added[Node] | Updated[Node]) -> Commands:
            commands = live.node_seen(change.record, now_s=now_s(), version=change.version)
            for each in self.onlookers:
                each.node_seen(change.record)
            return commands

        def pod_seen(change: Added[Pod] | Updated[Pod]) -> Commands:
            self.pods[change.uid] = change.record
            return live.pod_seen(change.record, now_s=now_s(), version=change.version)

        def quota_seen(change: Added[NamespaceQuota] | Updated[NamespaceQuota]) -> Commands:
            live.quota_seen(change.record)
            return ()

        def node_gone(change: Deleted) -> Commands:
            for each in self.onlookers:
                each.node_gone(change.key)
            return live.node_gone(change.key, now_s=now_s())

        def pod_gone(change: Deleted) -> Commands:
            self.pods.pop(change.uid, None)
            return live.pod_gone(change.uid, now_s=now_s())

        def quota_gone(change: Deleted) -> Commands:
            namespace, _, name = change.key.partition("/")
            live.quota_gone(namespace, name)
            return ()

        async with asyncio.TaskGroup() as group:
            group.create_task(self._follow("nodes", nodes, node_seen, node_gone))
            group.create_task(self._follow("pods", pods, pod_seen, pod_gone))
            group.create_task(self._follow("quotas", quotas, quota_seen, quota_gone))
            if "budgets" in self.heard:
                group.create_task(self._follow_budgets())
            group.create_task(self._tick())
        raise AssertionError("watches run until cancelled")

    async def _follow_budgets(self) -> Never:
        budgets = self._scheduling.live.eviction_policy.budgets

        def seen(change: Added[DisruptionBudget] | Updated[DisruptionBudget]) -> Commands:
            budgets.update(change.record)
            return ()

        def gone(change: Deleted) -> Commands:
            budgets.remove(*change.key.split("/"))
            return ()

        kind = TypedResource(BUDGETS, lambda raw: to_budget(decode_typed(raw, _BUDGET)))
        await self._follow("budgets", kind, seen, gone)

    async def _follow(
        self,
        name: str,
        kind: TypedResource[T],
        seen: Callable[[Added[T] | Updated[T]], Commands],
        gone: Callable[[Deleted], Commands],
    ) -> Never:
        status = self.heard[name]

        async def deliver(change: InformerEvent[T]) -> None:
            self._on_change(status, change)
            try:
                match change:
                    case Added() | Updated():
                        self._scheduling.ask(seen(change))
                    case Deleted():
                        self._scheduling.ask(gone(change))
                    case Skipped() | Synced() | Interrupted() | Resumed():
                        pass
                    case _:
                        assert_never(change)
            except Exception as error:  # noqa: BLE001 - one object must not stop the watch
                log_exception(self._log, name, error, change=repr(change)[:256])

        await self._cluster.follow(kind, deliver)

    def _on_change(self, status: InformerStatus, change: InformerEvent[T]) -> None:
        match change:
            case Interrupted(fault=fault, failures=failures):
                if not status.fault:
                    self._log(
                        "interrupted",
                        is_fault=True,
                        kind=status.name,
                        failures=failures,
                        message=str(fault),
                    )
                status.fault = str(fault)
                # A kind that the cluster does not serve counts as empty.
                status.is_whole |= isinstance(fault, NotServedError)
            case Skipped(key=key, why=why):
                status.skipped += 1
                self._log("skipped", is_fault=True, kind=status.name, object=key, message=why)
            case Synced():
                status.is_whole, status.fault = True, ""
            case Resumed():
                self._log("resumed", kind=status.name)
                status.fault = ""
            case _:
                pass
        if not isinstance(change, Interrupted):
            status.last_s = self._clock.monotonic_s()
        if not self._scheduling.ready.is_set() and all(
            each.is_whole for each in self.heard.values()
        ):
            self._log("rebuilt", skipped={name: each.skipped for name, each in self.heard.items()})
            self._scheduling.ready.set()

    async def _tick(self) -> Never:
        while True:
            await asyncio.sleep(TICK_S)
            self._scheduling.tick()
