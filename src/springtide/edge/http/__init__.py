"""HTTP clients for extenders and application callbacks, with shared TLS and errors."""

from springtide.edge.http.batch_client import CONCURRENCY_MAX, BatchClient, HttpTarget
from springtide.edge.http.bearer import bearer
from springtide.edge.http.callback_client import CallbackClient
from springtide.edge.http.errors import (
    HttpConfigError,
    HttpError,
    HttpStatusError,
    HttpTimeoutError,
    HttpUnreachableError,
    MalformedHttpResponseError,
    ResponseTooLargeError,
)
from springtide.edge.http.simple_get import GetResponse, http_get
from springtide.edge.http.tls import client_context

__all__ = [
    "CONCURRENCY_MAX",
    "BatchClient",
    "CallbackClient",
    "GetResponse",
    "HttpConfigError",
    "HttpError",
    "HttpStatusError",
    "HttpTarget",
    "HttpTimeoutError",
    "HttpUnreachableError",
    "MalformedHttpResponseError",
    "ResponseTooLargeError",
    "bearer",
    "client_context",
    "http_get",
]
