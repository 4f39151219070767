"""Calls to servers that speak HTTP, in the clear or over TLS.

`exchange` posts bodies to one server and returns what it answers or why it did not, `looking` looks at a
page, `calling` asks an application short questions. `opening` has the rules by which all clients are opened, `bearer`
shows a token, `tls` says by which certificates the two know each other, `errors` lists what can go wrong.
"""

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
