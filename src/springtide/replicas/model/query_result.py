"""Decoded results of Prometheus queries. Values are exact decimals, or NaN or infinite."""

from decimal import Decimal
from typing import TypeAlias

import msgspec


class TimedSample(msgspec.Struct, frozen=True):
    at_ms: int
    value: Decimal


class TimeSeries(msgspec.Struct, frozen=True):
    """Samples in time order; never empty."""

    labels: dict[str, str]
    samples: tuple[TimedSample, ...]


class QuerySucceeded(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """A source that knows the members sets `missing`: empty, or why the total lacks some."""

    series: tuple[TimeSeries, ...]
    warnings: tuple[str, ...] = ()
    missing: str | None = None


class QueryRejected(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Prometheus returned an API error."""

    kind: str
    message: str


class HttpFailed(msgspec.Struct, frozen=True, tag=True):
    """An HTTP error without a Prometheus response body."""

    status: int


class Unreadable(msgspec.Struct, frozen=True, tag=True):
    """The response is malformed or not numeric."""

    why: str


class Unreachable(msgspec.Struct, frozen=True, tag=True):
    """No response: a DNS, connection or TLS error, or a timeout."""

    why: str


QueryResult: TypeAlias = QuerySucceeded | QueryRejected | HttpFailed | Unreadable | Unreachable
