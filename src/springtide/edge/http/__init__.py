"""HTTP clients for extenders and application callbacks, with shared TLS and errors.

The clients are not exported here, so that the cluster connection gets `tls` without httpx2.
"""

from springtide.edge.http.bearer import bearer
from springtide.edge.http.errors import (
    HttpConfigError,
    HttpError,
    HttpStatusError,
    HttpTimeoutError,
    HttpUnreachableError,
    ResponseTooLargeError,
)
from springtide.edge.http.tls import client_context

__all__ = [
    "HttpConfigError",
    "HttpError",
    "HttpStatusError",
    "HttpTimeoutError",
    "HttpUnreachableError",
    "ResponseTooLargeError",
    "bearer",
    "client_context",
]
