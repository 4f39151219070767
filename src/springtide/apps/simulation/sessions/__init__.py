"""The simulation service without its transport: bytes of calls to replies.

`filter_simulation` answers a call without state, `Service` every call there is; `rules` sets up what they go
by. Whoever serves them adds sockets, identities, limits of rates and bodies, deadlines, and the time.
"""

from springtide.apps.simulation.sessions.context import SimulationContext, build_context
from springtide.apps.simulation.sessions.responses import (
    AUTH_UNAVAILABLE,
    BODY_TOO_LARGE,
    BODY_TOO_SLOW,
    DEADLINE,
    DENIED,
    ENCODED,
    INTERNAL,
    INVALID,
    OVERLOADED,
    UNAUTHENTICATED,
    ProblemType,
    RequestStats,
    ServiceResponse,
    problem_response,
)
from springtide.apps.simulation.sessions.service import RequestTime, SimulationService
from springtide.apps.simulation.sessions.stateless_filter import filter_failure, filter_simulation

__all__ = [
    "AUTH_UNAVAILABLE",
    "BODY_TOO_LARGE",
    "BODY_TOO_SLOW",
    "DEADLINE",
    "DENIED",
    "ENCODED",
    "INTERNAL",
    "INVALID",
    "OVERLOADED",
    "UNAUTHENTICATED",
    "ProblemType",
    "RequestStats",
    "RequestTime",
    "ServiceResponse",
    "SimulationContext",
    "SimulationService",
    "build_context",
    "filter_failure",
    "filter_simulation",
    "problem_response",
]
