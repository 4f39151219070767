"""Store errors, classified by how the caller can recover."""

from springtide.base.errors import SpringtideError


class StoreFault(SpringtideError):
    """Base class of store errors."""


class StoreUnreachableError(StoreFault):
    """The store did not respond. The outcome is unknown, so read before retrying."""


class StoreConflictError(StoreFault):
    """A precondition failed; read and decide again. `reason` is a short code."""

    def __init__(self, reason: str, why: str) -> None:
        super().__init__(why)
        self.reason = reason


class StoreDeniedError(StoreFault):
    """The operation is not permitted; an operator must fix credentials or permissions."""


class StoreLimitError(StoreFault):
    """A key is invalid, or a size or count limit was exceeded."""


class StoreDataError(StoreFault):
    """Stored data cannot be decoded. It is left in place for an operator to inspect."""
