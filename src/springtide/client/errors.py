"""Client errors, grouped by what the caller can do."""

from springtide.base.errors import SpringtideError
from springtide.wire.simulation.responses import Problem


class SimulationClientError(SpringtideError):
    """Base class of all failed calls."""


class ServiceUnreachableError(SimulationClientError):
    """No valid response arrived. Check the address, network and certificates."""


class ProblemError(SimulationClientError):
    """The service returned an error; `problem` has the details."""

    def __init__(self, problem: Problem, retry_after_s: float | None = None) -> None:
        super().__init__(f"{problem.title} {problem.detail}".strip())
        self.problem = problem
        self.retry_after_s = retry_after_s


class AccessDeniedError(ProblemError):
    """The client is not authenticated, or its identity is not allowlisted."""


class OverloadedError(ProblemError):
    """The service is overloaded. Retry after `retry_after_s`."""


class DeadlineExceededError(ProblemError):
    """The request timed out. Send a smaller one or raise the timeout."""


class SessionGoneError(ProblemError):
    """The session does not exist or has expired. Open a new one from your own snapshot."""


class StaleRevisionError(ProblemError):
    """The session was changed concurrently; `problem` has its current revision."""


class BadRequestError(ProblemError):
    """The request is malformed or inconsistent."""
