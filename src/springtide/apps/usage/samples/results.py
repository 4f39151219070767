"""Decodes the results of instant and range queries into one form."""

import re
import textwrap
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

import msgspec

from springtide.apps.usage.samples.labels import Labels
from springtide.replicas.prometheus import MalformedQueryResultError, QueryRejectedError
from springtide.replicas.prometheus.vector import read_data

_READ_BYTES_MAX: Final = 4096
_WORDS_CHARS_MAX: Final = 200


class Series(NamedTuple):
    labels: Labels
    times_s: Sequence[float]
    values: Sequence[float]


class _Element(msgspec.Struct, frozen=True, gc=False):
    metric: dict[str, str]
    value: tuple[float, str] | None = None
    values: msgspec.Raw = msgspec.Raw(b"[]")


_ELEMENTS: Final = msgspec.json.Decoder(list[_Element])
_POINTS: Final = msgspec.json.Decoder(list[tuple[float, str]])


def read_series(body: bytes, status: int, end_s: float) -> tuple[Iterator[Series], Sequence[str]]:
    """Return the series of a response, and the server's warnings. Raises `PrometheusError`.

    A vector has one value for each series, which is that of `end_s`, the time that was asked for.
    """
    try:
        _, result, warnings = read_data(body, status)
    except QueryRejectedError as error:
        # A proxy, or a store such as Mimir, refuses in words of its own.
        if error.kind == f"http_{status}" and (words := _words(body)):
            raise QueryRejectedError(error.kind, f'"{words}".') from error
        raise
    return _series(result, end_s), warnings


def _words(body: bytes) -> str:
    """Return the start of a response as one line, without its markup."""
    text = re.sub("<[^<>]*>", " ", body[:_READ_BYTES_MAX].decode(errors="replace"))
    return textwrap.shorten(text, _WORDS_CHARS_MAX, placeholder=" ...")


def _series(result: msgspec.Raw, end_s: float) -> Iterator[Series]:
    # Decoding the points of one series at a time takes a tenth of the memory.
    try:
        for element in _ELEMENTS.decode(result):
            points = (
                [(end_s, element.value[1])] if element.value else _POINTS.decode(element.values)
            )
            if points:
                times_s, texts = zip(*points, strict=True)
                yield Series(element.metric, times_s, list(map(float, texts)))
    except (msgspec.DecodeError, ValueError) as error:
        message = f"Prometheus returned values that cannot be read: {error}."
        raise MalformedQueryResultError(message) from error
