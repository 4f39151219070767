"""Progress reporting for long computations. A reporter must not affect results."""

from typing import Protocol


class ProgressReporter(Protocol):
    """Receives frequent progress updates; implementations must be cheap and not block."""

    def begin(self, phase: str) -> None:
        """Report the start of a phase, such as `Planning: iteration 3`."""
        ...

    def placed(self, done: int, total: int) -> None:
        """Report how many pods have been placed."""
        ...


class NullProgress:
    """A progress reporter that discards all updates."""

    def begin(self, phase: str) -> None:
        """Do nothing."""

    def placed(self, done: int, total: int) -> None:
        """Do nothing."""
