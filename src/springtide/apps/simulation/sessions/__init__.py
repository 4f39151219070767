"""The simulation service without its transport: request bodies to responses.

The server adds sockets, authentication, rate and size limits, timeouts and clocks.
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
