"""The two executor interfaces.

`observe` raises ObservationError. Actions raise ActionFailedError or OutcomeUnknownError.
"""

from typing import Protocol, TypeAlias, runtime_checkable

from springtide.replicas.model.execution import MemberObservation, ScaleRequest


@runtime_checkable
class IndexExecutor(Protocol):
    """Starts and stops individual members by index, so the caller controls the order."""

    async def observe(self) -> MemberObservation: ...

    async def start(self, index: int) -> None:
        """Start a member unless it is already running."""
        ...

    async def stop(self, index: int) -> None:
        """Request a graceful stop without waiting for it."""
        ...

    async def kill(self, index: int) -> None: ...


@runtime_checkable
class CountExecutor(Protocol):
    """Sets a replica count, and is trusted to remove the highest indexes first."""

    async def observe(self) -> MemberObservation: ...

    async def scale(self, order: ScaleRequest) -> None:
        """Scale to the requested count. Must be idempotent."""
        ...


Executor: TypeAlias = IndexExecutor | CountExecutor
