"""Watches the store's objects and reconciles this member's pod.

The status is also read periodically, because a stalled watch could go unnoticed for minutes. After
an interruption the ConfigMaps and the Lease are reread, so no stale data is emitted while the
watches catch up.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final, Never

import msgspec

from springtide.edge.cluster import (
    CONFIG_MAP,
    LEASE,
    Added,
    Cluster,
    InformerEvent,
    Interrupted,
    TypedResource,
    Updated,
    WatchScope,
)
from springtide.model.config_map import ConfigMap
from springtide.model.lease import Lease
from springtide.replicas.store.errors import StoreFault
from springtide.replicas.store.kubernetes.config import KubernetesStoreConfig
from springtide.replicas.store.kubernetes.errors import translate_errors
from springtide.replicas.store.kubernetes.lock import FencedLeaseLock
from springtide.replicas.store.kubernetes.notifier import KubernetesNotifier
from springtide.replicas.store.kubernetes.own_pod import OwnPod, pod_kind
from springtide.replicas.store.kubernetes.records import RecordsMap
from springtide.replicas.store.kubernetes.status import StatusMap
from springtide.replicas.store.kubernetes.timing import KubernetesStoreTiming
from springtide.replicas.store.kubernetes.values import ValuesMap
from springtide.replicas.store.kubernetes.watch_cache import (
    CachedConfigMap,
    KubernetesWatchCache,
    WatchedResource,
)
from springtide.replicas.store.port import MEMBERS_S_MIN
from springtide.replicas.store.watched_folders import WatchedFolders
from springtide.replicas.wire.pods import ReplicaPod

WAIT_S_MIN: Final = 0.001
"""Avoids a busy loop when timers fire slightly early."""


class StoreObjects(msgspec.Struct, frozen=True, kw_only=True):
    own_pod: OwnPod
    status: StatusMap
    records: RecordsMap
    lock: FencedLeaseLock
    values: ValuesMap
    watched: WatchedFolders


class KubernetesWatcher:
    def __init__(
        self,
        cluster: Cluster,
        config: KubernetesStoreConfig,
        *,
        objects: StoreObjects,
        cache: KubernetesWatchCache,
        notifier: KubernetesNotifier,
        timing: KubernetesStoreTiming,
    ) -> None:
        self._cluster = cluster
        self._config = config
        self._objects = objects
        self._cache = cache
        self._notifier = notifier
        self._timing = timing
        self._changed = asyncio.Event()
        self._resync = asyncio.Event()

    async def run(self) -> Never:
        config, cache = self._config, self._cache
        status, records = config.named(config.status.name), config.named(config.records.name)
        async with asyncio.TaskGroup() as group:
            for work in (
                self._watch(WatchedResource.PODS, pod_kind(config), self._on_pod, config.pods),
                self._watch(WatchedResource.STATUS, CONFIG_MAP, cache.status.on_event, status),
                self._watch(WatchedResource.RECORDS, CONFIG_MAP, cache.records.on_event, records),
                self._watch(
                    WatchedResource.LOCK, LEASE, self._on_lease, config.named(config.names.lock)
                ),
                self._watch_values(),
                self._watch_folders(),
                self._notify(),
                self._confirm(),
                self._publish(),
            ):
                group.create_task(work)
        raise AssertionError("the watches never return")

    async def _watch[T](
        self,
        resource: WatchedResource,
        kind: TypedResource[T],
        handle: Callable[[InformerEvent[T]], None],
        scope: WatchScope,
    ) -> Never:
        async def deliver(event: InformerEvent[T]) -> None:
            handle(event)
            if self._cache.track(resource, event):
                self._resync.set()
            if isinstance(event, Interrupted):
                self._notifier.on_unavailable(str(event.fault))
            self._changed.set()

        await self._cluster.follow(kind, deliver, scope=scope)

    async def _watch_values(self) -> Never:
        """Watch the values ConfigMap once any folder is requested."""
        await self._objects.watched.wait_for_change(frozenset())
        cache, scope = self._cache, self._config.named(self._config.values.name)
        cache.require_values()
        await self._watch(WatchedResource.VALUES, CONFIG_MAP, cache.values.on_event, scope)

    async def _watch_folders(self) -> Never:
        watched, folders = self._objects.watched, self._objects.watched.folders
        while True:
            await watched.wait_for_change(folders)
            folders = watched.folders
            self._changed.set()

    def _on_pod(self, event: InformerEvent[ReplicaPod]) -> None:
        self._cache.on_pod(event)
        if isinstance(event, Added | Updated):
            self._objects.own_pod.on_pod(event.record)

    def _on_lease(self, event: InformerEvent[Lease]) -> None:
        self._cache.on_lease(event, self._timing.now_s())

    async def _notify(self) -> Never:
        while True:
            next_s = self._notifier.emit(self._timing.now_s())
            await self._wait(self._changed, next_s)

    async def _confirm(self) -> Never:
        """Reread the status periodically, and everything after the watches recover."""
        timing, cache = self._timing, self._cache
        while True:
            needs_resync = await self._wait(self._resync, timing.now_s() + timing.confirm_delay_s)
            if needs_resync:
                # Let resumed watches deliver missed events first.
                await timing.pause(MEMBERS_S_MIN)
            while cache.is_valid and not await self._try_confirm(is_resync=needs_resync):
                needs_resync = True
                await timing.sleep_before_retry()

    async def _try_confirm(self, *, is_resync: bool) -> bool:
        error = await self._attempt(self._read_all if is_resync else self._read_status)
        if error:
            self._notifier.on_unavailable(error)
        else:
            self._notifier.confirm(self._timing.now_s())
        self._changed.set()
        return not error

    async def _read_status(self) -> None:
        await _refresh(self._cache.status, self._objects.status.read)

    async def _read_all(self) -> None:
        await self._read_status()
        await _refresh(self._cache.records, self._objects.records.read)
        if self._cache.has_values:
            await _refresh(self._cache.values, self._objects.values.read)
        await self._objects.lock.read()

    async def _publish(self) -> Never:
        """Restore this pod's labels and annotation whenever they drift."""
        own_pod = self._objects.own_pod
        while True:
            await own_pod.needs_patch.wait()
            own_pod.needs_patch.clear()
            if await self._attempt(own_pod.publish):
                own_pod.needs_patch.set()
            await self._timing.sleep_before_retry()

    async def _attempt(self, work: Callable[[], Awaitable[None]]) -> str:
        """Run `work` with a timeout; return its error message, or an empty string."""
        timeout_s = self._timing.request_timeout_s
        try:
            async with asyncio.timeout(timeout_s):
                with translate_errors():
                    await work()
        except StoreFault as error:
            return str(error)
        except TimeoutError:
            return f"The API server timed out after {timeout_s:g} s."
        return ""

    async def _wait(self, event: asyncio.Event, until_s: float | None) -> bool:
        """Wait for the event until the deadline; return whether it was set."""
        remaining_s = None if until_s is None else max(WAIT_S_MIN, until_s - self._timing.now_s())
        try:
            async with asyncio.timeout(remaining_s):
                await event.wait()
        except TimeoutError:
            return False
        event.clear()
        return True


async def _refresh(
    cached: CachedConfigMap, read: Callable[[], Awaitable[ConfigMap | None]]
) -> None:
    changes = cached.changes
    cached.apply_read(await read(), changes_before=changes)
