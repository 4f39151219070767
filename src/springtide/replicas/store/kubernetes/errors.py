"""Maps Kubernetes API errors to store errors."""

from collections.abc import Iterator
from contextlib import contextmanager

from springtide.edge.cluster import errors as cluster
from springtide.replicas.store.errors import (
    StoreConflictError,
    StoreDataError,
    StoreDeniedError,
    StoreFault,
    StoreUnreachableError,
)
from springtide.replicas.store.fencing import FenceReason
from springtide.wire.errors import DocumentError


@contextmanager
def translate_errors() -> Iterator[None]:
    try:
        yield
    except (cluster.ClusterError, DocumentError) as error:
        raise to_store_error(error) from error


def to_store_error(error: cluster.ClusterError | DocumentError) -> StoreFault:
    message = str(error)
    match error:
        case cluster.ConflictError():
            return StoreConflictError(FenceReason.CHANGED, message)
        case (
            cluster.ForbiddenError()
            | cluster.NotFoundError()
            | cluster.NotServedError()
            | cluster.KubeconfigError()
        ):
            return StoreDeniedError(message)
        case cluster.InvalidObjectError() | cluster.MalformedApiResponseError() | DocumentError():
            return StoreDataError(message)
        case _:
            return StoreUnreachableError(message)
