"""Watches the store's objects and reconciles this member's pod.

The status is also read periodically, because a stalled watch could go unnoticed for minutes. After
an interruption the ConfigMaps and the Lease are reread, so no stale data is emitted while the
watches catch up.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final, Never, TypeVar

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

T = TypeVar("T")

WAIT_S_MIN: Final = 0.001
"""Avoids a busy loop when timers fire slightly early."""


class StoreObjects(msgspec.Struct, frozen=True, kw_only=True):
    seat: OwnPod
    status: StatusMap
    records: RecordsMap
    lock: FencedLeaseLock
    values: ValuesMap
    looking: WatchedFolders


class KubernetesWatcher:
    def __init__(
        self,
        cluster: Cluster,
        access: KubernetesStoreConfig,
        *,
        shared: StoreObjects,
        hearing: KubernetesWatchCache,
        telling: KubernetesNotifier,
        pace: KubernetesStoreTiming,
    ) -> None:
        self._cluster = cluster
        self._config = access
        self._shared = shared
        self._cache = hearing
        self._notifier = telling
        self._timing = pace
        self._changed = asyncio.Event()
        self._resync = asyncio.Event()

    async def run(self) -> Never:
        access, cache = self._config, self._cache
        status, records = access.named(access.status.name), access.named(access.records.name)
        async with asyncio.TaskGroup() as group:
            for work in (
                self._follow(WatchedResource.PODS, pod_kind(access), self._on_pod, access.pods),
                self._follow(WatchedResource.STATUS, CONFIG_MAP, cache.status.hear, status),
                self._follow(WatchedResource.RECORDS, CONFIG_MAP, cache.records.hear, records),
                self._follow(
                    WatchedResource.LOCK, LEASE, self._on_lease, access.named(access.names.lock)
                ),
                self._follow_values(),
                self._watch_folders(),
                self._notify(),
                self._confirm(),
                self._publish(),
            ):
                group.create_task(work)
        raise AssertionError("the watches never return")

    async def _follow(
        self,
        stream: WatchedResource,
        kind: TypedResource[T],
        handle: Callable[[InformerEvent[T]], None],
        scope: WatchScope,
    ) -> Never:
        async def deliver(change: InformerEvent[T]) -> None:
            handle(change)
            if self._cache.note(stream, change):
                self._resync.set()
            if isinstance(change, Interrupted):
                self._notifier.away(str(change.fault))
            self._changed.set()

        await self._cluster.follow(kind, deliver, scope=scope)

    async def _follow_values(self) -> Never:
        """Watch the values ConfigMap once any folder is requested."""
        await self._shared.looking.until_other(frozenset())
        cache, scope = self._cache, self._config.named(self._config.values.name)
        cache.want_values()
        await self._follow(WatchedResource.VALUES, CONFIG_MAP, cache.values.hear, scope)

    async def _watch_folders(self) -> Never:
        watched, folders = self._shared.looking, self._shared.looking.folders
        while True:
            await watched.until_other(folders)
            folders = watched.folders
            self._changed.set()

    def _on_pod(self, change: InformerEvent[ReplicaPod]) -> None:
        self._cache.hear_pod(change)
        if isinstance(change, Added | Updated):
            self._shared.seat.see(change.record)

    def _on_lease(self, change: InformerEvent[Lease]) -> None:
        self._cache.hear_lock(change, self._timing.now_s())

    async def _notify(self) -> Never:
        while True:
            again_s = self._notifier.tell(self._timing.now_s())
            await self._wait(self._changed, again_s)

    async def _confirm(self) -> Never:
        """Reread the status periodically, and everything after the watches recover."""
        timing, cache = self._timing, self._cache
        while True:
            needs_resync = await self._wait(self._resync, timing.now_s() + timing.confirm_again_s)
            if needs_resync:
                # Let resumed watches deliver missed events first.
                await timing.pause(MEMBERS_S_MIN)
            while cache.is_whole and not await self._is_confirmed(all_of_it=needs_resync):
                needs_resync = True
                await timing.before_again()

    async def _is_confirmed(self, *, all_of_it: bool) -> bool:
        why = await self._attempt(self._read_all if all_of_it else self._read_status)
        if why:
            self._notifier.away(why)
        else:
            self._notifier.confirm(self._timing.now_s())
            self._changed.set()
        return not why

    async def _read_status(self) -> None:
        await _refresh(self._cache.status, self._shared.status.read)

    async def _read_all(self) -> None:
        await self._read_status()
        await _refresh(self._cache.records, self._shared.records.read)
        if self._cache.has_values:
            await _refresh(self._cache.values, self._shared.values.read)
        await self._shared.lock.read()

    async def _publish(self) -> Never:
        """Restore this pod's labels and annotation whenever they drift."""
        own_pod = self._shared.seat
        while True:
            await own_pod.due.wait()
            own_pod.due.clear()
            if await self._attempt(own_pod.publish):
                own_pod.due.set()
            await self._timing.before_again()

    async def _attempt(self, work: Callable[[], Awaitable[None]]) -> str:
        """Run `work` with a timeout; return its error message, or an empty string."""
        limit_s = self._timing.answer_s_max
        try:
            async with asyncio.timeout(limit_s):
                with translate_errors():
                    await work()
        except StoreFault as error:
            return str(error)
        except TimeoutError:
            return f"The API server timed out after {limit_s:g} s."
        return ""

    async def _wait(self, event: asyncio.Event, until_s: float | None) -> bool:
        """Wait for the event until the deadline; return whether it was set."""
        left_s = None if until_s is None else max(WAIT_S_MIN, until_s - self._timing.now_s())
        try:
            async with asyncio.timeout(left_s):
                await event.wait()
        except TimeoutError:
            return False
        event.clear()
        return True


async def _refresh(copy: CachedConfigMap, read: Callable[[], Awaitable[ConfigMap | None]]) -> None:
    changes = copy.changes
    copy.read(await read(), changes_before=changes)
