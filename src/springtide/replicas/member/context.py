"""State shared by the components of a controller."""

import asyncio
import uuid
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import msgspec

from springtide.base.clock import Clock, WallClock
from springtide.edge.json_log import Log
from springtide.replicas.engine.config import names_victims
from springtide.replicas.engine.lost_pods import LostPods
from springtide.replicas.member.callbacks import ApplicationChecks
from springtide.replicas.member.events import Complaint, EventDispatcher
from springtide.replicas.member.snapshot import MemberCounters, ReportedProblem
from springtide.replicas.model.behavior import IndexAllocation
from springtide.replicas.model.pod import WorkloadPod
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.store import Store, StoreUnreachableError

PROBLEMS_MAX = 20
"""Number of recent problems kept for the status."""
TIMED_OUT = "The store did not respond before the deadline."
"""The reason logged for a TimeoutError, which has no message."""
CALL_S_MAX = 60.0
"""How long a call of the application waits for the store."""


class Identity(msgspec.Struct, frozen=True, kw_only=True):
    """The identity of this member.

    `index` is a pod's member index; if None, one is derived or allocated. `address` and `labels`
    are published to peers. Queries exclude series outside the Kubernetes `namespace`.
    """

    name: str
    id: int = 0
    index: int | None = None
    service: str = ""
    address: str = ""
    labels: dict[str, str] = {}
    namespace: str = ""

    @property
    def has_ordinal(self) -> bool:
        """Whether the index is fixed."""
        return self.index is not None


class MemberClocks(msgspec.Struct, frozen=True):
    """A monotonic clock and a wall clock."""

    clock: Clock
    calendar: WallClock

    def monotonic_ms(self) -> int:
        """Return monotonic milliseconds."""
        return int(self.clock.monotonic_s() * 1000)

    def now_ms(self) -> int:
        """Return Unix milliseconds."""
        return int(self.calendar.unix_s() * 1000)


class MemberContext:
    """A reload replaces only `settings`."""

    def __init__(
        self,
        identity: Identity,
        settings: ReplicaSettings,
        *,
        store: Store,
        clocks: MemberClocks,
        log: Log,
    ) -> None:
        self.identity = identity
        self.settings = settings
        self.store = store
        self.clocks = clocks
        self.log = log
        self.boot = uuid.uuid4().hex
        self.booted_ms = clocks.now_ms()
        self.checks = ApplicationChecks()
        self.listeners = EventDispatcher(log)
        self.problems: list[ReportedProblem] = []
        self.changed = asyncio.Event()
        """Set when the snapshot may be out of date."""
        self.is_running = False
        self.synced = asyncio.Event()
        """Set once the members and the protection records have been read."""
        self.pods: tuple[WorkloadPod, ...] = ()
        self.is_updating = False
        """Whether the Deployment has pods of several templates."""
        self.unavailable_since_ms: dict[int, int] = {}
        """Since when each index has had no serving member, in monotonic time."""
        self.lost_pods = LostPods()
        self._transitions: Counter[tuple[str, str]] = Counter()
        self._backend_errors: Counter[str] = Counter()
        self._exits: Counter[str] = Counter()

    @property
    def is_allocated(self) -> bool:
        """Whether this member claims a stable index from the store."""
        is_configured = self.settings.knobs.allocation is IndexAllocation.ALLOCATED
        return is_configured and not self.identity.has_ordinal

    @property
    def names_victims(self) -> bool:
        """Whether a scale-down removes the pods that the leader names."""
        return names_victims(self.settings, has_ordinals=self.identity.has_ordinal)

    def down_indexes(self) -> frozenset[int]:
        """Return the indexes that have had no serving member for the unavailability timeout."""
        limit_ms = self.clocks.monotonic_ms() - self.settings.unavailable_timeout_ms
        since = self.unavailable_since_ms
        return frozenset(index for index, since_ms in since.items() if since_ms <= limit_ms)

    async def wait_for(self, event: asyncio.Event) -> None:
        """Wait for an event that only a running controller sets."""
        if not event.is_set() and not self.is_running:
            raise StoreUnreachableError("The controller is not running; start it first.")
        await event.wait()

    @asynccontextmanager
    async def store_deadline(self, timeout_s: float) -> AsyncIterator[None]:
        """Raise StoreUnreachableError if the block takes longer than `timeout_s`."""
        try:
            async with asyncio.timeout(timeout_s):
                yield
        except TimeoutError as error:
            raise StoreUnreachableError(
                f"The store did not respond within {timeout_s:g} s; check it and call again."
            ) from error

    async def report(self, message: str) -> None:
        """Log a problem, add it to the status and emit a `complaint` event."""
        self.log("complaint", is_fault=True, message=message)
        problem = ReportedProblem(self.clocks.now_ms(), message)
        self.problems = [*self.problems, problem][-PROBLEMS_MAX:]
        self.changed.set()
        await self.listeners.emit(Complaint(message))

    def count_transition(self, label: str, value: str) -> None:
        self._transitions[label, value] += 1

    def count_backend_error(self, operation: str, why: str) -> None:
        """Count and log a failed store operation."""
        self._backend_errors[operation] += 1
        self.log("store_failed", is_fault=True, operation=operation, why=why or TIMED_OUT)

    def count_exit(self, kind: str) -> None:
        self._exits[kind] += 1

    def counters(self, *, wrong_victims: int = 0) -> MemberCounters:
        """Return a copy of the counters."""
        return MemberCounters(
            label_transitions=dict(self._transitions),
            backend_errors=dict(self._backend_errors),
            exits=dict(self._exits),
            wrong_victims=wrong_victims,
        )
