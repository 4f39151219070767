"""Errors for traces that parse but cannot be replayed."""

from springtide.base.errors import SpringtideError


class UnusableTraceError(SpringtideError):
    """The nodes, pods, arrival order or load ratio are inconsistent."""
