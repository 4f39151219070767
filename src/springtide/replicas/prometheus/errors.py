"""Errors of Prometheus queries."""

from springtide.base.errors import SpringtideError


class PrometheusError(SpringtideError):
    """Base class of query errors. `outcome` is the label value in the adapter's query metric."""

    outcome = "PrometheusFault"


class PrometheusUnreachableError(PrometheusError):
    """The connection failed; check the address and certificate, or retry later."""

    outcome = "Unreachable"


class QueryTimeoutError(PrometheusError):
    """No complete response arrived in time; retry later."""

    outcome = "TimedOut"


class TooManyQueriesError(PrometheusError):
    """The concurrency limit was reached; retry later."""

    outcome = "Crowded"


class QueryRejectedError(PrometheusError):
    """The server returned an error; `kind` is its `errorType`, or else `http_NNN`."""

    outcome = "Refused"

    def __init__(self, kind: str, why: str) -> None:
        super().__init__(f"The query was rejected ({kind}): {why}")
        self.kind = kind


class QueryResultTooLargeError(PrometheusError):
    """The response exceeds the size limit; narrow the query."""

    outcome = "TooLarge"


class MalformedQueryResultError(PrometheusError):
    """The response is not from the Prometheus API; check the address."""

    outcome = "Malformed"


class PrometheusTokenError(PrometheusError):
    """The token file cannot be read."""

    outcome = "Unusable"
