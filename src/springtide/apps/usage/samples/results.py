"""Decodes the results of instant and range queries into one form."""

import re
import textwrap
from collections.abc import Sequence
from functools import lru_cache
from typing import Final, NamedTuple

import msgspec
import numpy as np
from numpy.typing import NDArray

from springtide.apps.usage.samples.labels import LabelReader, Series
from springtide.replicas.prometheus import MalformedQueryResultError, QueryRejectedError
from springtide.replicas.prometheus.vector import read_data

_READ_BYTES_MAX: Final = 4096
_WORDS_CHARS_MAX: Final = 200
_SERIES_CACHED_MAX: Final = 1 << 16
_BATCH: Final = 256
"""The points of this many series are decoded in one call, which is fast and needs little memory."""


class Result(NamedTuple):
    """Each series has the next of the `points`, by its count. A point is a time and a value."""

    series: Sequence[Series] = ()
    counts: Sequence[int] = ()
    points: NDArray[np.float64] = np.empty((0, 2))

    def values(self) -> list[tuple[Series, float]]:
        """Return each series with its last value."""
        last = self.points[np.cumsum(self.counts, dtype=np.int64) - 1, 1]
        return list(zip(self.series, last.tolist(), strict=True))


class _Element(msgspec.Struct, frozen=True, gc=False):
    metric: msgspec.Raw
    value: msgspec.Raw = msgspec.Raw()
    values: msgspec.Raw = msgspec.Raw()


_ELEMENTS: Final = msgspec.json.Decoder(list[_Element])
_LABELS: Final = msgspec.json.Decoder(dict[str, str])
_NUMBERS: Final = msgspec.json.Decoder(list[float], strict=False)


class ResultDecoder:
    """Decodes responses. Most series recur in every slice, so their labels are read once."""

    def __init__(self, labels: LabelReader) -> None:
        self._series = lru_cache(_SERIES_CACHED_MAX)(lambda raw: labels.read(_LABELS.decode(raw)))

    def decode(self, body: bytes, status: int, end_s: float) -> tuple[Result, Sequence[str]]:
        """Return the result of a response, and the server's warnings. Raises `PrometheusError`.

        The values of a vector are those of `end_s`, the time that was asked for.
        """
        raw, warnings = _read_data(body, status)
        try:
            return self._result(_ELEMENTS.decode(raw), end_s), warnings
        except (msgspec.DecodeError, ValueError) as error:
            message = f"Prometheus returned values that cannot be read: {error}."
            raise MalformedQueryResultError(message) from error

    def _result(self, elements: Sequence[_Element], end_s: float) -> Result:
        series, counts, texts = [], [], []
        for element in elements:
            text = bytes(element.value or element.values).translate(None, b"[]")
            if commas := text.count(b","):
                series.append(self._series(bytes(element.metric)))
                counts.append(commas // 2 + 1)
                texts.append(text)
        if not series:
            return Result()
        batches = [_numbers(texts[at : at + _BATCH]) for at in range(0, len(texts), _BATCH)]
        points = np.concatenate(batches).reshape(sum(counts), 2)
        if elements[0].value:
            points[:, 0] = end_s
        return Result(series, counts, points)


def _numbers(texts: Sequence[bytes]) -> NDArray[np.float64]:
    # The decoder takes "Inf", but not "+Inf".
    numbers = _NUMBERS.decode(b"[%b]" % b",".join(texts).replace(b"+", b""))
    return np.fromiter(numbers, np.float64, len(numbers))


def _read_data(body: bytes, status: int) -> tuple[msgspec.Raw, Sequence[str]]:
    try:
        _, result, warnings = read_data(body, status)
    except QueryRejectedError as error:
        # A proxy, or a store such as Mimir, refuses in words of its own.
        if error.kind == f"http_{status}" and (words := _words(body)):
            raise QueryRejectedError(error.kind, f'"{words}".') from error
        raise
    return result, warnings


def _words(body: bytes) -> str:
    """Return the start of a response as one line, without its markup."""
    text = re.sub("<[^<>]*>", " ", body[:_READ_BYTES_MAX].decode(errors="replace"))
    return textwrap.shorten(text, _WORDS_CHARS_MAX, placeholder=" ...")
