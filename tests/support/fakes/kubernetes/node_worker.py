"""Executes one fake kubelet's commands and renews its Lease.

Commands run in order and are retried on transient errors. The device plugin runs concurrently,
because it may hang.
"""

import asyncio
from collections.abc import Awaitable, Callable
from datetime import datetime
from functools import partial
from typing import Final, Never, assert_never

import msgspec

from springtide.base.clock import Clock
from springtide.edge.cluster import (
    AlreadyExistsError,
    ApiServerError,
    Cluster,
    ClusterUnreachableError,
    ConflictError,
    MetadataPatch,
    NotFoundError,
    ObjectRef,
    ThrottledError,
    node_ref,
    pod_ref,
)
from tests.support.fakes.kubernetes import api_objects, device_plugin
from tests.support.fakes.kubernetes.api_objects import FakeNode
from tests.support.fakes.kubernetes.behavior import (
    HEALTHY,
    NodeBehavior,
    PluginBehavior,
    behavior_for_pod,
)
from tests.support.fakes.kubernetes.heartbeat import Heartbeat
from tests.support.fakes.kubernetes.kubelet import (
    Allocate,
    AllocationFinished,
    BehaviorChanged,
    Event,
    Kubelet,
    Remove,
    ReportPhase,
    TimerFired,
    WakeAt,
    step,
)
from tests.support.fakes.kubernetes.kubelet_client import KubeletClient
from tests.support.fakes.kubernetes.schema import NODE, Node, Pod

INBOX_EVENTS: Final = 10_000
RETRY_S: Final = 0.5
TRANSIENT_ERRORS: Final = (ClusterUnreachableError, ApiServerError, ThrottledError)


class NodeTiming(msgspec.Struct, frozen=True, kw_only=True):
    """Clocks, and the heartbeat and registration intervals."""

    clock: Clock
    now: Callable[[], datetime]
    beat_s: float = 10.0
    report_s: float = 30.0


