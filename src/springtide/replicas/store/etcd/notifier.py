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
        self._mirror = mirror
        self._deliver = deliver
        self._gather_s = gather_s
        self._told: dict[CacheSection, StoreEvent] = {CacheSection.VALUES: _NO_VALUES}
        self._due: asyncio.TimerHandle | None = None
        self._is_away = False

    def close(self) -> None:
        if self._due is not None:
            self._due.cancel()
            self._due = None

    def away(self, why: str) -> None:
        """Report an outage once. The full state is emitted again after it."""
        self.close()
        if not self._is_away:
            self._is_away, self._told = True, {CacheSection.VALUES: _NO_VALUES}
            self._deliver(StoreUnavailable(why))

    def lost(self) -> None:
        """Emit an absent status after etcd lost its data."""
        self._tell(CacheSection.STATUS, _NO_STATUS)

    def confirmed(self) -> None:
        """Emit pending changes, followed by `Confirmed`."""
        self.close()
        self._is_away = False
        for part in CacheSection:
            self._tell(part, self._now(part))
        self._deliver(Confirmed())

    def changed(self, parts: set[CacheSection]) -> None:
        """Emit the changed sections. Member changes are batched."""
        if CacheSection.RECORDS in parts:
            # A record must not be compared with an older list of members.
            self._tell(CacheSection.MEMBERS, self._now(CacheSection.MEMBERS))
        for part in CacheSection:
            if part in parts and part is not CacheSection.MEMBERS:
                self._tell(part, self._now(part))
        if CacheSection.MEMBERS in parts and self._due is None:
            loop = asyncio.get_running_loop()
            self._due = loop.call_later(self._gather_s, self._gathered)

    def _gathered(self) -> None:
        self._due = None
        self._tell(CacheSection.MEMBERS, self._now(CacheSection.MEMBERS))

    def _now(self, part: CacheSection) -> StoreEvent:
        match part:
            case CacheSection.STATUS:
                return self._mirror.status
            case CacheSection.MEMBERS:
                return self._mirror.members
            case CacheSection.RECORDS:
                return self._mirror.records
            case CacheSection.LOCK:
                return self._mirror.lock
            case CacheSection.NUMBERS:
                return self._mirror.numbers
            case CacheSection.VALUES:
                return self._mirror.values

    def _tell(self, part: CacheSection, event: StoreEvent) -> None:
        if self._told.get(part) != event:
            self._told[part] = event
            self._deliver(event)
