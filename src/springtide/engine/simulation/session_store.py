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
    response: bytes


class IdempotencyCache:
    """A session's responses by operation ID, so that a retried request applies once.

    The cache is bounded and evicts the oldest response first.
    """

    def __init__(self, bounds: SimulationBounds) -> None:
        self._bounds = bounds
        self._responses: OrderedDict[str, _StoredResponse] = OrderedDict()
        self._bytes = 0

    def __len__(self) -> int:
        return len(self._responses)

    def get(self, operation: str, digest: bytes) -> bytes | None:
        """Return the stored response, or None; raise if the ID belongs to another request."""
        stored = self._responses.get(operation)
        if stored is None:
            return None
        if stored.digest != digest:
            raise OperationReusedError(operation)
        return stored.response

    def put(self, operation: str, digest: bytes, response: bytes) -> None:
        self._responses[operation] = _StoredResponse(digest, response)
        self._bytes += len(response)
        while (
            len(self._responses) > self._bounds.operations_max
            or self._bytes > self._bounds.responses_bytes_max
        ) and len(self._responses) > 1:
            _, evicted = self._responses.popitem(last=False)
            self._bytes -= len(evicted.response)


class SessionOperation(msgspec.Struct, frozen=True, kw_only=True):
    """An operation ID, the request digest and an optional revision precondition."""

    operation: str
    digest: bytes
    if_revision: int | None = None


class SessionCounters(msgspec.Struct, kw_only=True):
    opened: int = 0
    expired: int = 0
    closed: int = 0
    rejected: int = 0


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
        self.expires_s = 0.0
        self.revision = 0
        self._operations = IdempotencyCache(bounds)

    def renew(self, now_s: float) -> None:
        self.expires_s = now_s + self.lease_s

    def apply(self, operation: SessionOperation, run: Callable[[int], bytes]) -> bytes:
        """Apply an operation once and return its response.

        `run` receives the new revision, and must change nothing if it raises.
        """
        cached = self._operations.get(operation.operation, operation.digest)
        if cached is not None:
            return cached
        if operation.if_revision not in {None, self.revision}:
            assert operation.if_revision is not None
            raise RevisionMismatchError(expected=operation.if_revision, revision=self.revision)
        response = run(self.revision + 1)
        self.revision += 1
        self._operations.put(operation.operation, operation.digest, response)
        return response


class SessionStore:
    def __init__(self, bounds: SimulationBounds) -> None:
        self._bounds = bounds
        self._leases: dict[tuple[str, str], SessionLease] = {}
        self._open_requests: dict[tuple[str, str], tuple[str, IdempotencyCache]] = {}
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
        operation: SessionOperation,
        populate: Callable[[SessionLease], bytes],
        *,
        inspector: NodeInspector,
        lease_s: float,
        now_s: float,
    ) -> bytes:
        """Open a session and return the response. `name` must be unguessable.

        `populate` adds the initial content. A retry gets the first response for as long as the
        session exists.
        """
        self.expire(now_s)
        key = client, operation.operation
        if key in self._open_requests:
            existing, operations = self._open_requests[key]
            cached = operations.get(operation.operation, operation.digest)
            assert cached is not None
            self._leases[client, existing].renew(now_s)
            return cached
        self._check_session_limits(client)
        session = SessionState(inspector, self._bounds)
        lease = SessionLease(
            session, client=client, name=name, lease_s=lease_s, bounds=self._bounds
        )
        lease.renew(now_s)
        response = populate(lease)
        self._leases[client, name] = lease
        operations = IdempotencyCache(self._bounds)
        operations.put(operation.operation, operation.digest, response)
        self._open_requests[key] = name, operations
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
        for key in [key for key, lease in self._leases.items() if lease.expires_s <= now_s]:
            self._end(key)
            self.counts.expired += 1

    def check_node_limit(self, nodes: int) -> None:
        """Raise if adding this many nodes would exceed the limit across all sessions."""
        total = sum(lease.session.node_count for lease in self._leases.values())
        limit = self._bounds.sessions_nodes_max
        if total + nodes > limit:
            self.counts.rejected += 1
            raise SessionCapacityError(
                f"sessions have {total} nodes in total, and the limit is {limit}; retry after "
                "other sessions close"
            )

    def _check_session_limits(self, client: str) -> None:
        count = sum(owner == client for owner, _ in self._leases)
        bounds = self._bounds
        if count >= bounds.sessions_per_client_max:
            self.counts.rejected += 1
            raise SessionCapacityError(
                f"the client has reached its limit of {count} sessions; close one"
            )
        if len(self) >= bounds.sessions_max:
            self.counts.rejected += 1
            raise SessionCapacityError(
                f"the server has reached its limit of {len(self)} sessions; retry later"
            )

    def _end(self, key: tuple[str, str]) -> None:
        del self._leases[key]
        client, name = key
        for request_key, (opened, _) in list(self._open_requests.items()):
            if request_key[0] == client and opened == name:
                del self._open_requests[request_key]
        self._ended[key] = None
        if len(self._ended) > self._bounds.ended_max:
            self._ended.popitem(last=False)
