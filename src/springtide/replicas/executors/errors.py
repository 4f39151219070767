"""Executor errors, classified by what is known about the effect."""

from springtide.base.errors import SpringtideError


class ExecutorError(SpringtideError):
    """Base class of executor errors."""


class ObservationError(ExecutorError):
    """The members cannot be observed; take no action."""


class ActionFailedError(ExecutorError):
    """The action had no effect and may be retried."""


class OutcomeUnknownError(ExecutorError):
    """The action may have taken effect, or may still do so; observe before retrying."""
