"""Executes one fake kubelet's commands and renews its Lease.

Commands run in order and are retried on transient errors. The device plugin runs concurrently,
because it may hang.
"""

import asyncio
from collections.abc import Awaitable, Callable
from datetime import datetime
from functools import partial
from itertools import product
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
    PodDeleted,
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
    """One node. The fleet updates its cache and feeds its inbox.

    By pod key, `received` has what Allocate returned for each container, and `admitted_s` the time
    at which the pod's admission was reported. `has_started` means that the node has joined and
    has had its first turn to register its devices.
    """

    def __init__(
        self, cluster: Cluster, client: KubeletClient, timing: NodeTiming, node: FakeNode
    ) -> None:
        self.cache = device_plugin.PluginCache()
        self.inbox: asyncio.Queue[Event] = asyncio.Queue(INBOX_EVENTS)
        self.received: dict[str, dict[str, device_plugin.Grants]] = {}
        self.admitted_s: dict[str, float] = {}
        self.has_started = False
        self._plugin = device_plugin.DevicePlugin(cluster, node.name, self.cache, timing.clock)
        self._plugin_wakeup = asyncio.Event()
        self._cluster = cluster
        self._client = client
        self._timing = timing
        self._node = node
        self._behavior = HEALTHY
        self._wakeup = asyncio.Event()
        self._heartbeat = Heartbeat(cluster, node.name)

    async def set_behavior(self, behavior: NodeBehavior) -> None:
        """Change the node's behavior."""
        self._behavior = behavior
        self._wake()
        self._plugin_wakeup.set()
        await self.inbox.put(BehaviorChanged(behavior))

    async def delete_pod(self, uid: str) -> None:
        self.cache.pods.pop(uid, None)
        self._plugin_wakeup.set()
        await self.inbox.put(PodDeleted(uid))

    def update_node(self, node: Node | None) -> None:
        """Update the cached node; None means deleted."""
        self.cache.node = node
        if node is not None and not node.is_ready:
            self._wake()

    async def join(self) -> None:
        """Register the node, as a kubelet does when it starts."""
        await self._retry(self._register)

    async def run(self) -> Never:
        await self.join()
        async with asyncio.TaskGroup() as group:
            group.create_task(self._repeat(self._send_heartbeat, self._timing.beat_s))
            group.create_task(self._repeat(self._report, self._timing.report_s))
            await self._drive(group)
        raise AssertionError("a worker works until it is cancelled")

    async def _drive(self, group: asyncio.TaskGroup) -> Never:
        """Feed the kubelet one event at a time."""
        slots = {inventory.family.resource: inventory.slots for inventory in self._node.devices}
        kubelet, wake_s = Kubelet(node=self._node.name, slots=slots), None
        while True:
            event = await self._next_event(wake_s)
            now_s = self._timing.clock.monotonic_s()
            kubelet, commands = step(kubelet, event, now_s=now_s)
            wake_s = None
            for command in commands:
                match command:
                    case WakeAt(when_s=when_s):
                        wake_s = when_s
                    case Allocate(pod=pod):
                        await self._admit(pod, group)
                    case ReportPhase() | Remove():
                        await self._retry(partial(self._execute, command))
                    case _:
                        assert_never(command)

    async def _next_event(self, wake_s: float | None) -> Event:
        if wake_s is None:
            return await self.inbox.get()
        remaining_s = wake_s - self._timing.clock.monotonic_s()
        try:
            async with asyncio.timeout(max(remaining_s, 0.0)):
                return await self.inbox.get()
        except TimeoutError:
            return TimerFired()

    async def _execute(self, command: ReportPhase | Remove) -> None:
        metadata = command.pod.metadata
        target = pod_ref(metadata.namespace, metadata.name, uid=metadata.uid)
        match command:
            case ReportPhase():
                status = api_objects.pod_status(command, when=self._timing.now())
                await self._client.write_status(target, status)
                if command.is_first and not command.reason:
                    self.admitted_s[command.pod.key] = self._timing.clock.monotonic_s()
            case Remove():
                await self._cluster.delete(target, grace_s=0)
            case _:
                assert_never(command)

    async def _admit(self, pod: Pod, group: asyncio.TaskGroup) -> None:
        families = [inventory.family for inventory in self._node.devices]
        if any(
            container.count(family.resource)
            for container in pod.all_containers
            for family in families
        ):
            group.create_task(self._call_plugin(pod))
        else:
            await self.inbox.put(AllocationFinished(pod.metadata.uid))

    async def _call_plugin(self, pod: Pod) -> None:
        error = ""
        received: dict[str, device_plugin.Grants] = {}
        try:
            for container, inventory in product(pod.all_containers, self._node.devices):
                if count := container.count(inventory.family.resource):
                    grants = await self._allocate(pod, inventory.family, count)
                    received[container.name] = received.get(container.name, ()) + grants
            self.received[pod.key] = received
        except (
            device_plugin.AllocationError,
            NotFoundError,
            ConflictError,
            *TRANSIENT_ERRORS,
        ) as failure:
            # As in the real plugin, there is no retry; the kubelet fails the pod.
            error = f"rpc error: code = Unknown desc = {failure}"
        await self.inbox.put(AllocationFinished(pod.metadata.uid, error))

    async def _allocate(
        self, pod: Pod, family: device_plugin.Family, count: int
    ) -> device_plugin.Grants:
        """Call Allocate once the plugin responds. A pod's own behavior ends with the pod."""
        while True:
            annotations = pod.metadata.annotations if pod.metadata.uid in self.cache.pods else {}
            behavior = behavior_for_pod(self._behavior, annotations)
            if behavior.allocates is not PluginBehavior.SILENT and not behavior.is_silent:
                break
            self._plugin_wakeup.clear()
            await self._plugin_wakeup.wait()
        await asyncio.sleep(behavior.allocate_s)
        self._plugin.limiter.qps = behavior.plugin_qps
        return await self._plugin.allocate(
            family, count, fails=behavior.allocates is PluginBehavior.FAILS
        )

    async def _repeat(self, action: Callable[[], Awaitable[None]], interval_s: float) -> Never:
        """Run `action` periodically and on wake-ups, unless the node is silent."""
        while True:
            wakeup = self._wakeup
            if not self._behavior.is_silent:
                await self._retry(action)
            try:
                async with asyncio.timeout(interval_s):
                    await wakeup.wait()
            except TimeoutError:
                pass

    def _wake(self) -> None:
        """Wake the periodic tasks."""
        self._wakeup.set()
        self._wakeup = asyncio.Event()

    async def _register(self) -> None:
        now = self._timing.now()
        try:
            await self._client.create_node(api_objects.node_object(self._node, when=now))
        except AlreadyExistsError:
            await self._write_status()

    async def _send_heartbeat(self) -> None:
        """Renew the Lease, and restore the Ready condition if needed."""
        await self._heartbeat.renew(self._timing.now())
        if self.cache.node is not None and not self.cache.node.is_ready:
            await self._write_status()

    async def _report(self) -> None:
        """Register devices and respond to the handshake."""
        if self._behavior.is_reporting and self._node.devices:
            await self._annotate()
        self.has_started = True

    async def _annotate(self) -> None:
        node = self.cache.node
        if node is None:
            node = await self._cluster.read(NODE, self._node.name)
        when = api_objects.format_time(self._timing.now())
        updates = device_plugin.pending_annotations(
            self._node.devices, node.metadata.annotations, when=when
        )
        if updates:
            await self._cluster.patch(self._target, MetadataPatch(annotations=updates))

    async def _write_status(self) -> None:
        status = api_objects.node_status(self._node, when=self._timing.now())
        await self._client.write_status(self._target, status)

    @property
    def _target(self) -> ObjectRef:
        return node_ref(self._node.name)

    async def _retry(self, action: Callable[[], Awaitable[None]]) -> None:
        """Retry transient errors; ignore missing objects and conflicts."""
        while True:
            try:
                return await action()
            except TRANSIENT_ERRORS:
                await asyncio.sleep(RETRY_S)
            except NotFoundError, ConflictError:
                return None
