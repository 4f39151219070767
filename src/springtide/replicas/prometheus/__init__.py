"""The query API of Prometheus, and of whatever answers like it.

`asking` asks over HTTP within limits of time, size and number, `vector` reads what comes, and `errors` lists
what can go wrong. Answers that may be incomplete say so; nothing is guessed.
"""

from springtide.replicas.prometheus.client import PrometheusClient, PrometheusConfig
from springtide.replicas.prometheus.errors import (
    MalformedQueryResultError,
    PrometheusError,
    PrometheusTokenError,
    PrometheusUnreachableError,
    QueryRejectedError,
    QueryResultTooLargeError,
    QueryTimeoutError,
    TooManyQueriesError,
)
from springtide.replicas.prometheus.vector import InstantVector, VectorElement, read_vector

__all__ = [
    "InstantVector",
    "MalformedQueryResultError",
    "PrometheusClient",
    "PrometheusConfig",
    "PrometheusError",
    "PrometheusTokenError",
    "PrometheusUnreachableError",
    "QueryRejectedError",
    "QueryResultTooLargeError",
    "QueryTimeoutError",
    "TooManyQueriesError",
    "VectorElement",
    "read_vector",
]
