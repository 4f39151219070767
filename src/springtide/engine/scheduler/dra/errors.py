"""Errors that abort a device search."""

from springtide.base.errors import SpringtideError


class ClaimAllocationError(SpringtideError):
    """The claims cannot be evaluated on this node, which aborts the scheduling attempt."""


class SearchLimitError(SpringtideError):
    """The search exceeded its step or depth limit."""
