"""The operations of the simulation service, from request body to response.

It owns only the sessions. The server supplies client identities, timestamps and session IDs, and
enforces body, rate and time limits.
"""

import hashlib
from collections.abc import Callable
from typing import Any, Final

import msgspec

from springtide.apps.simulation.sessions import operations
from springtide.apps.simulation.sessions.context import SimulationContext
from springtide.apps.simulation.sessions.decoder import RequestDecoder
from springtide.apps.simulation.sessions.estimate import estimate_nodes
from springtide.apps.simulation.sessions.responses import (
    INVALID,
    NO_STATS,
    RequestStats,
    ServiceResponse,
    error_response,
    json_response,
    problem_response,
)
from springtide.apps.simulation.sessions.stateless_filter import SimulatedFilter, filter_simulation
from springtide.base.clock import Clock
from springtide.base.timestamps import format_timestamp
from springtide.engine.simulation.errors import SimulationStateError
from springtide.engine.simulation.session_store import SessionLease, SessionOperation, SessionStore
from springtide.engine.simulation.stateless import LiveUsage
from springtide.wire.errors import DocumentError
from springtide.wire.extender.json_scanner import Buffer
from springtide.wire.simulation import requests
from springtide.wire.simulation.requests import DynamicFields, RequestT, read_body
from springtide.wire.simulation.responses import EvaluationAnswer, SessionAnswer, SessionContent

EVALUATE: Final = "evaluate"


class RequestTime(msgspec.Struct, frozen=True, kw_only=True):
    """The arrival time of a request, on the monotonic and wall clocks."""

    elapsed_s: float
    unix_s: float


