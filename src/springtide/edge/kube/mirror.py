"""A copy of a cluster's objects as JSON, which watches keep current."""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from springtide.base.clock import WallClock
from springtide.base.formatting import format_age, join_truncated
from springtide.edge.cluster.changes import (
    Added,
    Deleted,
    InformerEvent,
    Interrupted,
    Resumed,
    Synced,
    Updated,
)
from springtide.edge.cluster.errors import (
    ClusterError,
    ForbiddenError,
    NotServedError,
    UnauthorizedError,
)
from springtide.edge.cluster.kinds import TypedResource, WatchScope, raw
from springtide.edge.kube.connection import KubeConnection
from springtide.edge.kube.discovery import ApiDiscovery
from springtide.edge.kube.dump import ClusterDump, essential_message, is_unserved
from springtide.edge.kube.factory import machine_timing
from springtide.edge.kube.informer import Informer
from springtide.edge.kube.pagination import PAGE_BYTES, PAGE_OBJECTS
from springtide.edge.kube.request_limit import RequestLimit
from springtide.edge.kube.session import ClusterSession
from springtide.edge.machine import MachineWallClock
from springtide.wire.k8s.api_resources import EVENTS, ApiResource
from springtide.wire.k8s.watched_objects import Objects
from springtide.wire.source import InputSource

POLL_S: Final = 10.0
"""How often a kind is listed if the user may not watch it."""
BACKOFF_S_MAX: Final = 4.0
"""Somebody is waiting, so a server that is back must be noticed soon."""

Select = Callable[[ApiResource, Objects], Iterable[bytes] | None]
"""Returns those objects of a resource that are wanted, or None to leave it out."""


class ObjectChange(NamedTuple):
    """A new object has no `before`, and a deleted one no `after`."""

    resource: ApiResource
    namespace: str
    name: str
    uid: str
    before: bytes | None
    after: bytes | None


