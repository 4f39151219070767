"""Errors of simulation requests. A failed request changes no state."""

from springtide.base.errors import SpringtideError


class SimulationStateError(SpringtideError):
    """Base class of simulation errors."""


class UnknownSessionError(SimulationStateError):
    """The session is unknown to this client, or ended long ago. Open a new one."""


class SessionEndedError(SimulationStateError):
    """The session expired or was closed. Open a new one."""


class RevisionMismatchError(SimulationStateError):
    """The revision precondition failed. Read the state again before retrying."""

    def __init__(self, *, expected: int, revision: int) -> None:
        super().__init__(
            f"the session is at revision {revision}, but the request expects {expected}; read "
            "the session again and retry"
        )
        self.revision = revision


class OperationReusedError(SimulationStateError):
    """An operation ID was reused for a different request."""

    def __init__(self, operation: str) -> None:
        super().__init__(
            f"operation {operation} was already used for a different request; use a unique ID "
            "for each operation"
        )


class InvalidOperationError(SimulationStateError):
    """The request refers to a missing object or adds a duplicate."""


class SimulationTooLargeError(SimulationStateError):
    """A per-request or per-session limit was exceeded."""


class SessionCapacityError(SimulationStateError):
    """The session capacity is exhausted. Close a session or retry later."""
