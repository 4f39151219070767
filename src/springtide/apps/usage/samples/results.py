"""Decodes the results of instant and range queries into one form."""

import re
import struct
import textwrap
from collections.abc import Sequence
from functools import cache
from itertools import compress
from typing import Final, NamedTuple

import msgspec
import numpy as np
from numpy.typing import NDArray

from springtide.apps.usage.samples.labels import SERIES_CACHED_MAX, LabelReader, Series
from springtide.replicas.prometheus import MalformedQueryResultError, QueryRejectedError
from springtide.replicas.prometheus.vector import Envelope, read_data

_READ_BYTES_MAX: Final = 4096
_WORDS_CHARS_MAX: Final = 200
_BATCH: Final = 256
"""The points of this many series are decoded in one call, which is fast and needs little memory."""


class Result(NamedTuple):
    """Each series has the next of the `points`, by its count. A point is a time and a value."""

    series: Sequence[Series] = ()
    counts: NDArray[np.int64] = np.empty(0, np.int64)
    points: NDArray[np.float64] = np.empty((0, 2))

    def values(self) -> list[tuple[Series, float]]:
        """Return each series with its last value."""
        last = self.points[self.counts.cumsum() - 1, 1]
        return list(zip(self.series, last.tolist(), strict=True))


class _Element(msgspec.Struct, frozen=True, gc=False):
    metric: msgspec.Raw
    value: tuple[float, str] | None = None
    values: msgspec.Raw = msgspec.Raw(b"[]")


_ENVELOPE: Final = msgspec.json.Decoder(Envelope[list[_Element]])
_LABELS: Final = msgspec.json.Decoder(dict[str, str])
_NUMBERS: Final = msgspec.json.Decoder(list[list[float]], strict=False)


class ResultDecoder:
    """Decodes responses. Most series recur in every slice, so their labels are read once."""

    def __init__(self, labels: LabelReader) -> None:
        self._series = cache(lambda raw: labels.read(_LABELS.decode(raw)))

    def decode(self, body: bytes, status: int, end_s: float) -> tuple[Result, Sequence[str]]:
        """Return the result of a response, and the server's warnings. Raises `PrometheusError`.

        The values of a vector are those of `end_s`, the time that was asked for.
        """
        elements, warnings = _read_data(body, status)
        try:
            return self._result(elements, end_s), warnings
        except (msgspec.DecodeError, ValueError) as error:
            message = f"Prometheus returned values that cannot be read: {error}."
            raise MalformedQueryResultError(message) from error

    def _result(self, elements: Sequence[_Element], end_s: float) -> Result:
        if self._series.cache_info().currsize > SERIES_CACHED_MAX:
            self._series.cache_clear()
        series = [self._series(bytes(element.metric)) for element in elements]
        values = [float(element.value[1]) for element in elements if element.value]
        if len(values) == len(series):
            counts = np.ones(len(series), np.int64)
            return Result(series, counts, np.stack((counts * end_s, values), axis=1))
        # Most series that only show that a card exists have the points of the one before.
        texts, repeats, previous = [], [], None
        for element in elements:
            if element.values != previous:
                texts.append(previous := element.values)
            repeats.append(len(texts) - 1)
        batches = [_points(texts[at : at + _BATCH]) for at in range(0, len(texts), _BATCH)]
        counts, points = map(np.concatenate, zip(*batches, strict=True))
        if len(texts) < len(series):
            ends, counts = counts.cumsum()[repeats], counts[repeats]
            indexes = np.arange(counts.sum()) + (ends - counts.cumsum()).repeat(counts)
            points = points.take(indexes, axis=0)
        return Result(list(compress(series, counts.tolist())), counts[counts > 0], points)


def _points(texts: Sequence[msgspec.Raw]) -> tuple[NDArray[np.int64], NDArray[np.float64]]:
    """Return the number of points in each text, such as `[[600,"1"],[1200,"2"]]`, and all points."""
    # The decoder takes "Inf", but not "+Inf".
    flat = b"|".join(texts).translate(None, b"[]+").replace(b"|", b"],[")
    lists = _NUMBERS.decode(b"[[%b]]" % flat)
    counts = np.array([len(numbers) // 2 for numbers in lists], np.int64)
    # This is faster than NumPy's own conversion of a list.
    packed = b"".join([struct.pack(f"{len(numbers)}d", *numbers) for numbers in lists])
    return counts, np.frombuffer(packed).reshape(counts.sum(), 2)


def _read_data(body: bytes, status: int) -> tuple[list[_Element], Sequence[str]]:
    try:
        _, result, warnings = read_data(body, status, _ENVELOPE)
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
