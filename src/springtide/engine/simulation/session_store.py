"""The sessions of a process: ownership, leases, limits and idempotent operations.

A session is visible only to the client that opened it. Using it renews its lease, and it is deleted
when the lease expires. The caller supplies the time.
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
    digest: bytes
    answer: bytes


class IdempotencyCache:
    """A session's responses by operation ID, so that a retried request applies once.

    The cache is bounded and evicts the oldest response first.
    """

    def __init__(self, bounds: SimulationBounds) -> None:
        self._bounds = bounds
        self._done: OrderedDict[str, _StoredResponse] = OrderedDict()
        self._bytes = 0

    def __len__(self) -> int:
        return len(self._done)

    def answer(self, operation: str, digest: bytes) -> bytes | None:
        """Return the stored response, or None; raise if the ID belongs to another request."""
        done = self._done.get(operation)
        if done is None:
            return None
        if done.digest != digest:
            raise OperationReusedError(operation)
        return done.answer

    def remember(self, operation: str, digest: bytes, answer: bytes) -> None:
        self._done[operation] = _StoredResponse(digest, answer)
        self._bytes += len(answer)
        while (
            len(self._done) > self._bounds.operations_max
            or self._bytes > self._bounds.answers_bytes_max
        ) and len(self._done) > 1:
            _, forgotten = self._done.popitem(last=False)
            self._bytes -= len(forgotten.answer)


class SessionOperation(msgspec.Struct, frozen=True, kw_only=True):
    """An operation ID, the request digest and an optional revision precondition."""

    operation: str
    digest: bytes
    if_revision: int | None = None


class SessionCounters(msgspec.Struct, kw_only=True):
    opened: int = 0
    expired: int = 0
    closed: int = 0
    refused: int = 0


class SessionLease:
    """A client's session, with its expiry time and revision."""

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
        self.ends_s = now_s + self.lease_s

    def change(self, change: SessionOperation, make: Callable[[int], bytes]) -> bytes:
        """Apply an operation once and return its response.

        `make` receives the new revision, and must change nothing if it raises.
        """
        cached = self._operations.answer(change.operation, change.digest)
        if cached is not None:
            return cached
        if change.if_revision not in {None, self.revision}:
            assert change.if_revision is not None
            raise RevisionMismatchError(wanted=change.if_revision, revision=self.revision)
        response = make(self.revision + 1)
        self.revision += 1
        self._operations.remember(change.operation, change.digest, response)
        return response


class SessionStore:
    def __init__(self, bounds: SimulationBounds) -> None:
        self._bounds = bounds
        self._leases: dict[tuple[str, str], SessionLease] = {}
        self._openings: dict[tuple[str, str], tuple[str, IdempotencyCache]] = {}
        self._ended: OrderedDict[tuple[str, str], None] = OrderedDict()
        self.counts = SessionCounters()

    def __len__(self) -> int:
        """Count the sessions, including expired ones that are not removed yet."""
        return len(self._leases)

    def __iter__(self) -> Iterator[SessionLease]:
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
        """Open a session and return the response. `name` must be unguessable.

        `make` adds the initial content. A retry gets the first response for as long as the session
        exists.
        """
        self.expire(now_s)
        key = client, change.operation
        if key in self._openings:
            first, operations = self._openings[key]
            cached = operations.answer(change.operation, change.digest)
            assert cached is not None
            self._leases[client, first].renew(now_s)
            return cached
        self._must_have_place(client)
        session = SessionState(sight, self._bounds)
        lease = SessionLease(
            session, client=client, name=name, lease_s=lease_s, bounds=self._bounds
        )
        lease.renew(now_s)
        response = make(lease)
        self._leases[client, name] = lease
        operations = IdempotencyCache(self._bounds)
        operations.remember(change.operation, change.digest, response)
        self._openings[key] = name, operations
        self.counts.opened += 1
        return response

    def find(self, client: str, name: str, *, now_s: float, renews: bool = True) -> SessionLease:
        """Return a client's session, renewing its lease if `renews` is set."""
        self.expire(now_s)
        lease = self._leases.get((client, name))
        if lease is None:
            if (client, name) in self._ended:
                raise SessionEndedError(
                    f"session {name} expired or was closed; open a new one from the snapshot, "
                    "with a longer lease if needed"
                )
            raise UnknownSessionError(f"session {name} not found; open one from the snapshot")
        if renews:
            lease.renew(now_s)
        return lease

    def close(self, client: str, name: str, *, now_s: float) -> None:
        self.find(client, name, now_s=now_s)
        self._end((client, name))
        self.counts.closed += 1

    def expire(self, now_s: float) -> None:
        """Remove the sessions whose lease has expired."""
        for key in [key for key, lease in self._leases.items() if lease.ends_s <= now_s]:
            self._end(key)
            self.counts.expired += 1

    def must_have_room(self, nodes: int) -> None:
        """Raise if adding this many nodes would exceed the limit across all sessions."""
        total = sum(lease.session.node_count for lease in self._leases.values())
        limit = self._bounds.sessions_nodes_max
        if total + nodes > limit:
            self.counts.refused += 1
            raise SessionCapacityError(
                f"sessions hold {total} nodes in total, and the limit is {limit}; retry after "
                "other sessions close"
            )

    def _must_have_place(self, client: str) -> None:
        own = sum(each == client for each, _ in self._leases)
        bounds = self._bounds
        if own >= bounds.sessions_per_client_max:
            self.counts.refused += 1
            raise SessionCapacityError(
                f"the client has reached its limit of {own} sessions; close one"
            )
        if len(self) >= bounds.sessions_max:
            self.counts.refused += 1
            raise SessionCapacityError(
                f"the server has reached its limit of {len(self)} sessions; retry later"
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
