"""Errors that abort a device search."""

from typing import Final

from springtide.base.errors import SpringtideError

CANNOT_ALLOCATE: Final = "cannot allocate all claims"


class ClaimAllocationError(SpringtideError):
    """The claims cannot be evaluated on this node, which aborts the scheduling attempt."""


class NodeFailureError(SpringtideError):
    """The search cannot finish on this node, as at its step limit. Other nodes are still tried."""