class ObjectMirror:
    """The owner must `aclose` it before the connection. `on_change` may be set at any time.

    `unread` has why a resource is left out, and `interrupted` why one is out of date.
    If it `retries`, a resource that is not essential is left out only until its list succeeds.
    """

    def __init__(self, *, retries: bool = False) -> None:
        self._retries = retries
        self._retried: dict[ApiResource, Informer[bytes]] = {}
        self.on_change: Callable[[ObjectChange], None] = lambda _: None
        self._clock: WallClock = MachineWallClock()
        self._timing = replace(machine_timing(), backoff_s_max=BACKOFF_S_MAX)
        self._name = ""
        self._informers: dict[ApiResource, Informer[bytes]] = {}
        self._objects: dict[ApiResource, dict[str, dict[str, bytes]]] = {}
        self.unread: dict[ApiResource, ClusterError] = {}
        self.interrupted: dict[ApiResource, ClusterError] = {}
        self._tasks: list[asyncio.Task[object]] = []

    @property
    def interruption(self) -> ClusterError | None:
        """Return why some kind is out of date, if any is."""
        return next(iter(self.interrupted.values()), None)

    @property
    def polled(self) -> dict[ApiResource, float]:
        """Return the seconds between two lists, for the resources that may not be watched."""
        return {api: item.pause_s for api, item in self._informers.items() if item.is_polling}

    def polling_notes(self) -> list[str]:
        if not (polled := self.polled):
            return []
        names = join_truncated(list(dict.fromkeys(resource.name for resource in polled)))
        every = format_age(min(polled.values()))
        return [f"You may not watch {names}, so they are listed every {every}."]

    def now_s(self) -> float:
        """Return the API server's time."""
        return self._clock.unix_s()

    def has_objects(self, kind: str) -> bool:
        return any(self._objects[api] for api in self._informers if api.kind == kind)

    def find(self, group: str, kind: str, namespace: str, name: str) -> bytes | None:
        for api, objects in self._objects.items():
            if (api.group, api.kind) == (group, kind) and name in objects.get(namespace, ()):
                return objects[namespace][name]
        return None

    async def follow(self, connection: KubeConnection, resources: Sequence[ApiResource]) -> None:
        """List these resources, and follow those that can be read. Raises `ClusterError`.

        As for `dump_cluster`, a forbidden resource is an error only if it is essential.
        """
        self._name, self._clock = connection.name, connection.clock
        limit = RequestLimit(connection)
        discovery = ApiDiscovery(limit.get, self._timing.backoff)
        informers: dict[ApiResource, Informer[bytes] | ClusterError] = {}

        async def read(resource: ApiResource) -> None:
            informers[resource] = await self._listed(limit, discovery, resource)

        try:
            async with asyncio.TaskGroup() as group:
                for resource in resources:
                    group.create_task(read(resource))
        except ExceptionGroup as errors:
            for resource in resources:
                self._objects.pop(resource, None)
            first = errors.exceptions[0]
            raise first from first.__cause__
        for resource in resources:
            self._follow(resource, informers[resource])

    def check(self) -> None:
        """Raise the error of an informer that has ended, which it does only by a bug."""
        for task in self._tasks:
            if task.done():
                task.result()

    def dump(self, select: Select | None = None) -> ClusterDump:
        """Return the objects as a list of the whole cluster would, or only some of them."""
        listed, sources = [], []
        for resource in self._informers:
            objects = self._objects[resource]
            items = select(resource, objects) if select else self.in_listed_order(objects)
            if items is not None:
                listed.append(resource)
                sources += self.pages(resource, list(items))
        unserved = tuple(api for api, error in self.unread.items() if is_unserved(api, error))
        denied = (
            api for api, error in self.unread.items() if not isinstance(error, NotServedError)
        )
        return ClusterDump(
            name=self._name,
            read_at_s=self.now_s(),
            sources=tuple(sources),
            listed=tuple(listed),
            denied=tuple(api for api in denied if api not in unserved),
            unserved=unserved,
        )

    def pages(self, resource: ApiResource, items: Sequence[bytes]) -> list[InputSource]:
        """Return some objects of a resource as the pages of its list."""
        version = f"{resource.group}/{self._informers[resource].version}".removeprefix("/")
        head = f'{{"kind":"{resource.kind}List","apiVersion":"{version}","items":['.encode()
        name = self.source_name(resource)
        return [
            InputSource(name, b"%b%b]}" % (head, b",".join(items[start : start + PAGE_OBJECTS])))
            for start in range(0, max(len(items), 1), PAGE_OBJECTS)
        ]

    def source_name(self, resource: ApiResource) -> str:
        return f"cluster {self._name}, {resource.name}"

    @staticmethod
    def in_listed_order(objects: Objects) -> list[bytes]:
        """The order of the objects breaks ties, which must not depend on when they changed."""
        return [data for _, named in sorted(objects.items()) for _, data in sorted(named.items())]

    async def aclose(self) -> None:
        for task in self._tasks:
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks)

    async def _listed(
        self, limit: RequestLimit, discovery: ApiDiscovery, resource: ApiResource
    ) -> Informer[bytes] | ClusterError:
        """Return an informer that has listed the resource, or why the cluster is read without it."""
        informer = None
        try:
            versions = await discovery.versions(resource)
            if not versions:
                return NotServedError(f"The cluster does not serve {resource.name}.")
            informer = Informer(
                limit,
                TypedResource(replace(resource, versions=versions), raw),
                partial(self._receive, resource),
                scope=WatchScope(namespace=resource.namespace, fields=resource.field_selector),
                timing=self._timing,
                poll_s=POLL_S,
                # Most kinds are always quiet, and each check is a list.
                notices_restore=resource.is_essential,
                page_bytes=PAGE_BYTES,
            )
            self._objects[resource] = defaultdict(dict)
            await informer.sync()
        except ClusterError as error:
            is_unreadable = isinstance(error, ForbiddenError | NotServedError)
            is_unreadable &= not isinstance(error, UnauthorizedError)
            if resource.is_essential and is_unreadable and isinstance(error, ForbiddenError):
                raise ForbiddenError(essential_message(resource, error)) from error
            may_pass = not isinstance(error, ForbiddenError | NotServedError)
            if informer and self._retries and may_pass and not resource.is_essential:
                self._retried[resource], self.interrupted[resource] = informer, error
                return error
            # No cache serves events, so their list may fail where all others work.
            may_fail = resource.kind == EVENTS.kind or is_unserved(resource, error)
            if resource.is_essential or not (is_unreadable or may_fail):
                raise
            return error
        return informer

    def _follow(self, resource: ApiResource, informer: Informer[bytes] | ClusterError) -> None:
        if isinstance(informer, ClusterError):
            self.unread[resource] = informer
            if retried := self._retried.get(resource):
                self._tasks.append(asyncio.create_task(retried.run()))
        else:
            self._informers[resource] = informer
            self._tasks.append(asyncio.create_task(informer.run()))

    async def _receive(self, resource: ApiResource, event: InformerEvent[bytes]) -> None:
        match event:
            case Interrupted(fault=NotServedError()) if resource.is_optional:
                # Its CRD has been removed, which is no outage.
                self.interrupted.pop(resource, None)
            case Interrupted(fault=error):
                self.interrupted[resource] = error
            case Resumed():
                self.interrupted.pop(resource, None)
            case Synced() if resource in self._retried:
                self._informers[resource] = self._retried.pop(resource)
                self.interrupted.pop(resource, None)
                del self.unread[resource]
            case Added() | Updated() | Deleted():
                namespace, _, name = event.key.rpartition("/")
                by_namespace = self._objects[resource]
                before = by_namespace[namespace].pop(name, None)
                after = None if isinstance(event, Deleted) else event.record
                if after is not None:
                    by_namespace[namespace][name] = after
                elif not by_namespace[namespace]:
                    del by_namespace[namespace]
                self.on_change(ObjectChange(resource, namespace, name, event.uid, before, after))
            case _:
                pass


class ClusterMirror(ObjectMirror):
    """The mirror of a synchronous command, which must `close` it before the session.

    The watches advance only during `pause`. So nothing changes while the caller works, and Ctrl-C
    interrupts that work at once.
    """

    def __init__(self, session: ClusterSession) -> None:
        super().__init__()
        self._session = session

    def add(self, resources: Sequence[ApiResource]) -> None:
        self._session.run(lambda connection: self.follow(connection, resources))

    def pause(self, seconds: float) -> None:
        """Receive changes for this long."""
        self._session.run(lambda _: asyncio.sleep(seconds))
        self.check()

    def close(self) -> None:
        if self._tasks:
            self._session.run(lambda _: self.aclose())
