"""The backend interface and helpers of the store contract tests.

In-memory backends run in virtual time, and real servers in real time.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from itertools import pairwise
from pathlib import Path
from typing import Any, Final, Protocol, TypeAlias, TypeVar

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

T = TypeVar("T", bound=StoreEvent)

POLLS: Final = 200
FREE: Final = LockRead(ABSENT)
LABELS: Final = {"tier": "gold", "zone": "b"}


class BackendTraits(msgspec.Struct, frozen=True, kw_only=True):
    """A backend's timing and capabilities.

    With `has_leases`, a silent member expires after `member_ttl_s`. `lock_ttl_ms` is the minimum
    lock TTL, `confirm_s` the confirmation interval and `patience_s` the test timeout.
    """

    patience_s: float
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

    async def damage(self, text: bytes) -> None:
        """Overwrite the status, bypassing the lock."""
        ...

    async def erase(self) -> None:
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
    site: Callable[[Path], AbstractAsyncContextManager[StoreBackend]]
    run: Callable[[Coroutine[Any, Any, None]], None]
    missing: str = ""

    def play(self, scene: StoreScenario, folder: Path) -> None:
        """Run a scenario on a new backend."""

        async def played() -> None:
            async with self.site(folder) as site:
                await scene(site)

        self.run(played())


class StoreEvents:
    """The events received by one watcher, in order."""

    def __init__(self, patience_s: float) -> None:
        self.told: list[StoreEvent] = []
        self._patience_s = patience_s
        self._more = asyncio.Event()

    def __call__(self, told: StoreEvent) -> None:
        self.told.append(told)
        self._more.set()

    @property
    def mark(self) -> int:
        """The current position, for use as `since`."""
        return len(self.told)

    def all(self, kind: type[T], *, since: int = 0) -> list[T]:
        return [each for each in self.told[since:] if isinstance(each, kind)]

    async def hears(
        self, kind: type[T], is_so: Callable[[T], bool] = lambda _: True, *, since: int = 0
    ) -> T:
        """Wait for the first matching event after a mark."""

        def found() -> T | None:
            return next(filter(is_so, self.all(kind, since=since)), None)

        await self._until(lambda: found() is not None, f"no such {kind.__name__} was told")
        first = found()
        assert first is not None
        return first

    async def settles(self, kind: type[T], is_so: Callable[[T], bool]) -> T:
        """Wait until the latest event of a kind matches."""

        def fits() -> bool:
            return any(is_so(each) for each in self.all(kind)[-1:])

        await self._until(fits, f"the last {kind.__name__} is another one")
        return self.all(kind)[-1]

    async def _until(self, is_so: Callable[[], bool], else_what: str) -> None:
        try:
            async with asyncio.timeout(self._patience_s):
                while not is_so():
                    self._more.clear()
                    await self._more.wait()
        except TimeoutError:
            told = "\n".join(map(str, self.told))
            raise AssertionError(f"{else_what}; there was:\n{told}") from None


@asynccontextmanager
async def watching(site: StoreBackend, store: Store) -> AsyncIterator[StoreEvents]:
    """Watch a store and yield its events."""
    heard = StoreEvents(site.traits.patience_s)
    task = asyncio.create_task(store.follow(heard))
    try:
        yield heard
    finally:
        assert not task.done(), f"it ended by itself: {task}"
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task


async def eventually(is_so: Callable[[], Awaitable[bool]], *, patience_s: float) -> None:
    """Poll until a condition holds."""
    for _ in range(POLLS):
        if await is_so():
            return
        await asyncio.sleep(patience_s / POLLS)
    raise AssertionError(f"it does not hold within {patience_s:g} s")


def member(name: str, **facts: Any) -> Member:
    """Return a member whose id is in its name."""
    made = {"id": int(name.rpartition("-")[2]), "name": name, "boot": f"{name}/1", "target": "chat"}
    return Member(**{**made, **facts})


def status(expect: int, generation: int = 1, **facts: Any) -> ScalingStatus:
    """Return a status with this expected replica count."""
    made = {"current": 1, "expect": expect, "start_ms": 1_000, "end_ms": 2_000, "scaling_ms": 3_000}
    return ScalingStatus(**{**made, "generation": generation, **facts})


def record(name: str, boot: str = "") -> ProtectionRecord:
    return ProtectionRecord(member=name, boot=boot or f"{name}/1", at_ms=1_700_000_000_000)


async def acquire_lock(site: StoreBackend, store: Store, holder: str = "chat-0") -> LockGrant:
    """Retry until the lock is acquired."""
    taken: list[LockGrant] = []

    async def is_taken() -> bool:
        found = await store.acquire(holder, ttl_ms=site.traits.lock_ttl_ms)
        taken.extend([] if found is None else [found])
        return bool(taken)

    await eventually(is_taken, patience_s=site.traits.patience_s)
    return taken[0]


async def overwrite_status(store: Store, token: int, document: ScalingStatus) -> int:
    """Write a status over what is there, and return its revision."""
    there = await store.read_status()
    return await store.put_status(
        StatusWrite(token=token, revision=there.revision, status=document)
    )


def names(read: MembersRead) -> list[str]:
    return [each.name for each in read.members]


def repeats(heard: StoreEvents) -> list[StoreEvent]:
    """Return the events that repeat an unchanged value."""
    found: list[StoreEvent] = []
    for kinds in ((StatusRead, StatusDamaged), (MembersRead,), (RecordsRead,), (LockRead,)):
        told = [each for each in heard.told if isinstance(each, kinds)]
        found += [after for before, after in pairwise(told) if before == after]
    return found
