"""State shared by the components of a controller."""

import asyncio
import uuid
from collections import Counter

import msgspec

from springtide._compat.members import deprecated_aliases
from springtide.base.clock import Clock, WallClock
from springtide.edge.json_log import Log
from springtide.replicas.member.callbacks import ApplicationChecks
from springtide.replicas.member.events import Complaint, EventDispatcher
from springtide.replicas.member.snapshot import MemberCounters, ReportedProblem
from springtide.replicas.model.behavior import IndexAllocation
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.store import Store

PROBLEMS_MAX = 20
"""Number of recent problems kept for the status."""
TIMED_OUT = "The store did not respond before the deadline."
"""The reason logged for a TimeoutError, which has no message."""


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
        return self.index is not None


@deprecated_aliases(steady_ms="monotonic_ms")
class MemberClocks(msgspec.Struct, frozen=True):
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
        self._transitions: Counter[tuple[str, str]] = Counter()
        self._backend_errors: Counter[str] = Counter()
        self._exits: Counter[str] = Counter()

    @property
    def is_allocated(self) -> bool:
        """Whether this member claims a stable index from the store."""
        is_configured = self.settings.knobs.allocation is IndexAllocation.ALLOCATED
        return is_configured and not self.identity.has_ordinal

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
