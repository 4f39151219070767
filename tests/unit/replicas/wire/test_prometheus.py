"""Decoding of Prometheus responses."""

from decimal import Decimal

import msgspec
import pytest

from springtide.replicas.model.query_result import (
    HttpFailed,
    QueryRejected,
    QueryResult,
    QuerySucceeded,
    TimedSample,
    TimeSeries,
    Unreadable,
)
from springtide.replicas.wire.prometheus import BODY_BYTES_MAX, read_query_result


def body(kind: str, result: object, **extra: object) -> bytes:
    """Return an envelope of success."""
    data = {"resultType": kind, "result": result}
    return msgspec.json.encode({"status": "success", "data": data, **extra})


def vector(value: object) -> bytes:
    """Return a vector of one value."""
    return body("vector", [{"metric": {"service_name": "chat"}, "value": [1000.5, value]}])


def single_sample(value: str) -> QuerySucceeded:
    return QuerySucceeded(
        series=(TimeSeries({"service_name": "chat"}, (TimedSample(1_000_500, Decimal(value)),)),)
    )


ERROR_BODY = b'{"status":"error","errorType":"execution","error":"many-to-many","data":{"x":1}}'
ROWS: dict[str, tuple[int, bytes, QueryResult]] = {
    "one sample": (200, vector("4800"), single_sample("4800")),
    "an empty vector": (200, body("vector", []), QuerySucceeded(series=())),
    "infinity": (200, vector("+Inf"), single_sample("Infinity")),
    "a scalar": (
        200, body("scalar", [1, "3"]), QuerySucceeded(series=(TimeSeries({}, (TimedSample(1000, Decimal(3)),)),))
    ),
    "an execution error": (422, ERROR_BODY, QueryRejected(kind="execution", message="many-to-many")),
    "an HTML page": (200, b"<html>log in</html>", Unreadable("it is not a Prometheus API response")),
    "a histogram": (
        200,
        body("vector", [{"metric": {}, "histogram": [1, {"count": "3"}]}]),
        Unreadable("expected a number, got a histogram"),
    ),
    "an exponent": (200, vector("1e-07"), single_sample("1e-07")),
    "a warning": (
        200,
        body("vector", [], warnings=["a store is away"]),
        QuerySucceeded(series=(), warnings=("a store is away",)),
    ),
    "a number in JSON": (200, vector(42), single_sample("42")),
    "a log-in": (302, b"", HttpFailed(302)),
    "a proxy without a backend": (503, b"no backend", HttpFailed(503)),
    "a text": (200, body("string", [1, "x"]), Unreadable("expected a numeric result, got a string")),
    "no number": (200, vector("many"), Unreadable('"many" is not a number')),
    "a truth": (200, vector(value=True), Unreadable("expected a number, got bool")),
    "endless": (200, vector("1e99999"), Unreadable('"1e99999" is out of range')),
    "long": (
        200,
        vector("1" * 500),
        Unreadable("a number has too many digits"),
    ),
    "no data": (200, b'{"status":"success","data":null}', Unreadable("it has no result")),
    "no samples": (
        200,
        body("matrix", [{"metric": {}, "values": []}]),
        Unreadable("a series has no value"),
    ),
    "no time": (
        200,
        body("vector", [{"metric": {}, "value": ["1"]}]),
        Unreadable("a sample has no timestamp"),
    ),
    "no finite time": (200, body("scalar", ["NaN", "1"]), Unreadable("a timestamp is not a number")),
    "a success with a failure's status": (400, body("vector", []), HttpFailed(400)),
}  # fmt: skip


@pytest.mark.parametrize(("status", "data", "expected"), ROWS.values(), ids=ROWS)
def test_response_body_is_decoded(status: int, data: bytes, expected: QueryResult) -> None:
    assert read_query_result(status, data) == expected


def test_nan_is_preserved() -> None:
    result = read_query_result(200, vector("NaN"))

    assert isinstance(result, QuerySucceeded)
    assert result.series[0].samples[0].value.is_nan()


def test_a_matrix_keeps_its_times() -> None:
    values = [[1, "1"], [2, "2"], [3, "3"]]

    result = read_query_result(200, body("matrix", [{"metric": {}, "values": values}]))

    assert isinstance(result, QuerySucceeded)
    assert [sample.value for sample in result.series[0].samples] == [1, 2, 3]


def test_oversized_body_is_not_decoded() -> None:
    result = read_query_result(200, b" " * (BODY_BYTES_MAX + 1))

    assert isinstance(result, Unreadable)
    assert str(BODY_BYTES_MAX) in result.why
