"""Errors of Prometheus queries."""

from springtide.base.errors import SpringtideError


class PrometheusError(SpringtideError):
    """Base class of query errors."""


class PrometheusUnreachableError(PrometheusError):
    """The connection failed; check the address and certificate, or retry later."""


class QueryTimeoutError(PrometheusError):
    """No complete response arrived in time; retry later."""


class TooManyQueriesError(PrometheusError):
    """The concurrency limit was reached; retry later."""


class QueryRejectedError(PrometheusError):
    """The server returned an error; `kind` is its `errorType`, or else `http_NNN`."""

    def __init__(self, kind: str, why: str) -> None:
        super().__init__(f"The query was refused ({kind}): {why}")
        self.kind = kind


class QueryResultTooLargeError(PrometheusError):
    """The response exceeds the size limit; narrow the query."""


class MalformedQueryResultError(PrometheusError):
    """The response is not from the Prometheus API; check the address."""


class PrometheusTokenError(PrometheusError):
    """The token file cannot be read."""
