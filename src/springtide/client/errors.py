"""Client errors, grouped by what the caller can do."""

from springtide.base.errors import SpringtideError
from springtide.wire.simulation.responses import Problem


class SimulationFault(SpringtideError):
    """Base class of all failed calls."""


class ServiceUnreachableError(SimulationFault):
    """No valid response arrived. Check the address, network and certificates."""


class ProblemFault(SimulationFault):
    """The service returned an error; `problem` has the details."""

    def __init__(self, problem: Problem, retry_after_s: float | None = None) -> None:
        super().__init__(f"{problem.title} {problem.detail}".strip())
        self.problem = problem
        self.retry_after_s = retry_after_s


class AccessDeniedError(ProblemFault):
    """The client is not authenticated, or its identity is not allowlisted."""


class OverloadedError(ProblemFault):
    """The service is overloaded. Retry after `retry_after_s`."""


class DeadlineExceededError(ProblemFault):
    """The request timed out. Send a smaller one or raise the timeout."""


class SessionGoneError(ProblemFault):
    """The session does not exist or has expired. Open a new one from your own snapshot."""


class StaleRevisionError(ProblemFault):
    """The session was changed concurrently; `problem` has its current revision."""


class BadRequestError(ProblemFault):
    """The request is malformed or inconsistent."""
