"""A bounded TTL cache."""

import asyncio
from collections.abc import Awaitable, Callable, Hashable

from springtide.base.clock import Clock


class TtlCache[K: Hashable, V]:
    """Concurrent lookups of one key share a single request. Errors are not cached."""

    def __init__(
        self,
        load: Callable[[K], Awaitable[V]],
        *,
        clock: Clock,
        ttl_s: float,
        entries_max: int,
    ) -> None:
        self._load = load
        self._clock = clock
        self._ttl_s = ttl_s
        self._entries_max = entries_max
        self._entries: dict[K, tuple[float, V]] = {}
        self._in_flight: dict[K, asyncio.Task[V]] = {}

    def __len__(self) -> int:
        return len(self._entries)

    async def get(self, key: K) -> V:
        """Return the cached value, loading it if it is missing or expired."""
        cached = self._entries.get(key)
        if cached is not None and self._clock.monotonic_s() < cached[0]:
            return cached[1]
        task = self._in_flight.get(key)
        if task is None:
            task = asyncio.ensure_future(self._fill(key))
            self._in_flight[key] = task
            task.add_done_callback(lambda done: self._on_done(key, done))
        # A cancelled caller must not cancel the request for the others.
        return await asyncio.shield(task)

    async def _fill(self, key: K) -> V:
        value = await self._load(key)
        self._entries.pop(key, None)
        while len(self._entries) >= self._entries_max:
            del self._entries[next(iter(self._entries))]
        self._entries[key] = (self._clock.monotonic_s() + self._ttl_s, value)
        return value

    def _on_done(self, key: K, task: asyncio.Task[V]) -> None:
        del self._in_flight[key]
        if not task.cancelled():
            # Mark the exception as retrieved, in case no caller is left.
            task.exception()
