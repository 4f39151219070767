"""Client for the query API of Prometheus and compatible servers."""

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
