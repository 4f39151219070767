"""The backend interface and helpers of the store contract tests.

In-memory backends run in virtual time, and real servers in real time.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from itertools import pairwise
from pathlib import Path
from typing import Any, Final, Protocol, TypeAlias

import msgspec

from springtide.replicas.model.member import Member, ProtectionRecord
from springtide.replicas.model.status import ScalingStatus
from springtide.replicas.store import (
    ABSENT,
    LockGrant,
    LockRead,
    MembersRead,
    RecordsRead,
    StatusDamaged,
    StatusRead,
    StatusWrite,
    Store,
    StoreEvent,
)

POLLS: Final = 200
FREE: Final = LockRead(ABSENT)
LABELS: Final = {"tier": "gold", "zone": "b"}


class BackendTraits(msgspec.Struct, frozen=True, kw_only=True):
    """A backend's timing and capabilities.

    With `has_leases`, a silent member expires after `member_ttl_s`. `lock_ttl_ms` is the minimum
    lock TTL, `confirm_s` the confirmation interval and `timeout_s` the test timeout.
    """

    timeout_s: float
    member_ttl_s: float
    lock_ttl_ms: int
    confirm_s: float
    has_leases: bool = True


class StoreBackend(Protocol):
    """The backend shared by a workload's stores, with fault injection."""

    @property
    def traits(self) -> BackendTraits: ...

    async def store(self, name: str) -> Store:
        """Return a new store for a member; earlier ones stay valid."""
        ...

    async def kill(self, name: str) -> None:
        """Simulate the crash of a member whose watch has stopped."""
        ...

    async def cut(self, name: str) -> None:
        """Partition all stores of a member."""
        ...

    async def heal(self, name: str) -> None:
        """Undo `cut`."""
        ...

    async def stop(self) -> None:
        """Stop the server."""
        ...

    async def start(self) -> None:
        """Restart the server with its data."""
        ...

    async def wipe(self) -> None:
        """Delete all data and leave the server running."""
        ...

    async def compact(self) -> bool:
        """Compact the history; return False if unsupported."""
        ...

    async def corrupt_status(self, text: bytes) -> None:
        """Overwrite the status, bypassing the lock."""
        ...

    async def delete_status(self) -> None:
        """Delete the status, as an operator might."""
        ...

    async def writes(self) -> int:
        """Return a counter that increases with every write."""
        ...


StoreScenario: TypeAlias = Callable[[StoreBackend], Coroutine[Any, Any, None]]
ScenarioRunner: TypeAlias = Callable[[StoreScenario], None]


class BackendFactory(msgspec.Struct, frozen=True, kw_only=True):
    """Creates one type of backend. `missing` is the reason to skip it, if any."""

    name: str
    open_backend: Callable[[Path], AbstractAsyncContextManager[StoreBackend]]
    run: Callable[[Coroutine[Any, Any, None]], None]
    missing: str = ""

    def run_scenario(self, scenario: StoreScenario, folder: Path) -> None:
        """Run a scenario on a new backend."""

        async def main() -> None:
            async with self.open_backend(folder) as backend:
                await scenario(backend)

        self.run(main())


class StoreEvents:
    """The events received by one watcher, in order."""

    def __init__(self, timeout_s: float) -> None:
        self.received: list[StoreEvent] = []
        self._timeout_s = timeout_s
        self._changed = asyncio.Event()

    def __call__(self, event: StoreEvent) -> None:
        self.received.append(event)
        self._changed.set()

    @property
    def mark(self) -> int:
        """The current position, for use as `since`."""
        return len(self.received)

    def all[T: StoreEvent](self, kind: type[T], *, since: int = 0) -> list[T]:
        return [event for event in self.received[since:] if isinstance(event, kind)]

    async def wait_for[T: StoreEvent](
        self, kind: type[T], condition: Callable[[T], bool] = lambda _: True, *, since: int = 0
    ) -> T:
        """Wait for the first matching event after a mark."""

        def first_match() -> T | None:
            return next(filter(condition, self.all(kind, since=since)), None)

        await self._until(lambda: first_match() is not None, f"no such {kind.__name__} was told")
        first = first_match()
        assert first is not None
        return first

    async def wait_for_latest[T: StoreEvent](
        self, kind: type[T], condition: Callable[[T], bool]
    ) -> T:
        """Wait until the latest event of a kind matches."""

        def latest_matches() -> bool:
            return any(condition(event) for event in self.all(kind)[-1:])

        await self._until(latest_matches, f"the last {kind.__name__} is another one")
        return self.all(kind)[-1]

    async def _until(self, condition: Callable[[], bool], failure: str) -> None:
        try:
            async with asyncio.timeout(self._timeout_s):
                while not condition():
                    self._changed.clear()
                    await self._changed.wait()
        except TimeoutError:
            history = "\n".join(map(str, self.received))
            raise AssertionError(f"{failure}; there was:\n{history}") from None


@asynccontextmanager
async def watching(backend: StoreBackend, store: Store) -> AsyncIterator[StoreEvents]:
    """Watch a store and yield its events."""
    events = StoreEvents(backend.traits.timeout_s)
    task = asyncio.create_task(store.follow(events))
    try:
        yield events
    finally:
        assert not task.done(), f"it ended by itself: {task}"
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task


async def eventually(condition: Callable[[], Awaitable[bool]], *, timeout_s: float) -> None:
    """Poll until a condition holds."""
    for _ in range(POLLS):
        if await condition():
            return
        await asyncio.sleep(timeout_s / POLLS)
    raise AssertionError(f"it does not hold within {timeout_s:g} s")


def member(name: str, **fields: Any) -> Member:
    """Return a member whose id is in its name."""
    defaults = {
        "id": int(name.rpartition("-")[2]),
        "name": name,
        "boot": f"{name}/1",
        "target": "chat",
    }
    return Member(**{**defaults, **fields})


def status(expect: int, generation: int = 1, **fields: Any) -> ScalingStatus:
    """Return a status with this expected replica count."""
    defaults = {
        "current": 1,
        "expect": expect,
        "start_ms": 1_000,
        "end_ms": 2_000,
        "scaling_ms": 3_000,
    }
    return ScalingStatus(**{**defaults, "generation": generation, **fields})


def record(name: str, boot: str = "") -> ProtectionRecord:
    return ProtectionRecord(member=name, boot=boot or f"{name}/1", at_ms=1_700_000_000_000)


async def acquire_lock(backend: StoreBackend, store: Store, holder: str = "chat-0") -> LockGrant:
    """Retry until the lock is acquired."""
    grants: list[LockGrant] = []

    async def try_acquire() -> bool:
        grant = await store.acquire(holder, ttl_ms=backend.traits.lock_ttl_ms)
        grants.extend([] if grant is None else [grant])
        return bool(grants)

    await eventually(try_acquire, timeout_s=backend.traits.timeout_s)
    return grants[0]


async def overwrite_status(store: Store, token: int, document: ScalingStatus) -> int:
    """Overwrite the stored status, and return its revision."""
    current = await store.read_status()
    return await store.put_status(
        StatusWrite(token=token, revision=current.revision, status=document)
    )


def names(read: MembersRead) -> list[str]:
    return [entry.name for entry in read.members]


def duplicate_events(events: StoreEvents) -> list[StoreEvent]:
    """Return the events that repeat an unchanged value."""
    duplicates: list[StoreEvent] = []
    for kinds in ((StatusRead, StatusDamaged), (MembersRead,), (RecordsRead,), (LockRead,)):
        of_kind = [event for event in events.received if isinstance(event, kinds)]
        duplicates += [after for before, after in pairwise(of_kind) if before == after]
    return duplicates
