"""Runs leader election, with the store's lock or by member order."""

import asyncio
from typing import Final, Never, Protocol, assert_never

from springtide.replicas.engine.config import leadership_timing
from springtide.replicas.engine.leadership import (
    BeginLeading,
    Command,
    Deposed,
    EndLeading,
    Event,
    LeadershipStage,
    LeadershipState,
    LockSeen,
    NotWon,
    ReleaseLock,
    Renewed,
    Tick,
    TryLock,
    WakeAt,
    Won,
    step,
)
from springtide.replicas.member.context import MemberContext
from springtide.replicas.store import ABSENT, LockGrant, StoreConflictError, StoreFault

TICK_S_MAX: Final = 1.0
RENEWALS: Final = 3
"""Renewals per TTL."""
RELEASE_S_MAX: Final = 5.0


class LeadershipCallbacks(Protocol):
    """Called when leadership begins and ends; must not block."""

    def begin(self, token: int) -> None: ...

    def end(self) -> None: ...


class LeaderLock(Protocol):
    """The lock methods of `Store`."""

    async def acquire(self, holder: str, *, ttl_ms: int) -> LockGrant | None: ...

    async def renew(self, token: int) -> None: ...

    async def release(self, token: int) -> None: ...


class DeterministicLock:
    """Legacy election without a lock: the member order determines the leader."""

    def __init__(self, *, is_in_use: bool) -> None:
        self.is_in_use = is_in_use
        self.is_first = False

    async def acquire(self, holder: str, *, ttl_ms: int) -> LockGrant | None:
        del holder, ttl_ms
        return LockGrant(ABSENT) if self.is_first else None

    async def renew(self, token: int) -> None:
        if not self.is_first:
            raise StoreConflictError("NotFirst", "Another member now leads by member order.")

    async def release(self, token: int) -> None:
        """There is nothing to release."""


class MemberElector:
    def __init__(
        self, context: MemberContext, lock: LeaderLock, callbacks: LeadershipCallbacks
    ) -> None:
        self._context = context
        self._lock = lock
        self._callbacks = callbacks
        self._wakeup = asyncio.Event()
        self._pending: list[Command] = []
        self._next_renewal_ms = 0
        self._is_free = False
        self.state = LeadershipState()

    def handle(self, event: Event) -> None:
        """Apply an event. Callbacks run immediately; lock operations are queued."""
        self._apply(event)
        self._wakeup.set()

    def _apply(self, event: Event) -> None:
        self.state, commands = step(leadership_timing(self._context.settings), self.state, event)
        for command in commands:
            match command:
                case BeginLeading(token=token):
                    self._callbacks.begin(token)
                case EndLeading():
                    self._callbacks.end()
                case TryLock() | ReleaseLock():
                    self._pending.append(command)
                case WakeAt():
                    pass
                case _:
                    assert_never(command)

    def on_lock(self, token: int) -> None:
        """Record the lock's current token."""
        now_ms = self._context.clocks.monotonic_ms()
        self._is_free = token == ABSENT
        if self.state.holds_lock and token not in {ABSENT, self.state.token}:
            self.handle(Deposed(token=self.state.token, cause="lock"))
        self.handle(LockSeen(is_free=self._is_free, now_ms=now_ms, cause="lock"))

    async def run(self) -> Never:
        """Acquire and renew the lock until cancelled."""
        while True:
            await self._wait_until_due()
            self._tick()
            await self.close()
            if self.state.holds_lock and self._is_renewal_due:
                await self._renew()

    async def close(self) -> None:
        """Perform the queued lock operations."""
        while self._pending:
            await self._perform(self._pending.pop(0))

    def _tick(self) -> None:
        """Advance the clock, and retry a free lock after a failed attempt."""
        now_ms = self._context.clocks.monotonic_ms()
        self._apply(Tick(now_ms=now_ms, cause="clock"))
        if self._is_free and self.state.stage is LeadershipStage.FOLLOWER:
            self._apply(LockSeen(is_free=True, now_ms=now_ms, cause="clock"))

    @property
    def _is_renewal_due(self) -> bool:
        return self._context.clocks.monotonic_ms() >= self._next_renewal_ms

    async def _wait_until_due(self) -> None:
        now_ms = self._context.clocks.monotonic_ms()
        waits_s = [TICK_S_MAX]
        if self.state.holds_lock:
            waits_s.append(max(0, self._next_renewal_ms - now_ms) / 1000)
        if self.state.try_at_ms > now_ms:
            waits_s.append((self.state.try_at_ms - now_ms) / 1000)
        try:
            async with asyncio.timeout(min(waits_s)):
                await self._wakeup.wait()
        except TimeoutError:
            pass
        self._wakeup.clear()

    async def _perform(self, command: Command) -> None:
        match command:
            case TryLock():
                await self._try_acquire()
            case ReleaseLock(token=token):
                await self._release(token)
            case _:
                pass

    async def _try_acquire(self) -> None:
        clocks, timing = self._context.clocks, leadership_timing(self._context.settings)
        sent_ms = clocks.monotonic_ms()
        grant = None
        try:
            async with asyncio.timeout(timing.renew_deadline_ms / 1000):
                grant = await self._lock.acquire(self._context.identity.name, ttl_ms=timing.ttl_ms)
        except (StoreFault, TimeoutError) as error:
            self._context.count_backend_error("acquire", str(error))
        if grant is None:
            self._apply(NotWon(cause="lock"))
            return
        self._next_renewal_ms = sent_ms + timing.ttl_ms // RENEWALS
        won = Won(
            token=grant.token, requested_ms=sent_ms, now_ms=clocks.monotonic_ms(), cause="lock"
        )
        self._apply(won)

    async def _renew(self) -> None:
        clocks, timing = self._context.clocks, leadership_timing(self._context.settings)
        sent_ms, token = clocks.monotonic_ms(), self.state.token
        self._next_renewal_ms = sent_ms + timing.ttl_ms // RENEWALS
        try:
            async with asyncio.timeout(timing.ttl_ms / RENEWALS / 1000):
                await self._lock.renew(token)
        except StoreConflictError as error:
            self._context.log("lock_lost", why=str(error))
            self._apply(Deposed(token=token, cause="lock"))
        except (StoreFault, TimeoutError) as error:
            self._context.count_backend_error("renew", str(error))
        else:
            self._apply(Renewed(requested_ms=sent_ms, cause="lock"))

    async def _release(self, token: int) -> None:
        try:
            async with asyncio.timeout(RELEASE_S_MAX):
                await self._lock.release(token)
        except (StoreFault, TimeoutError) as error:
            self._context.count_backend_error("release", str(error))
