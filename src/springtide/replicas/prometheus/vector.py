"""Decodes instant vectors.

Values stay strings to preserve precision. Timestamps are evaluation times, not sample times.
"""

from typing import Annotated, Final

import msgspec

from springtide.replicas.prometheus.errors import MalformedQueryResultError, QueryRejectedError
from springtide.replicas.wire.prometheus import data_warnings

SERIES_MAX: Final = 200_000
_OK: Final = 200
_REDIRECTS: Final = range(300, 400)
_CHECK_URL: Final = "Check the Prometheus URL in the configuration."


class VectorElement(msgspec.Struct, frozen=True):
    """`value` is `(evaluated_unix_s, text)`."""

    metric: dict[str, str]
    value: tuple[float, str]


class InstantVector(msgspec.Struct, frozen=True, kw_only=True):
    """`warnings` are the server's notices that data may be missing."""

    elements: list[VectorElement]
    warnings: tuple[str, ...] = ()


class _Data[T](msgspec.Struct, frozen=True, rename="camel"):
    result_type: str
    result: T


class Envelope[T](msgspec.Struct, frozen=True, rename="camel"):
    status: str
    data: _Data[T] | None = None
    error_type: str = ""
    error: str = ""
    warnings: tuple[str, ...] | None = None
    is_partial: bool = False


_ENVELOPE: Final = msgspec.json.Decoder(Envelope[msgspec.Raw])
_ELEMENTS: Final = msgspec.json.Decoder(
    Annotated[list[VectorElement], msgspec.Meta(max_length=SERIES_MAX)]
)
_SCALAR: Final = msgspec.json.Decoder(tuple[float, str])


def read_vector(body: bytes, *, status: int = _OK) -> InstantVector:
    """Decode a response; raises QueryRejectedError or MalformedQueryResultError."""
    result_type, result, warnings = read_data(body, status, _ENVELOPE)
    try:
        elements = _elements(result_type, result)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise MalformedQueryResultError(
            f"Prometheus returned values that cannot be read: {error}."
        ) from error
    return InstantVector(elements=elements, warnings=warnings)


def read_data[T](
    body: bytes, status: int, decoder: msgspec.json.Decoder[Envelope[T]]
) -> tuple[str, T, tuple[str, ...]]:
    """Return the type of a result, the result and the warnings. Raises as `read_vector` does."""
    try:
        envelope = decoder.decode(body)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise _non_prometheus_error(status) from error
    if envelope.status != "success" or status != _OK:
        kind = envelope.error_type or f"http_{status}"
        raise QueryRejectedError(kind, envelope.error or "no details were given.")
    if envelope.data is None:
        raise MalformedQueryResultError(f"Prometheus returned no data. {_CHECK_URL}")
    warnings = data_warnings(envelope.warnings, is_partial=envelope.is_partial)
    return envelope.data.result_type, envelope.data.result, warnings


def _elements(result_type: str, result: msgspec.Raw) -> list[VectorElement]:
    match result_type:
        case "vector":
            return _ELEMENTS.decode(result)
        case "scalar":
            return [VectorElement({}, _SCALAR.decode(result))]
        case other:
            raise MalformedQueryResultError(f"An instant query returned a {other}. {_CHECK_URL}")


def _non_prometheus_error(status: int) -> QueryRejectedError | MalformedQueryResultError:
    if status == _OK:
        return MalformedQueryResultError(f"The response is not Prometheus JSON. {_CHECK_URL}")
    action = "redirected" if status in _REDIRECTS else "rejected"
    return QueryRejectedError(
        f"http_{status}", f"the query was {action} by a proxy or another server. {_CHECK_URL}"
    )
