"""Leader election: a single replica, following a colocated kube-scheduler, or a lease.

The state machines are in `engine.election`. This module supplies their I/O and timers.
"""

import asyncio
from collections.abc import Coroutine
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any, Final, Never, Protocol, assert_never

import msgspec

from springtide.base.clock import Clock, WallClock
from springtide.edge.cluster import (
    LEASE,
    Added,
    Cluster,
    ClusterError,
    Deleted,
    InformerEvent,
    NotFoundError,
    Updated,
    WatchScope,
    WatchStatus,
)
from springtide.edge.json_log import Log
from springtide.engine.election import (
    CandidateState,
    ColocatedState,
    ElectionCommand,
    ElectionConfig,
    ElectionEvent,
    ElectionFinished,
    ElectionStopped,
    ElectionTick,
    LeaseRead,
    LeaseRequestFailed,
    LeaseSeen,
    LeaseWritten,
    ReadLease,
    ScheduleTick,
    StartedLeading,
    StoppedLeading,
    WriteLease,
    candidate,
    colocated,
)
from springtide.model.lease import Lease

RELEASE_S_MAX: Final = 5.0
"""How long shutdown waits to release the lease; otherwise it expires."""


class LeaderElectionConfig(msgspec.Struct, frozen=True, kw_only=True):
    """The Lease that determines the leader.

    With `is_beside`, it belongs to the kube-scheduler in the same pod and `identity` is the host name.
    Otherwise this process competes for it, and `identity` must be unique to this run.
    """

    namespace: str
    name: str
    identity: str
    is_beside: bool = True


class LeadershipCallback(Protocol):
    """Receives changes of leadership."""

    def __call__(self, *, is_leading: bool) -> None:
        """Start or stop acting as the leader."""
        ...


class LeaderElector(Protocol):
    """Determines whether this process is the leader."""

    def is_leader(self) -> bool:
        """Return whether it may act now; after a stall, a lease expires before the callback runs."""
        ...

    async def run(self) -> Never:
        """Run until cancelled."""
        ...

    async def release(self) -> None:
        """Give up leadership at shutdown."""
        ...


class SoleLeader:
    """The elector of a single replica, which is always the leader."""

    def __init__(self, on_change: LeadershipCallback) -> None:
        self._on_change = on_change

    def is_leader(self) -> bool:
        """Return True, because there is no lease to lose."""
        return True

    async def run(self) -> Never:
        self._on_change(is_leading=True)
        await asyncio.Event().wait()
        raise AssertionError("this event is never set")

    async def release(self) -> None:
        self._on_change(is_leading=False)


class Watchdog(Protocol):
    """Recovers the connections to the API server when the lease watch stalls."""

    def observe(self, lease: Lease | None) -> None:
        """Record the lease that the watch delivered."""
        ...

    async def run(self) -> Never:
        """Monitor the watch until cancelled."""
        ...


class LeaseContext(msgspec.Struct, frozen=True, kw_only=True):
    """The name of a lease, with the clocks and watchdog to use for it."""

    namespace: str
    name: str
    clock: Clock
    wall_clock: WallClock
    watchdog: Watchdog | None = None


def create_elector(
    cluster: Cluster,
    config: LeaderElectionConfig | None,
    *,
    on_change: LeadershipCallback,
    clock: Clock,
    wall_clock: WallClock,
    log: Log,
    watchdog: Watchdog | None = None,
) -> LeaderElector:
    """Return the leader elector for a configuration; without one, this process always leads."""
    if config is None:
        return SoleLeader(on_change)
    lease = LeaseContext(
        namespace=config.namespace,
        name=config.name,
        watchdog=watchdog,
        clock=clock,
        wall_clock=wall_clock,
    )
    if config.is_beside:
        return ColocatedElector(cluster, on_change, lease=lease, host=config.identity, log=log)
    return LeaseElector(cluster, on_change, lease=lease, identity=config.identity, log=log)


