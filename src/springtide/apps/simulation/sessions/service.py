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
    def __init__(self, rules: SimulationContext, clock: Clock) -> None:
        """`clock` is used only for the time limit of estimates."""
        self.rules = rules
        self.sessions = SessionStore(rules.bounds)
        self._clock = clock
        self._reading = RequestDecoder(rules.bounds)

    def filter(
        self, body: Buffer, *, keeps_dynamic: bool = False, live: LiveUsage | None = None
    ) -> SimulatedFilter:
        """Handle `/filter-simulation`."""
        return filter_simulation(body, self.rules, keeps_dynamic=keeps_dynamic, live=live)

    def open(self, client: str, name: str, body: Buffer, at: RequestTime) -> ServiceResponse:
        """Handle `POST /v1/sessions`; `name` is the ID for the new session."""
        return _handle_errors(lambda: self._open(client, name, body, at))

    def call(
        self, client: str, name: str, verb: str, body: Buffer, at: RequestTime
    ) -> ServiceResponse:
        """Handle `POST /v1/sessions/{name}:{verb}`."""
        if verb != EVALUATE and verb not in operations.VERBS:
            known = ", ".join((EVALUATE, *operations.VERBS))
            return problem_response(
                INVALID, f"unknown session operation {verb}; expected one of {known}"
            )
        return _handle_errors(lambda: self._call(client, name, verb, body, at))

    def content(self, client: str, name: str, at: RequestTime) -> ServiceResponse:
        """Handle `GET /v1/sessions/{name}`, which does not renew the lease."""
        return _handle_errors(lambda: self._content(client, name, at))

    def close(self, client: str, name: str, at: RequestTime) -> ServiceResponse:
        """Handle `DELETE /v1/sessions/{name}`."""

        def closed() -> ServiceResponse:
            self.sessions.close(client, name, now_s=at.elapsed_s)
            return ServiceResponse(body=b"", status=204)

        return _handle_errors(closed)

    def estimate(self, body: Buffer) -> ServiceResponse:
        """Handle `POST /v1/estimate`."""

        def made() -> ServiceResponse:
            call = read_body(body, requests.Estimate)
            result = estimate_nodes(call, self.rules, self._reading, self._clock)
            pods = sum(each.count for each in call.pods)
            return json_response(result, tally=RequestStats(pods=pods, nodes=len(call.templates)))

        return _handle_errors(made)

    def _open(self, client: str, name: str, body: Buffer, at: RequestTime) -> ServiceResponse:
        call = read_body(body, requests.OpenSession)
        nodes = self._reading.nodes(call.nodes, call.copies)
        bounds = self.rules.bounds

        def made(lease: SessionLease) -> bytes:
            self.sessions.must_have_room(len(nodes))
            lease.session.add(nodes)
            return msgspec.json.encode(SessionAnswer(**session_fields(lease, lease.revision, at)))

        opened = self.sessions.open(
            client,
            name,
            SessionOperation(operation=call.operation_id, digest=digest("open", call)),
            made,
            sight=self.rules.sight(keeps_dynamic=call.dynamic_fields is DynamicFields.KEEP),
            lease_s=min(call.lease_seconds or bounds.lease_s, bounds.lease_s_max),
            now_s=at.elapsed_s,
        )
        return ServiceResponse(body=opened, status=201, tally=RequestStats(nodes=len(nodes)))

    def _call(
        self, client: str, name: str, verb: str, body: Buffer, at: RequestTime
    ) -> ServiceResponse:
        lease = self.sessions.find(client, name, now_s=at.elapsed_s)
        if verb == EVALUATE:
            return self._evaluate(lease, read_body(body, requests.Evaluate), at)
        call = read_body(body, operations.VERBS[verb])
        change = SessionOperation(
            operation=call.operation_id,
            digest=digest(verb, call),
            if_revision=call.if_revision,
        )

        tally = NO_STATS

        def made(revision: int) -> bytes:
            nonlocal tally
            result = operations.apply_operation(
                lease.session, verb, call, self._reading, self.sessions.must_have_room
            )
            tally = operations.operation_stats(result)
            fields = session_fields(lease, revision, at)
            return msgspec.json.encode(result.kind(**fields, **result.fields))

        body = lease.change(change, made)
        return ServiceResponse(body=body, tally=tally)

    def _evaluate(
        self, lease: SessionLease, call: requests.Evaluate, at: RequestTime
    ) -> ServiceResponse:
        pods = self._reading.pods(call.pods)
        evaluations = tuple(
            operations.evaluate_pod(lease.session, pod, call.nodes, allocations=call.allocations)
            for pod in pods
        )
        return json_response(
            EvaluationAnswer(
                id=lease.name,
                revision=lease.revision,
                expires_at=expiry(lease, at),
                evaluations=evaluations,
            ),
            tally=operations.evaluation_stats(evaluations),
        )

    def _content(self, client: str, name: str, at: RequestTime) -> ServiceResponse:
        lease = self.sessions.find(client, name, now_s=at.elapsed_s, renews=False)
        content = operations.contents(lease.session)
        return json_response(
            SessionContent(**session_fields(lease, lease.revision, at), content=content)
        )


def digest(verb: str, call: RequestT) -> bytes:
    """Hash a request, to detect an operation ID that is reused for another one."""
    return hashlib.sha256(verb.encode() + b" " + msgspec.json.encode(call)).digest()


def session_fields(lease: SessionLease, revision: int, at: RequestTime) -> dict[str, Any]:
    """Return the fields common to all session responses."""
    session = lease.session
    return {
        "id": lease.name,
        "revision": revision,
        "expires_at": expiry(lease, at),
        "nodes": session.node_count,
        "pods": session.pod_count,
        "forks": session.levels,
    }


def expiry(lease: SessionLease, at: RequestTime) -> str:
    """Return the lease's expiry time in RFC 3339 format."""
    return format_timestamp(at.unix_s + lease.ends_s - at.elapsed_s)


def _handle_errors(result: Callable[[], ServiceResponse]) -> ServiceResponse:
    try:
        return result()
    except (SimulationStateError, DocumentError) as error:
        return error_response(error)
