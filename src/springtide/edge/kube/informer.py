"""Lists and watches one kind of object until cancelled.

Each watch resumes from the last resource version. An expired version or repeated watch failures
cause a relist. Changes are delivered in order, once each, with backpressure. Objects that cannot be
decoded are reported and skipped. Retries use exponential backoff with jitter.
`NotServedError` means that the kind is not installed, and `ForbiddenError` that it may be.
"""

import asyncio
from contextlib import aclosing, suppress
from typing import Final, Never

import msgspec

from springtide.base.clock import Clock, Rng
from springtide.base.errors import SpringtideError
from springtide.edge.cluster.changes import (
    Added,
    Deleted,
    Interrupted,
    Resumed,
    Skipped,
    Synced,
    Updated,
)
from springtide.edge.cluster.errors import (
    ApiServerError,
    ClusterError,
    ConnectionLostError,
    ForbiddenError,
    GoneError,
    MalformedApiResponseError,
    NotServedError,
    ThrottledError,
    UnauthorizedError,
    WatchStalledError,
)
from springtide.edge.cluster.kinds import TypedResource, WatchScope
from springtide.edge.cluster.port import EventHandler
from springtide.edge.kube.discovery import ApiDiscovery
from springtide.edge.kube.pagination import PAGE_OBJECTS, RESTARTS_MAX, ListPage, iter_pages
from springtide.edge.kube.read_ahead import reading_ahead
from springtide.edge.kube.retry import WAIT_MAX_S, ApiBackoff, Sleep
from springtide.edge.kube.transport import ApiRequest, ApiResponse, ApiTransport, Query
from springtide.edge.kube.version_index import ObjectHeader, VersionDelta, VersionIndex
from springtide.edge.kube.watch import WatchEvent, watch_events

WATCH_S_MIN: Final = 30
"""Watches are short, because only their end shows that a quiet connection still works."""
WATCH_JITTER_S: Final = 8
SILENCE_S_MAX: Final = 44.0
"""Longer than any watch lasts: bookmarks are optional, so a healthy watch may be silent until its end."""
RETRY_AFTER_S_MAX: Final = 120.0
WATCH_FAILURES_MAX: Final = 3
"""Consecutive watch failures that trigger a relist."""
_WATCH_S_SHORTEST: Final = 1.0
_POLL_PAUSE_RATIO: Final = 20
"""A pause between two polls is at least this many times as long as the list took."""


class InformerTiming(msgspec.Struct, frozen=True, kw_only=True):
    """The clock, jitter source, sleep function and idle timeout of an informer."""

    clock: Clock
    rng: Rng
    pause: Sleep = asyncio.sleep
    silence_s_max: float = SILENCE_S_MAX
    backoff_s_max: float = WAIT_MAX_S

    @property
    def backoff(self) -> ApiBackoff:
        """Return the retry backoff."""
        return ApiBackoff(rng=self.rng, pause=self.pause, wait_s_max=self.backoff_s_max)


class _Item(msgspec.Struct, frozen=True, gc=False):
    metadata: ObjectHeader


_ITEM: Final = msgspec.json.Decoder(_Item)
_ITEMS: Final = msgspec.json.Decoder(list[msgspec.Raw])
# Expected decoding errors; anything else is a bug.
_DECODE_ERRORS: Final = (SpringtideError, msgspec.MsgspecError, ValueError, RecursionError)