class SimulationService:
    def __init__(self, context: SimulationContext, clock: Clock) -> None:
        """`clock` is used only for the time limit of estimates."""
        self.context = context
        self.sessions = SessionStore(context.bounds)
        self._clock = clock
        self._decoder = RequestDecoder(context.bounds)

    def filter(
        self, body: Buffer, *, keeps_dynamic: bool = False, live: LiveUsage | None = None
    ) -> SimulatedFilter:
        """Handle `/filter-simulation`."""
        return filter_simulation(body, self.context, keeps_dynamic=keeps_dynamic, live=live)

    def open(self, client: str, name: str, body: Buffer, at: RequestTime) -> ServiceResponse:
        """Handle `POST /v1/sessions`; `name` is the ID for the new session."""
        return _handle_errors(lambda: self._open(client, name, body, at))

    def call(
        self, client: str, name: str, verb: str, body: Buffer, at: RequestTime
    ) -> ServiceResponse:
        """Handle `POST /v1/sessions/{name}:{verb}`."""
        if verb != EVALUATE and verb not in operations.VERBS:
            verbs = ", ".join((EVALUATE, *operations.VERBS))
            return problem_response(
                INVALID, f"unknown session operation {verb}; expected one of {verbs}"
            )
        return _handle_errors(lambda: self._call(client, name, verb, body, at))

    def content(self, client: str, name: str, at: RequestTime) -> ServiceResponse:
        """Handle `GET /v1/sessions/{name}`, which does not renew the lease."""
        return _handle_errors(lambda: self._content(client, name, at))

    def close(self, client: str, name: str, at: RequestTime) -> ServiceResponse:
        """Handle `DELETE /v1/sessions/{name}`."""

        def close_session() -> ServiceResponse:
            self.sessions.close(client, name, now_s=at.elapsed_s)
            return ServiceResponse(body=b"", status=204)

        return _handle_errors(close_session)

    def estimate(self, body: Buffer) -> ServiceResponse:
        """Handle `POST /v1/estimate`."""

        def run_estimate() -> ServiceResponse:
            request = read_body(body, requests.Estimate)
            result = estimate_nodes(request, self.context, self._decoder, self._clock)
            pods = sum(group.count for group in request.pods)
            return json_response(
                result, stats=RequestStats(pods=pods, nodes=len(request.templates))
            )

        return _handle_errors(run_estimate)

    def _open(self, client: str, name: str, body: Buffer, now: RequestTime) -> ServiceResponse:
        request = read_body(body, requests.OpenSession)
        nodes = self._decoder.nodes(request.nodes, request.copies)
        bounds = self.context.bounds

        def populate(lease: SessionLease) -> bytes:
            self.sessions.check_node_limit(len(nodes))
            lease.session.add(nodes)
            return msgspec.json.encode(SessionAnswer(**session_fields(lease, lease.revision, now)))

        response = self.sessions.open(
            client,
            name,
            SessionOperation(operation=request.operation_id, digest=digest("open", request)),
            populate,
            inspector=self.context.inspector(
                keeps_dynamic=request.dynamic_fields is DynamicFields.KEEP
            ),
            lease_s=min(request.lease_seconds or bounds.lease_s, bounds.lease_s_max),
            now_s=now.elapsed_s,
        )
        return ServiceResponse(body=response, status=201, tally=RequestStats(nodes=len(nodes)))

    def _call(
        self, client: str, name: str, verb: str, body: Buffer, now: RequestTime
    ) -> ServiceResponse:
        lease = self.sessions.find(client, name, now_s=now.elapsed_s)
        if verb == EVALUATE:
            return self._evaluate(lease, read_body(body, requests.Evaluate), now)
        request = read_body(body, operations.VERBS[verb])
        change = SessionOperation(
            operation=request.operation_id,
            digest=digest(verb, request),
            if_revision=request.if_revision,
        )

        stats = NO_STATS

        def apply(revision: int) -> bytes:
            nonlocal stats
            result = operations.apply_operation(
                lease.session, verb, request, self._decoder, self.sessions.check_node_limit
            )
            stats = operations.operation_stats(result)
            fields = session_fields(lease, revision, now)
            return msgspec.json.encode(result.kind(**fields, **result.fields))

        body = lease.apply(change, apply)
        return ServiceResponse(body=body, tally=stats)

    def _evaluate(
        self, lease: SessionLease, request: requests.Evaluate, now: RequestTime
    ) -> ServiceResponse:
        pods = self._decoder.pods(request.pods)
        evaluations = tuple(
            operations.evaluate_pod(
                lease.session, pod, request.nodes, allocations=request.allocations
            )
            for pod in pods
        )
        return json_response(
            EvaluationAnswer(
                id=lease.name,
                revision=lease.revision,
                expires_at=expiry(lease, now),
                evaluations=evaluations,
            ),
            stats=operations.evaluation_stats(evaluations),
        )

    def _content(self, client: str, name: str, now: RequestTime) -> ServiceResponse:
        lease = self.sessions.find(client, name, now_s=now.elapsed_s, renews=False)
        content = operations.contents(lease.session)
        return json_response(
            SessionContent(**session_fields(lease, lease.revision, now), content=content)
        )


def digest(verb: str, request: RequestT) -> bytes:
    """Hash a request, to detect an operation ID that is reused for another one."""
    return hashlib.sha256(verb.encode() + b" " + msgspec.json.encode(request)).digest()


def session_fields(lease: SessionLease, revision: int, now: RequestTime) -> dict[str, Any]:
    """Return the fields common to all session responses."""
    session = lease.session
    return {
        "id": lease.name,
        "revision": revision,
        "expires_at": expiry(lease, now),
        "nodes": session.node_count,
        "pods": session.pod_count,
        "forks": session.fork_depth,
    }


def expiry(lease: SessionLease, now: RequestTime) -> str:
    """Return the lease's expiry time in RFC 3339 format."""
    return format_timestamp(now.unix_s + lease.expires_s - now.elapsed_s)


def _handle_errors(operation: Callable[[], ServiceResponse]) -> ServiceResponse:
    try:
        return operation()
    except (SimulationStateError, DocumentError) as error:
        return error_response(error)
