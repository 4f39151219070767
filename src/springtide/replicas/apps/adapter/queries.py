"""PromQL for the adapter's metrics, and conversion of the results to sample tables.

An instant query returns the evaluation time, not the sample time. Each query therefore also selects
`timestamp()` of its series, marked by an extra label.
"""

from collections.abc import Generator, Iterable, Sequence
from typing import Final

from springtide.replicas.engine.metrics import (
    LabeledSample,
    MetricDefinition,
    SampleKey,
    SampleTable,
    build_table,
)
from springtide.replicas.engine.selectors import selector
from springtide.replicas.model.policy import LabelMatcher, MatchOperator
from springtide.replicas.prometheus import InstantVector, VectorElement

TIMESTAMP_LABEL: Final = "springtide_series"
STEP_ELEMENTS: Final = 1000
_NAME: Final = "__name__"

_Key = frozenset[tuple[str, str]]


def metric_query(metric: MetricDefinition, place: SampleKey | None = None) -> str:
    """Return the query for all workloads, or only for the one at `place`."""
    return series_query(metric.series, _matchers(metric, place))


def series_query(series: Iterable[str], matchers: Sequence[LabelMatcher]) -> str:
    """Return a query for the matching samples under any of the series names."""
    return " or ".join(_with_timestamps(name, selector(name, matchers)) for name in series)


def _with_timestamps(name: str, chosen: str) -> str:
    return f'{chosen} or label_replace(timestamp({chosen}), "{TIMESTAMP_LABEL}", "{name}", "", "")'


def build_table_from_vector(
    metric: MetricDefinition, vector: InstantVector, *, unix_s: float, seen_s: float
) -> Generator[None, None, SampleTable]:
    """Build a table, yielding between batches. `unix_s` is used if the vector is empty."""
    marked = [each for each in vector.elements if TIMESTAMP_LABEL in each.metric]
    plain = [each for each in vector.elements if TIMESTAMP_LABEL not in each.metric]
    names = tuple(sorted({each.metric[TIMESTAMP_LABEL] for each in marked}))
    evaluated_s = vector.elements[0].value[0] if vector.elements else unix_s
    times: dict[_Key, float] = {}
    for start in range(0, len(marked), STEP_ELEMENTS):
        times.update(_timestamps(marked[start : start + STEP_ELEMENTS]))
        yield
    samples: list[LabeledSample] = []
    for start in range(0, len(plain), STEP_ELEMENTS):
        samples += _samples(plain[start : start + STEP_ELEMENTS], times)
        yield
    return (
        yield from build_table(
            metric,
            samples,
            names=names,
            unix_s=evaluated_s,
            seen_s=seen_s,
            is_partial=bool(vector.warnings),
        )
    )


def _matchers(metric: MetricDefinition, place: SampleKey | None) -> list[LabelMatcher]:
    labels = metric.place_labels
    if place is None:
        return [
            LabelMatcher(label=each, value="", operator=MatchOperator.NOT_EQUAL) for each in labels
        ]
    bound = zip(labels, place, strict=True)
    return [LabelMatcher(label=label, value=value) for label, value in bound]


def _timestamps(elements: Iterable[VectorElement]) -> Generator[tuple[_Key, float], None, None]:
    for each in elements:
        del each.metric[TIMESTAMP_LABEL]
        yield frozenset(each.metric.items()), float(each.value[1])


def _samples(
    elements: Iterable[VectorElement], times: dict[_Key, float]
) -> Generator[LabeledSample, None, None]:
    for each in elements:
        each.metric.pop(_NAME, None)
        taken_s = times.get(frozenset(each.metric.items()))
        # A sample without a timestamp could be of any age.
        if taken_s is not None:
            yield LabeledSample(labels=each.metric, text=each.value[1], unix_s=taken_s)