class NodeWorker:
    """One node. The fleet updates its cache (`seeing`) and feeds its `inbox`."""

    def __init__(
        self, cluster: Cluster, hands: KubeletClient, pace: NodeTiming, fake: FakeNode
    ) -> None:
        self.seeing = device_plugin.PluginCache()
        self.inbox: asyncio.Queue[Event] = asyncio.Queue(INBOX_EVENTS)
        self._cluster = cluster
        self._hands = hands
        self._pace = pace
        self._fake = fake
        self._conduct = HEALTHY
        self._stirred = asyncio.Event()
        self._heartbeat = Heartbeat(cluster, fake.name)

    async def order(self, conduct: NodeBehavior) -> None:
        """Change the node's behavior."""
        self._conduct = conduct
        self._stir()
        await self.inbox.put(BehaviorChanged(conduct))

    def see(self, seen: Node | None) -> None:
        """Update the cached node; None means deleted."""
        self.seeing.node = seen
        if seen is not None and not seen.is_ready:
            self._stir()

    async def join(self) -> None:
        """Register the node, as a kubelet does when it starts."""
        await self._tried(self._register)

    async def run(self) -> Never:
        await self.join()
        async with asyncio.TaskGroup() as group:
            group.create_task(self._repeat(self._beat, self._pace.beat_s))
            group.create_task(self._repeat(self._report, self._pace.report_s))
            await self._drive(group)
        raise AssertionError("a worker works until it is cancelled")

    async def _drive(self, group: asyncio.TaskGroup) -> Never:
        """Feed the kubelet one event at a time."""
        kubelet, wake_s = Kubelet(node=self._fake.name), None
        while True:
            event = await self._next(wake_s)
            now_s = self._pace.clock.monotonic_s()
            kubelet, commands = step(kubelet, event, now_s=now_s)
            wake_s = None
            for command in commands:
                match command:
                    case WakeAt(when_s=when_s):
                        wake_s = when_s
                    case Allocate(pod=pod):
                        await self._admit(pod, group)
                    case ReportPhase() | Remove():
                        await self._tried(partial(self._do, command))
                    case _:
                        assert_never(command)

    async def _next(self, wake_s: float | None) -> Event:
        if wake_s is None:
            return await self.inbox.get()
        left_s = wake_s - self._pace.clock.monotonic_s()
        try:
            async with asyncio.timeout(max(left_s, 0.0)):
                return await self.inbox.get()
        except TimeoutError:
            return TimerFired()

    async def _do(self, command: ReportPhase | Remove) -> None:
        metadata = command.pod.metadata
        target = pod_ref(metadata.namespace, metadata.name, uid=metadata.uid)
        match command:
            case ReportPhase():
                status = api_objects.pod_status(command, when=self._pace.now())
                await self._hands.write_status(target, status)
            case Remove():
                await self._cluster.delete(target, grace_s=0)
            case _:
                assert_never(command)

    async def _admit(self, asked: Pod, group: asyncio.TaskGroup) -> None:
        families = [each.family for each in self._fake.devices]
        if any(each.count(family.resource) for each in asked.all_containers for family in families):
            group.create_task(self._ask_plugin(asked))
        else:
            await self.inbox.put(AllocationFinished(asked.metadata.uid))

    async def _ask_plugin(self, asked: Pod) -> None:
        conduct = await self._speaking(asked)
        await asyncio.sleep(conduct.allocate_s)
        await self.inbox.put(
            AllocationFinished(asked.metadata.uid, await self._given(asked, conduct))
        )

    async def _speaking(self, asked: Pod) -> NodeBehavior:
        """Wait until the plugin is responsive, and return its behavior."""
        while True:
            conduct, stirred = self._conduct, self._stirred
            meant = behavior_for_pod(conduct, asked.metadata.annotations)
            if meant.allocates is not PluginBehavior.SILENT and not meant.is_silent:
                return meant
            await stirred.wait()

    async def _given(self, asked: Pod, conduct: NodeBehavior) -> str:
        """Allocate devices and return the error message, if any."""
        name = self._fake.name
        try:
            if conduct.allocates is PluginBehavior.FAILS:
                await device_plugin.fail(self._cluster, name, self.seeing, asked)
                return "the device plugin has failed as it was told to"
            for each in self._fake.devices:
                await device_plugin.allocate(
                    self._cluster, name, self.seeing, asked, family=each.family
                )
        except (
            device_plugin.AllocationError,
            NotFoundError,
            ConflictError,
            *TRANSIENT_ERRORS,
        ) as fault:
            # As in the real plugin, there is no retry; the kubelet fails the pod.
            return str(fault)
        return ""

    async def _repeat(self, act: Callable[[], Awaitable[None]], every_s: float) -> Never:
        """Run `act` periodically and on wake-ups, unless the node is silent."""
        while True:
            stirred = self._stirred
            if not self._conduct.is_silent:
                await self._tried(act)
            try:
                async with asyncio.timeout(every_s):
                    await stirred.wait()
            except TimeoutError:
                pass

    def _stir(self) -> None:
        """Wake the periodic tasks."""
        self._stirred.set()
        self._stirred = asyncio.Event()

    async def _register(self) -> None:
        now = self._pace.now()
        try:
            await self._hands.create_node(api_objects.node_object(self._fake, when=now))
        except AlreadyExistsError:
            await self._write_status()

    async def _beat(self) -> None:
        """Renew the Lease, and restore the Ready condition if needed."""
        await self._heartbeat.renew(self._pace.now())
        if self.seeing.node is not None and not self.seeing.node.is_ready:
            await self._write_status()

    async def _report(self) -> None:
        """Register devices and respond to the handshake."""
        if not (self._conduct.is_reporting and self._fake.devices):
            return
        seen = self.seeing.node
        if seen is None:
            seen = await self._cluster.read(NODE, self._fake.name)
        when = api_objects.stamp(self._pace.now())
        written = device_plugin.pending_annotations(
            self._fake.devices, seen.metadata.annotations, when=when
        )
        if written:
            await self._cluster.patch(self._target, MetadataPatch(annotations=written))

    async def _write_status(self) -> None:
        status = api_objects.node_status(self._fake, when=self._pace.now())
        await self._hands.write_status(self._target, status)

    @property
    def _target(self) -> ObjectRef:
        return node_ref(self._fake.name)

    async def _tried(self, act: Callable[[], Awaitable[None]]) -> None:
        """Retry transient errors; ignore missing objects and conflicts."""
        while True:
            try:
                return await act()
            except TRANSIENT_ERRORS:
                await asyncio.sleep(RETRY_S)
            except (NotFoundError, ConflictError):
                return None
