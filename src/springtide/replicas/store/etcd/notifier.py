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
        self, cache: EtcdWatchCache, deliver: StoreEventHandler, *, batch_s: float
    ) -> None:
        self._cache = cache
        self._deliver = deliver
        self._batch_s = batch_s
        self._emitted: dict[CacheSection, StoreEvent] = {CacheSection.VALUES: _NO_VALUES}
        self._batch_timer: asyncio.TimerHandle | None = None
        self._is_unavailable = False

    def close(self) -> None:
        if self._batch_timer is not None:
            self._batch_timer.cancel()
            self._batch_timer = None

    def on_unavailable(self, reason: str) -> None:
        """Report an outage once. The full state is emitted again after it."""
        self.close()
        if not self._is_unavailable:
            self._is_unavailable, self._emitted = True, {CacheSection.VALUES: _NO_VALUES}
            self._deliver(StoreUnavailable(reason))

    def on_data_loss(self) -> None:
        """Emit an absent status after etcd lost its data."""
        self._notify(CacheSection.STATUS, _NO_STATUS)

    def confirm(self) -> None:
        """Emit pending changes, followed by `Confirmed`."""
        self.close()
        self._is_unavailable = False
        for section in CacheSection:
            self._notify(section, self._current(section))
        self._deliver(Confirmed())

    def on_change(self, sections: set[CacheSection]) -> None:
        """Emit the changed sections. Member changes are batched."""
        if CacheSection.RECORDS in sections:
            # A record must not be compared with an older list of members.
            self._notify(CacheSection.MEMBERS, self._current(CacheSection.MEMBERS))
        for section in CacheSection:
            if section in sections and section is not CacheSection.MEMBERS:
                self._notify(section, self._current(section))
        if CacheSection.MEMBERS in sections and self._batch_timer is None:
            loop = asyncio.get_running_loop()
            self._batch_timer = loop.call_later(self._batch_s, self._flush_members)

    def _flush_members(self) -> None:
        self._batch_timer = None
        self._notify(CacheSection.MEMBERS, self._current(CacheSection.MEMBERS))

    def _current(self, section: CacheSection) -> StoreEvent:
        match section:
            case CacheSection.STATUS:
                return self._cache.status
            case CacheSection.MEMBERS:
                return self._cache.members
            case CacheSection.RECORDS:
                return self._cache.records
            case CacheSection.LOCK:
                return self._cache.lock
            case CacheSection.NUMBERS:
                return self._cache.index_claims
            case CacheSection.VALUES:
                return self._cache.values

    def _notify(self, section: CacheSection, event: StoreEvent) -> None:
        if self._emitted.get(section) != event:
            self._emitted[section] = event
            self._deliver(event)