class Informer[T]:
    """With `poll_s`, a kind that may be listed but not watched is listed again at that interval.

    One that `notices_restore` asks for the server's version whenever its watches have been quiet.
    With `page_bytes`, the pages of a list grow to that size, which takes fewer round trips.
    """

    def __init__(
        self,
        transport: ApiTransport,
        kind: TypedResource[T],
        handler: EventHandler[T],
        *,
        scope: WatchScope,
        timing: InformerTiming,
        poll_s: float = 0.0,
        notices_restore: bool = True,
        page_bytes: int = 0,
    ) -> None:
        self._page_bytes = page_bytes
        self.is_polling = False
        self._poll_s = poll_s
        self._notices_restore = notices_restore
        self._has_watched = False
        self._list_s = 0.0
        self._transport = transport
        self._kind = kind
        self._handler = handler
        self._scope = scope
        self._timing = timing
        self._index = VersionIndex()
        self._api_version_index = 0
        self._last_version = ""
        self._failures = 0
        self._quiet_watches = 0
        self._is_interrupted = False

    @property
    def version(self) -> str:
        """Return the API version in which the kind is read."""
        return self._kind.resource.versions[self._api_version_index]

    @property
    def pause_s(self) -> float:
        """Return the time between two polls, or 0 if the kind is watched."""
        return max(self._poll_s, _POLL_PAUSE_RATIO * self._list_s) if self.is_polling else 0.0

    async def run(self) -> Never:
        """List and watch until cancelled."""
        while True:
            try:
                if not self._last_version:
                    await self.sync()
                await (self._await_poll() if self.is_polling else self._watch())
            except ClusterError as error:
                if self._is_first_watch_forbidden(error):
                    if self._is_interrupted:
                        # The server may be starting. A list that succeeds shows that it has started.
                        self._last_version = ""
                    else:
                        self.is_polling = True
                    continue
                if self._needs_relist(error):
                    self._last_version = ""
                await self._on_failure(error)

    async def sync(self) -> None:
        """Deliver the current objects, from which `run` continues. Raises `ClusterError`."""
        started_s = self._timing.clock.monotonic_s()
        await self._list_served()
        self._list_s = self._timing.clock.monotonic_s() - started_s

    def _is_first_watch_forbidden(self, error: ClusterError) -> bool:
        """Only the first watch tells: an API server that is starting forbids everything for a moment."""
        is_forbidden = isinstance(error, ForbiddenError) and not isinstance(
            error, UnauthorizedError
        )
        is_first_watch = bool(self._last_version) and not self._has_watched
        return is_forbidden and is_first_watch and self._poll_s > 0

    async def _await_poll(self) -> None:
        self._failures = 0
        await self._timing.pause(self.pause_s)
        self._last_version = ""

    def _needs_relist(self, error: ClusterError) -> bool:
        """Return whether to relist. After a connection failure, the watch can resume."""
        keeps_failing = (
            isinstance(error, ApiServerError | WatchStalledError)
            and self._failures >= WATCH_FAILURES_MAX
        )
        return keeps_failing or isinstance(
            error, GoneError | MalformedApiResponseError | NotServedError
        )

    async def _list_served(self) -> None:
        """List the kind in its first served version."""
        resource = self._kind.resource
        try:
            for index in range(len(resource.versions)):
                self._api_version_index = index
                with suppress(NotServedError):
                    return await self._list_with_restarts()
        except UnauthorizedError:
            raise
        except ForbiddenError:
            # Authorization precedes routing, so a kind that is not installed is forbidden too.
            if await ApiDiscovery(self._get, self._timing.backoff).versions(resource):
                raise
        raise NotServedError(f"The API server does not serve {self._path}.")

    async def _list_with_restarts(self) -> None:
        for _ in range(1 + RESTARTS_MAX):
            try:
                return await self._list(page_objects=PAGE_OBJECTS)
            except GoneError:
                continue
        return await self._list(page_objects=0)

    async def _list(self, *, page_objects: int) -> None:
        listed: set[str] = set()
        version = ""
        async with reading_ahead(self._transport.send) as get:
            listing = iter_pages(
                get,
                self._path,
                self._query,
                backoff=self._timing.backoff,
                page_objects=page_objects,
                page_bytes=self._page_bytes,
            )
            async with aclosing(listing):
                async for page, _ in listing:
                    version = page.version
                    await self._process_page(page, listed)
        for key in self._index.missing_from(listed):
            await self._on_deleted(key)
        self._last_version = version
        await self._report_resumed()
        await self._handler(Synced(version))

    async def _process_page(self, page: ListPage, listed: set[str]) -> None:
        for item in self._items(page):
            header = await self._header(item)
            if header is not None:
                key = header.key
                listed.add(key)
                await self._on_object(item, header, key)

    def _items(self, page: ListPage) -> list[msgspec.Raw]:
        try:
            # An empty list may have `items: null`.
            return [] if bytes(page.items) == b"null" else _ITEMS.decode(page.items)
        except msgspec.DecodeError as error:
            raise self._malformed(str(error)) from error

    async def _get(self, path: str, query: Query) -> ApiResponse:
        return await self._transport.send(ApiRequest(method="GET", path=path, query=query))

    async def _watch(self) -> None:
        clock = self._timing.clock
        started_s = clock.monotonic_s()
        is_silent = True
        watch_s = WATCH_S_MIN + self._timing.rng.choice_index(WATCH_JITTER_S)
        query = [
            *self._query,
            ("watch", "1"),
            ("allowWatchBookmarks", "true"),
            ("resourceVersion", self._last_version),
            ("timeoutSeconds", str(watch_s)),
        ]
        batches = watch_events(
            self._transport, self._path, query, silence_s_max=self._timing.silence_s_max
        )
        async with aclosing(batches):
            async for batch in batches:
                self._has_watched = True
                await self._report_resumed()
                for event in batch:
                    is_silent = False
                    await self._on_event(event)
        if is_silent and clock.monotonic_s() - started_s < _WATCH_S_SHORTEST:
            raise ConnectionLostError(
                f"The API server closed the watch of {self._path} immediately. Check its health."
            )
        self._failures = 0
        self._quiet_watches = self._quiet_watches + 1 if is_silent else 0
        if self._notices_restore and self._quiet_watches >= WATCH_FAILURES_MAX:
            self._quiet_watches = 0
            await self._check_last_version()

    async def _check_last_version(self) -> None:
        """Raise `GoneError` if the server is behind: after a restore, its watches are silent."""
        listing = iter_pages(
            self._get, self._path, self._query, backoff=self._timing.backoff, page_objects=1
        )
        async with aclosing(listing):
            page, _ = await anext(listing)
        if _is_old("BOOKMARK", page.version, self._last_version):
            raise GoneError(
                f"The resource version of {self._path} went back to {page.version}. Listing it again."
            )

    async def _on_event(self, event: WatchEvent) -> None:
        header = await self._header(event.object)
        if header is None or _is_old(event.type, header.resource_version, self._last_version):
            return
        match event.type:
            case "ADDED" | "MODIFIED":
                await self._on_object(event.object, header, header.key)
            case "DELETED":
                await self._on_deleted(header.key)
            case "BOOKMARK":
                await self._handler(Synced(header.resource_version))
            case _:
                raise self._malformed(f"unknown event type {event.type}")
        self._last_version = header.resource_version
        self._failures = 0

    async def _on_object(self, item: msgspec.Raw, header: ObjectHeader, key: str) -> None:
        delta = self._index.compare(header, key)
        if delta is VersionDelta.NOTHING:
            return
        if delta is VersionDelta.REPLACED:
            await self._on_deleted(key)
        try:
            record = self._kind.decode(item)
        except _DECODE_ERRORS as error:
            self._index.skip(header, key)
            version = header.resource_version
            await self._handler(Skipped(key=key, version=version, why=str(error)))
            return
        self._index.record(header, key)
        event_type = Updated if delta is VersionDelta.UPDATED else Added
        await self._handler(
            event_type(key=key, uid=header.uid, version=header.resource_version, record=record)
        )

    async def _on_deleted(self, key: str) -> None:
        uid = self._index.forget(key)
        if uid is not None:
            await self._handler(Deleted(key, uid))

    async def _on_failure(self, error: ClusterError) -> None:
        """Report a failure and back off."""
        self._failures += 1
        self._is_interrupted = True
        await self._handler(Interrupted(error, self._failures))
        retry_after_s = (
            error.retry_after_s if isinstance(error, ThrottledError | ApiServerError) else None
        )
        at_least_s = None if retry_after_s is None else min(retry_after_s, RETRY_AFTER_S_MAX)
        await self._timing.backoff.wait(self._failures - 1, at_least_s)

    async def _report_resumed(self) -> None:
        if self._is_interrupted:
            self._is_interrupted = False
            await self._handler(Resumed())

    @property
    def _path(self) -> str:
        return self._kind.resource.path(self.version, self._scope.namespace)

    @property
    def _query(self) -> list[tuple[str, str]]:
        labels = self._scope.labels or self._kind.resource.selector
        selectors = [("labelSelector", labels), ("fieldSelector", self._scope.fields)]
        return [(name, value) for name, value in selectors if value]

    async def _header(self, item: msgspec.Raw) -> ObjectHeader | None:
        """Decode an object's identity, or report the object as skipped."""
        try:
            return _ITEM.decode(item).metadata
        except msgspec.DecodeError as error:
            await self._handler(Skipped(key="", version="", why=str(error)))
            return None

    def _malformed(self, reason: str) -> MalformedApiResponseError:
        return MalformedApiResponseError(
            f"The response for {self._path} is not a Kubernetes object ({reason}). Check that the "
            "kubeconfig points to an API server."
        )


def _is_old(kind: str, version: str, last_version: str) -> bool:
    """Return whether an event is a repeat; numeric versions increase along a watch.

    A deletion may carry its object's last version, and a bookmark may repeat the current one.
    """
    if not (version.isdecimal() and last_version.isdecimal()):
        return False
    behind = int(last_version) - int(version)
    return behind > 0 or (behind == 0 and kind in {"ADDED", "MODIFIED"})
