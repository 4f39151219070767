"""Service responses, and the mapping from errors to problem details (RFC 9457)."""

from collections.abc import Mapping
from typing import Final

import msgspec

from springtide.engine.simulation import errors
from springtide.wire.errors import DocumentError
from springtide.wire.simulation import InvalidBodyError
from springtide.wire.simulation.responses import Problem

JSON: Final = "application/json"
PROBLEM_JSON: Final = "application/problem+json"
PROBLEMS: Final = "https://springtide.io/problems/"
"""Prefix of problem type URIs, which are identifiers and need not resolve."""


ANSWERED: Final = "answered"


class RequestStats(msgspec.Struct, frozen=True, kw_only=True):
    """Statistics of one request, for metrics and logs.

    `pods` were evaluated on `nodes` nodes each; `pod` is set if there was only one. `anew` counts
    node cache misses, and `replays` the nodes whose pods were placed again. `reasons` counts nodes
    by rejection reason.
    """

    pod: str = ""
    pods: int = 0
    nodes: int = 0
    anew: int = 0
    replays: int = 0
    reasons: Mapping[str, int] = {}


NO_STATS: Final = RequestStats()


class ServiceResponse(msgspec.Struct, frozen=True, kw_only=True):
    """A response. `outcome` is its metric label: `answered` or the problem's name."""

    body: bytes
    status: int = 200
    content_type: str = JSON
    outcome: str = ANSWERED
    tally: RequestStats = NO_STATS


class ProblemType(msgspec.Struct, frozen=True):
    name: str
    status: int
    title: str


INVALID: Final = ProblemType("invalid-request", 400, "The request is invalid.")
OVERLOADED: Final = ProblemType("overloaded", 429, "Too many requests.")
DEADLINE: Final = ProblemType("deadline-exceeded", 504, "The request timed out.")
DENIED: Final = ProblemType("denied", 403, "The client is not authorized.")
BODY_TOO_LARGE: Final = ProblemType("body-too-large", 413, "The request body is too large.")
BODY_TOO_SLOW: Final = ProblemType("body-too-slow", 408, "Timed out reading the request body.")
ENCODED: Final = ProblemType("encoded", 415, "The content encoding is not supported.")
UNAUTHENTICATED: Final = ProblemType("unknown-client", 401, "The client is not authenticated.")
INTERNAL: Final = ProblemType("internal", 500, "Internal error.")
AUTH_UNAVAILABLE: Final = ProblemType("unsure", 503, "Authentication is temporarily unavailable.")

KINDS: Final[Mapping[type[Exception], ProblemType]] = {
    errors.UnknownSessionError: ProblemType("no-such-session", 404, "The session was not found."),
    errors.SessionEndedError: ProblemType("session-ended", 410, "The session has ended."),
    errors.RevisionMismatchError: ProblemType(
        "revision-moved", 409, "The session is at another revision."
    ),
    errors.OperationReusedError: ProblemType(
        "operation-reused", 409, "The operation ID was already used."
    ),
    errors.InvalidOperationError: ProblemType("contradiction", 422, "The request is inconsistent."),
    errors.SimulationTooLargeError: ProblemType(
        "too-large", 413, "A request or session limit was exceeded."
    ),
    errors.SessionCapacityError: ProblemType(
        "too-many", 429, "The session limit has been reached."
    ),
}
"""The problem type of each engine error."""


def json_response(body: msgspec.Struct, *, stats: RequestStats = NO_STATS) -> ServiceResponse:
    return ServiceResponse(body=msgspec.json.encode(body), tally=stats)


def problem_response(
    kind: ProblemType, detail: str, *, field: str = "", revision: int | None = None
) -> ServiceResponse:
    details = Problem(
        type=PROBLEMS + kind.name,
        title=kind.title,
        status=kind.status,
        detail=detail,
        field=field,
        revision=revision,
    )
    return ServiceResponse(
        body=msgspec.json.encode(details),
        status=kind.status,
        content_type=PROBLEM_JSON,
        outcome=kind.name,
    )


def error_response(error: errors.SimulationStateError | DocumentError) -> ServiceResponse:
    """Convert an exception to a problem response."""
    kind = KINDS.get(type(error), INVALID)
    field = error.field if isinstance(error, InvalidBodyError) else ""
    revision = error.revision if isinstance(error, errors.RevisionMismatchError) else None
    return problem_response(kind, str(error), field=field, revision=revision)
