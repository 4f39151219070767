"""Faults of a cluster as faults of a store: what somebody who only wants to store can do about them."""

from collections.abc import Iterator
from contextlib import contextmanager

from springtide.edge.cluster import errors as cluster
from springtide.replicas.store.errors import (
    StoreConflictError,
    StoreDataError,
    StoreDeniedError,
    StoreError,
    StoreUnreachableError,
)
from springtide.replicas.store.fencing import FenceReason
from springtide.wire.errors import DocumentError


@contextmanager
def translate_errors() -> Iterator[None]:
    """Raise what a store raises instead of what a cluster does."""
    try:
        yield
    except (cluster.ClusterError, DocumentError) as fault:
        raise to_store_error(fault) from fault


def to_store_error(fault: cluster.ClusterError | DocumentError) -> StoreError:
    """Return the fault of a store that stands for one of a cluster."""
    words = str(fault)
    match fault:
        case cluster.ConflictError():
            return StoreConflictError(FenceReason.CHANGED, words)
        case (
            cluster.ForbiddenError()
            | cluster.NotFoundError()
            | cluster.NotServedError()
            | cluster.KubeconfigError()
        ):
            return StoreDeniedError(words)
        case cluster.InvalidObjectError() | cluster.MalformedApiResponseError() | DocumentError():
            return StoreDataError(words)
        case _:
            return StoreUnreachableError(words)
