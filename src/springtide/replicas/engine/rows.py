"""Splits a query result into value, coverage and age."""

from collections.abc import Callable, Iterable
from decimal import ROUND_CEILING, Context, Decimal
from typing import Final

import msgspec

from springtide.replicas.engine.queries import AGE_ROW, COUNT_ROW, FRESH_ROW, ROW_LABEL, VALUE_ROW
from springtide.replicas.model.policy import Reduction
from springtide.replicas.model.query_result import QuerySucceeded, TimeSeries

_EXACT: Final = Context(prec=1400, rounding=ROUND_CEILING)
"""Enough precision to add any two floats exactly; repeating means are rounded up."""


class QueryRows(msgspec.Struct, frozen=True, kw_only=True):
    """A missing count or age is None, not zero."""

    values: tuple[Decimal, ...]
    at_ms: int | None = None
    count: Decimal | None = None
    age_s: Decimal | None = None
    warnings: tuple[str, ...] = ()
    fresh_values: tuple[Decimal, ...] = ()
    missing: str | None = None


def rows_of(result: QuerySucceeded, reduction: Reduction) -> QueryRows:
    """Split a result by its row label; unlabeled series are values."""
    values = _labelled(result.series, VALUE_ROW)
    return QueryRows(
        values=tuple(reduce_series(series, reduction) for series in values),
        at_ms=max((series.samples[-1].at_ms for series in result.series), default=None),
        count=_smallest(_labelled(result.series, COUNT_ROW)),
        age_s=_largest(_labelled(result.series, AGE_ROW)),
        warnings=result.warnings,
        missing=result.missing,
        fresh_values=tuple(
            reduce_series(series, reduction) for series in _labelled(result.series, FRESH_ROW)
        ),
    )


def reduce_series(series: TimeSeries, reduction: Reduction) -> Decimal:
    numbers = [sample.value for sample in series.samples]
    if len(numbers) == 1:
        return numbers[0]
    if not all(number.is_finite() for number in numbers):
        return Decimal("NaN")
    return _REDUCERS[reduction](numbers)


def total(numbers: Iterable[Decimal]) -> Decimal:
    """Return the exact sum."""
    result = Decimal(0)
    for number in numbers:
        result = _EXACT.add(result, number)
    return result


def _labelled(series: Iterable[TimeSeries], row: str) -> list[TimeSeries]:
    return [item for item in series if item.labels.get(ROW_LABEL, VALUE_ROW) == row]


def _smallest(series: list[TimeSeries]) -> Decimal | None:
    return min((_last_value(item) for item in series), default=None)


def _largest(series: list[TimeSeries]) -> Decimal | None:
    return max((_last_value(item) for item in series), default=None)


def _last_value(series: TimeSeries) -> Decimal:
    """Return the last value, with NaN mapped to infinity so that it can be compared."""
    last = series.samples[-1].value
    return Decimal("Infinity") if last.is_nan() else last


def _mean(numbers: list[Decimal]) -> Decimal:
    return _EXACT.divide(total(numbers), Decimal(len(numbers)))


_REDUCERS: Final[dict[Reduction, Callable[[list[Decimal]], Decimal]]] = {
    Reduction.LAST: lambda numbers: numbers[-1],
    Reduction.FIRST: lambda numbers: numbers[0],
    Reduction.SUM: total,
    Reduction.AVG: _mean,
    Reduction.MIN: min,
    Reduction.MAX: max,
}
