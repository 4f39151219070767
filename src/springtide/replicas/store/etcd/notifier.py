"""Turns changes in the watch cache into deduplicated store events."""

import asyncio

from springtide.replicas.store.etcd.watch_cache import CacheSection, EtcdWatchCache
from springtide.replicas.store.events import (
    Confirmed,
    StatusRead,
    StoreEvent,
    StoreUnavailable,
    ValuesRead,
)
from springtide.replicas.store.port import StoreEventHandler

_NO_STATUS = StatusRead(status=None)
_NO_VALUES = ValuesRead({})


class EtcdNotifier:
    def __init__(
        self, mirror: EtcdWatchCache, deliver: StoreEventHandler, *, gather_s: float
    ) -> None:
        self._cache = mirror
        self._deliver = deliver
        self._gather_s = gather_s
        self._emitted: dict[CacheSection, StoreEvent] = {CacheSection.VALUES: _NO_VALUES}
        self._due: asyncio.TimerHandle | None = None
        self._is_unavailable = False

    def close(self) -> None:
        if self._due is not None:
            self._due.cancel()
            self._due = None

    def away(self, why: str) -> None:
        """Report an outage once. The full state is emitted again after it."""
        self.close()
        if not self._is_unavailable:
            self._is_unavailable, self._emitted = True, {CacheSection.VALUES: _NO_VALUES}
            self._deliver(StoreUnavailable(why))

    def lost(self) -> None:
        """Emit an absent status after etcd lost its data."""
        self._notify(CacheSection.STATUS, _NO_STATUS)

    def confirmed(self) -> None:
        """Emit pending changes, followed by `Confirmed`."""
        self.close()
        self._is_unavailable = False
        for part in CacheSection:
            self._notify(part, self._now(part))
        self._deliver(Confirmed())

    def changed(self, parts: set[CacheSection]) -> None:
        """Emit the changed sections. Member changes are batched."""
        if CacheSection.RECORDS in parts:
            # A record must not be compared with an older list of members.
            self._notify(CacheSection.MEMBERS, self._now(CacheSection.MEMBERS))
        for part in CacheSection:
            if part in parts and part is not CacheSection.MEMBERS:
                self._notify(part, self._now(part))
        if CacheSection.MEMBERS in parts and self._due is None:
            loop = asyncio.get_running_loop()
            self._due = loop.call_later(self._gather_s, self._gathered)

    def _gathered(self) -> None:
        self._due = None
        self._notify(CacheSection.MEMBERS, self._now(CacheSection.MEMBERS))

    def _now(self, part: CacheSection) -> StoreEvent:
        match part:
            case CacheSection.STATUS:
                return self._cache.status
            case CacheSection.MEMBERS:
                return self._cache.members
            case CacheSection.RECORDS:
                return self._cache.records
            case CacheSection.LOCK:
                return self._cache.lock
            case CacheSection.NUMBERS:
                return self._cache.numbers
            case CacheSection.VALUES:
                return self._cache.values

    def _notify(self, part: CacheSection, event: StoreEvent) -> None:
        if self._emitted.get(part) != event:
            self._emitted[part] = event
            self._deliver(event)
