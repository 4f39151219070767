"""All sessions of a process: whose they are, how long they last, and how many there may be.

A session belongs to the client that opened it; to others it is not there. Using it renews its lease, and
one whose lease has run out is gone. Time is told by the caller.
"""

from collections import OrderedDict
from collections.abc import Callable, Iterator

import msgspec

from springtide.engine.simulation.bounds import SimulationBounds
from springtide.engine.simulation.errors import (
    OperationReusedError,
    RevisionMismatchError,
    SessionCapacityError,
    SessionEndedError,
    UnknownSessionError,
)
from springtide.engine.simulation.session import SessionState
from springtide.engine.simulation.stateless import NodeInspector


class _StoredResponse(msgspec.Struct, frozen=True):
    """What a call was, and what it was answered."""

    digest: bytes
    answer: bytes


class IdempotencyCache:
    """The answers to the changes of one session, by the ids of their operations."""

    def __init__(self, bounds: SimulationBounds) -> None:
        self._bounds = bounds
        self._done: OrderedDict[str, _StoredResponse] = OrderedDict()
        self._bytes = 0

    def __len__(self) -> int:
        """Return how many answers are remembered."""
        return len(self._done)

    def answer(self, operation: str, digest: bytes) -> bytes | None:
        """Return what this very call was answered, None if it is new."""
        done = self._done.get(operation)
        if done is None:
            return None
        if done.digest != digest:
            raise OperationReusedError(operation)
        return done.answer

    def remember(self, operation: str, digest: bytes, answer: bytes) -> None:
        """Remember the answer to a call."""
        self._done[operation] = _StoredResponse(digest, answer)
        self._bytes += len(answer)
        while (
            len(self._done) > self._bounds.operations_max
            or self._bytes > self._bounds.answers_bytes_max
        ) and len(self._done) > 1:
            _, forgotten = self._done.popitem(last=False)
            self._bytes -= len(forgotten.answer)


class SessionOperation(msgspec.Struct, frozen=True, kw_only=True):
    """Which change a call is, and the revision that it is for, if it says one."""

    operation: str
    digest: bytes
    if_revision: int | None = None


class SessionCounters(msgspec.Struct, kw_only=True):
    """What became of sessions so far."""

    opened: int = 0
    expired: int = 0
    closed: int = 0
    refused: int = 0


class SessionLease:
    """One session that a client holds, and its revision, which names a state of it."""

    def __init__(
        self,
        session: SessionState,
        *,
        client: str,
        name: str,
        lease_s: float,
        bounds: SimulationBounds,
    ) -> None:
        self.session = session
        self.client = client
        self.name = name
        self.lease_s = lease_s
        self.ends_s = 0.0
        self.revision = 0
        self._operations = IdempotencyCache(bounds)

    def renew(self, now_s: float) -> None:
        """Let the lease begin anew."""
        self.ends_s = now_s + self.lease_s

    def change(self, change: SessionOperation, make: Callable[[int], bytes]) -> bytes:
        """Make a change, unless it was made before, and return its answer.

        `make` is told the revision that there will be; if it raises, nothing has happened.
        """
        known = self._operations.answer(change.operation, change.digest)
        if known is not None:
            return known
        if change.if_revision not in {None, self.revision}:
            assert change.if_revision is not None
            raise RevisionMismatchError(wanted=change.if_revision, revision=self.revision)
        answer = make(self.revision + 1)
        self.revision += 1
        self._operations.remember(change.operation, change.digest, answer)
        return answer


class SessionStore:
    """The sessions of all clients."""

    def __init__(self, bounds: SimulationBounds) -> None:
        self._bounds = bounds
        self._leases: dict[tuple[str, str], SessionLease] = {}
        self._openings: dict[tuple[str, str], tuple[str, IdempotencyCache]] = {}
        self._ended: OrderedDict[tuple[str, str], None] = OrderedDict()
        self.counts = SessionCounters()

    def __len__(self) -> int:
        """Return how many sessions there are, those included whose lease has run out unnoticed."""
        return len(self._leases)

    def __iter__(self) -> Iterator[SessionLease]:
        """Iterate over the sessions."""
        return iter(tuple(self._leases.values()))

    def open(
        self,
        client: str,
        name: str,
        change: SessionOperation,
        make: Callable[[SessionLease], bytes],
        *,
        sight: NodeInspector,
        lease_s: float,
        now_s: float,
    ) -> bytes:
        """Open a session under a name that nobody else can guess, and return the answer.

        `sight` looks at its nodes; `make` puts into the session what it begins with. The same call again gets the first answer, as long
        as the session lasts.
        """
        self.expire(now_s)
        key = client, change.operation
        if key in self._openings:
            first, operations = self._openings[key]
            known = operations.answer(change.operation, change.digest)
            assert known is not None
            self._leases[client, first].renew(now_s)
            return known
        self._must_have_place(client)
        session = SessionState(sight, self._bounds)
        lease = SessionLease(
            session, client=client, name=name, lease_s=lease_s, bounds=self._bounds
        )
        lease.renew(now_s)
        answer = make(lease)
        self._leases[client, name] = lease
        operations = IdempotencyCache(self._bounds)
        operations.remember(change.operation, change.digest, answer)
        self._openings[key] = name, operations
        self.counts.opened += 1
        return answer

    def find(self, client: str, name: str, *, now_s: float, renews: bool = True) -> SessionLease:
        """Return a session of a client, in use from now on unless it is only looked at."""
        self.expire(now_s)
        lease = self._leases.get((client, name))
        if lease is None:
            if (client, name) in self._ended:
                raise SessionEndedError(
                    f"session {name} is gone; open a new one from the snapshot, and make it last "
                    "longer if it was not used in time"
                )
            raise UnknownSessionError(f"there is no session {name}; open one from the snapshot")
        if renews:
            lease.renew(now_s)
        return lease

    def close(self, client: str, name: str, *, now_s: float) -> None:
        """End a session."""
        self.find(client, name, now_s=now_s)
        self._end((client, name))
        self.counts.closed += 1

    def expire(self, now_s: float) -> None:
        """End the sessions whose lease has run out."""
        for key in [key for key, lease in self._leases.items() if lease.ends_s <= now_s]:
            self._end(key)
            self.counts.expired += 1

    def must_have_room(self, nodes: int) -> None:
        """Refuse so many nodes more, where all sessions together would have too many."""
        there = sum(lease.session.node_count for lease in self._leases.values())
        most = self._bounds.sessions_nodes_max
        if there + nodes > most:
            self.counts.refused += 1
            raise SessionCapacityError(
                f"all sessions together have {there} nodes, and {most} are the most; try again once "
                "others have ended"
            )

    def _must_have_place(self, client: str) -> None:
        own = sum(each == client for each, _ in self._leases)
        bounds = self._bounds
        if own >= bounds.sessions_per_client_max:
            self.counts.refused += 1
            raise SessionCapacityError(
                f"the client has {own} sessions, and these are the most; end one of them"
            )
        if len(self) >= bounds.sessions_max:
            self.counts.refused += 1
            raise SessionCapacityError(
                f"there are {len(self)} sessions, and these are the most; try again later"
            )

    def _end(self, key: tuple[str, str]) -> None:
        del self._leases[key]
        client, name = key
        for opening, (first, _) in list(self._openings.items()):
            if opening[0] == client and first == name:
                del self._openings[opening]
        self._ended[key] = None
        if len(self._ended) > self._bounds.ended_max:
            self._ended.popitem(last=False)
