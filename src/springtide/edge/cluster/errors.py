"""Cluster errors, grouped by what the caller can do.

After `ClusterUnreachableError` or `ApiServerError`, a write may or may not have been applied. After
any other error it was not.
"""

from springtide.base.errors import SpringtideError


class ClusterError(SpringtideError):
    """A cluster request failed. The message names the object and the remedy."""


class KubeconfigError(ClusterError):
    """The kubeconfig or its credentials are unusable."""


class ClusterUnreachableError(ClusterError):
    """No complete response arrived. Check the address, network and certificates."""


class ClusterTimeoutError(ClusterUnreachableError):
    """The request timed out."""


class WatchStalledError(ClusterTimeoutError):
    """An open watch delivered nothing, not even a bookmark. Restart it."""


class ConnectionLostError(ClusterUnreachableError):
    """An established connection broke. The request can be retried."""


class _RetryableError(ClusterError):
    """A transient error. `retry_after_s` is None if the server gave no delay."""

    def __init__(self, message: str, retry_after_s: float | None = None) -> None:
        super().__init__(message)
        self.retry_after_s = retry_after_s


class ThrottledError(_RetryableError):
    """HTTP 429. Retry after `retry_after_s`."""


class EvictionBlockedError(ThrottledError):
    """A PodDisruptionBudget currently forbids the eviction."""


class ApiServerError(_RetryableError):
    """HTTP 5xx. Retry with backoff."""


class ForbiddenError(ClusterError):
    """HTTP 403. Retrying does not help until the permission is granted."""


class UnauthorizedError(ForbiddenError):
    """HTTP 401. The credentials must be renewed."""


class NotServedError(ClusterError):
    """The server does not serve this resource."""


class NotFoundError(ClusterError):
    """The object does not exist."""


class ConflictError(ClusterError):
    """The object changed or was recreated. Read it and decide again."""


class AlreadyExistsError(ConflictError):
    """An object of that name exists."""


class GoneError(ClusterError):
    """The resource version or continue token has expired. List again."""


class InvalidObjectError(ClusterError):
    """Validation or admission rejected the request."""


class MalformedApiResponseError(ClusterError):
    """The response is not in the format of the Kubernetes API."""