class _Candidate:
    """Base class that feeds lease and timer events to a state machine, one at a time."""

    def __init__(
        self, cluster: Cluster, on_change: LeadershipCallback, *, lease: LeaseContext, log: Log
    ) -> None:
        self.cluster = cluster
        self.lease = lease
        self._on_change = on_change
        self._log = log
        self._watch_status = WatchStatus("leases", log=log)
        self._inbox: asyncio.Queue[ElectionEvent] = asyncio.Queue()
        self._wake_s: float | None = None

    async def run(self) -> Never:
        """Process events until cancelled."""
        scope = WatchScope(
            namespace=self.lease.namespace, fields=f"metadata.name={self.lease.name}"
        )
        async with asyncio.TaskGroup() as group:
            group.create_task(self.cluster.follow(LEASE, self._on_event, scope=scope))
            group.create_task(self._drive(group))
            if self.lease.watchdog is not None:
                group.create_task(self.lease.watchdog.run())
        raise AssertionError("watches run until cancelled")

    def step(self, event: ElectionEvent) -> tuple[ElectionCommand, ...]:
        """Advance the state machine and return its commands."""
        raise NotImplementedError

    async def perform(self, command: ReadLease | WriteLease) -> ElectionEvent:
        """Execute a command and return the resulting event."""
        raise NotImplementedError

    def finish(self) -> None:
        """Handle the end of the state machine."""

    def enqueue(self, event: ElectionEvent) -> None:
        """Queue an event."""
        self._inbox.put_nowait(event)

    def now_s(self) -> float:
        """Return the monotonic time used for lease expiry."""
        return self.lease.clock.monotonic_s()

    async def _on_event(self, event: InformerEvent[Lease]) -> None:
        self._watch_status.update(event)
        match event:
            case Added(record=lease) | Updated(record=lease):
                self._observe(lease)
            case Deleted():
                self._observe(None)
            case _:
                pass

    def _observe(self, lease: Lease | None) -> None:
        self.enqueue(LeaseSeen(lease, self.now_s()))
        if self.lease.watchdog is not None:
            self.lease.watchdog.observe(lease)

    async def _drive(self, group: asyncio.TaskGroup) -> Never:
        event: ElectionEvent = ElectionTick(self.now_s())
        while True:
            for command in self.step(event):
                self._execute(command, group)
            event = await self._next()

    async def _next(self) -> ElectionEvent:
        wait_s = None if self._wake_s is None else max(0.0, self._wake_s - self.now_s())
        try:
            async with asyncio.timeout(wait_s):
                return await self._inbox.get()
        except TimeoutError:
            self._wake_s = None
            return ElectionTick(self.now_s())

    def _execute(self, command: ElectionCommand, group: asyncio.TaskGroup) -> None:
        match command:
            case ScheduleTick(at_s=at_s):
                self._wake_s = at_s
            case StartedLeading():
                self._on_change(is_leading=True)
            case StoppedLeading(why=reason):
                self._log("lost", message=reason)
                self._on_change(is_leading=False)
            case ReadLease() | WriteLease():
                group.create_task(self._perform_with_timeout(command))
            case ElectionFinished():
                self.finish()
            case _:
                assert_never(command)

    async def _perform_with_timeout(self, command: ReadLease | WriteLease) -> None:
        try:
            async with asyncio.timeout(command.within_s):
                self.enqueue(await self.perform(command))
        except (ClusterError, TimeoutError) as error:
            self._log("lease_unknown", is_fault=True, message=str(error) or "the request timed out")
            self.enqueue(LeaseRequestFailed(self.now_s()))


class ColocatedElector(_Candidate):
    """Leads while the kube-scheduler on the same host does. Never writes the lease."""

    def __init__(
        self,
        cluster: Cluster,
        on_change: LeadershipCallback,
        *,
        lease: LeaseContext,
        host: str,
        log: Log,
    ) -> None:
        super().__init__(cluster, on_change, lease=lease, log=log)
        self._state = ColocatedState(host=host)

    def is_leader(self) -> bool:
        """Return whether the lease is held and has not expired."""
        return self._state.is_leading(self.now_s())

    def step(self, event: ElectionEvent) -> tuple[ElectionCommand, ...]:
        assert isinstance(event, LeaseSeen | ElectionTick), event
        self._state, commands = colocated.step(self._state, event)
        return commands

    async def release(self) -> None:
        """Stop leading. The lease belongs to kube-scheduler and is left unchanged."""
        self._state = ColocatedState(host=self._state.host)


class LeaseElector(_Candidate):
    """Competes with the other replicas for a dedicated lease."""

    def __init__(
        self,
        cluster: Cluster,
        on_change: LeadershipCallback,
        *,
        lease: LeaseContext,
        identity: str,
        log: Log,
    ) -> None:
        super().__init__(cluster, on_change, lease=lease, log=log)
        self._election = ElectionConfig(
            namespace=lease.namespace, name=lease.name, identity=identity
        )
        self._state = CandidateState()
        self._finished = asyncio.Event()

    def is_leader(self) -> bool:
        """Return whether the lease is held and has not expired."""
        return self._state.is_leading(self._election, self.now_s())

    def step(self, event: ElectionEvent) -> tuple[ElectionCommand, ...]:
        self._state, commands = candidate.step(self._election, self._state, event)
        return commands

    def finish(self) -> None:
        self._finished.set()

    async def perform(self, command: ReadLease | WriteLease) -> ElectionEvent:
        """Read or write the lease."""
        if isinstance(command, ReadLease):
            return LeaseRead(await self._read(), self.now_s())
        return LeaseWritten(await self._write(command), self.now_s())

    async def release(self) -> None:
        """Release the lease, so that a successor need not wait for it to expire."""
        self.enqueue(ElectionStopped(self.now_s()))
        with suppress(TimeoutError):
            async with asyncio.timeout(RELEASE_S_MAX):
                await self._finished.wait()

    async def _read(self) -> Lease | None:
        try:
            return await self.cluster.read_lease(self.lease.namespace, self.lease.name)
        except NotFoundError:
            return None

    def _write(self, command: WriteLease) -> Coroutine[Any, Any, Lease]:
        now = datetime.fromtimestamp(self.lease.wall_clock.unix_s(), UTC)
        text = now.strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        lease = msgspec.structs.replace(
            command.lease, renewed=text, acquired=text if command.takes else command.lease.acquired
        )
        write = self.cluster.replace_lease if lease.version else self.cluster.create_lease
        return write(lease)
