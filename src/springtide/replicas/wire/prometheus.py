"""Decodes Prometheus query responses to exact decimals.

An error that also carries data is still an error. Numbers beyond the range of a float are rejected
before any arithmetic.
"""

from collections.abc import Iterable
from decimal import Decimal, InvalidOperation
from http import HTTPStatus
from typing import Final

import msgspec

from springtide.replicas.model.query_result import (
    HttpFailed,
    QueryRejected,
    QueryResult,
    QuerySucceeded,
    TimedSample,
    TimeSeries,
    Unreadable,
)

BODY_BYTES_MAX: Final = 8 * 1024 * 1024
DIGITS_MAX: Final = 400
EXPONENT_MAX: Final = 400

_ENVELOPED: Final = frozenset({
    HTTPStatus.BAD_REQUEST, HTTPStatus.UNPROCESSABLE_ENTITY, HTTPStatus.SERVICE_UNAVAILABLE,
    HTTPStatus.INTERNAL_SERVER_ERROR, HTTPStatus.NOT_FOUND,
})  # fmt: skip
_PAIR: Final = 2


class _Envelope(msgspec.Struct, frozen=True, rename="camel"):
    status: str
    data: object = None
    error_type: str = ""
    error: str = ""
    warnings: list[str] | None = None
    is_partial: bool = False


class _UnexpectedDataError(Exception):
    """The data does not follow the Prometheus format."""


def read_query_result(status: int, body: bytes) -> QueryResult:
    is_success = HTTPStatus.OK <= status < HTTPStatus.MULTIPLE_CHOICES
    if not is_success:
        return _failure(status, body)
    if len(body) > BODY_BYTES_MAX:
        return Unreadable(f"it has {len(body)} bytes; the limit is {BODY_BYTES_MAX}")
    envelope = _envelope(body)
    if envelope is None:
        return Unreadable("it is not a Prometheus API response")
    return _rejection(envelope) or _content(envelope)


def data_warnings(warnings: Iterable[str] | None, *, is_partial: bool) -> tuple[str, ...]:
    """Return the warnings that mean data may be missing.

    Thanos lists informational notes as warnings; VictoriaMetrics sets `isPartial` instead of warning.
    """
    relevant = tuple(
        warning for warning in warnings or () if not warning.startswith("PromQL info:")
    )
    return (*relevant, "the response is partial (isPartial)") if is_partial else relevant


def _failure(status: int, body: bytes) -> QueryRejected | HttpFailed:
    is_enveloped = status in _ENVELOPED and len(body) <= BODY_BYTES_MAX
    envelope = _envelope(body) if is_enveloped else None
    rejection = _rejection(envelope) if envelope is not None else None
    return rejection or HttpFailed(status)


def _envelope(body: bytes) -> _Envelope | None:
    try:
        return msgspec.json.decode(body, type=_Envelope)
    except msgspec.DecodeError, UnicodeDecodeError:
        return None


def _rejection(envelope: _Envelope) -> QueryRejected | None:
    if envelope.status == "success":
        return None
    return QueryRejected(kind=envelope.error_type or "unknown", message=envelope.error)


def _content(envelope: _Envelope) -> QuerySucceeded | Unreadable:
    try:
        series = _series(envelope.data)
    except _UnexpectedDataError as error:
        return Unreadable(str(error))
    return QuerySucceeded(
        series=series, warnings=data_warnings(envelope.warnings, is_partial=envelope.is_partial)
    )


def _series(data: object) -> tuple[TimeSeries, ...]:
    match data:
        case {"resultType": "vector" | "matrix", "result": list(items)}:
            return tuple(_time_series(item) for item in items)
        case {"resultType": "scalar", "result": list(pair)}:
            return (TimeSeries({}, (_sample(pair),)),)
        case {"resultType": str(kind)}:
            raise _UnexpectedDataError(f"expected a numeric result, got a {kind}")
        case _:
            raise _UnexpectedDataError("it has no result")


def _time_series(item: object) -> TimeSeries:
    match item:
        case {"histogram": _} | {"histograms": _}:
            raise _UnexpectedDataError("expected a number, got a histogram")
        case {"metric": dict(labels), "value": list(pair)}:
            return TimeSeries(_labels(labels), (_sample(pair),))
        case {"metric": dict(labels), "values": list(pairs)} if pairs:
            return TimeSeries(_labels(labels), tuple(_sample(pair) for pair in pairs))
        case _:
            raise _UnexpectedDataError("a series has no value")


def _labels(labels: dict[object, object]) -> dict[str, str]:
    return {str(name): str(value) for name, value in labels.items()}


def _sample(pair: object) -> TimedSample:
    if not isinstance(pair, list) or len(pair) != _PAIR:
        raise _UnexpectedDataError("a sample has no timestamp")
    at_s = _number(pair[0])
    if not at_s.is_finite():
        raise _UnexpectedDataError("a timestamp is not a number")
    return TimedSample(int(at_s * 1000), _number(pair[1]))


def _number(value: object) -> Decimal:
    if isinstance(value, bool) or not isinstance(value, int | float | str):
        raise _UnexpectedDataError(f"expected a number, got {type(value).__name__}")
    text = str(value)
    if len(text) > DIGITS_MAX:
        raise _UnexpectedDataError("a number has too many digits")
    try:
        number = Decimal(text)
    except InvalidOperation as error:
        raise _UnexpectedDataError(f'"{text}" is not a number') from error
    if number.is_finite() and number and abs(number.adjusted()) > EXPONENT_MAX:
        raise _UnexpectedDataError(f'"{text}" is out of range')
    return Decimal("NaN") if number.is_nan() else number
