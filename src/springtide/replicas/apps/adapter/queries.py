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


def metric_query(metric: MetricDefinition, key: SampleKey | None = None) -> str:
    """Return the query for all workloads, or only for the one with this `key`."""
    return series_query(metric.series, _matchers(metric, key))


def series_query(series: Iterable[str], matchers: Sequence[LabelMatcher]) -> str:
    """Return a query for the matching samples under any of the series names."""
    return " or ".join(_with_timestamps(name, selector(name, matchers)) for name in series)


def _with_timestamps(name: str, expression: str) -> str:
    return f'{expression} or label_replace(timestamp({expression}), "{TIMESTAMP_LABEL}", "{name}", "", "")'


def build_table_from_vector(
    metric: MetricDefinition, vector: InstantVector, *, unix_s: float, fetched_s: float
) -> Generator[None, None, SampleTable]:
    """Build a table, yielding between batches. `unix_s` is used if the vector is empty."""
    marked = [element for element in vector.elements if TIMESTAMP_LABEL in element.metric]
    plain = [element for element in vector.elements if TIMESTAMP_LABEL not in element.metric]
    names = tuple(sorted({element.metric[TIMESTAMP_LABEL] for element in marked}))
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
            seen_s=fetched_s,
            is_partial=bool(vector.warnings),
        )
    )


def _matchers(metric: MetricDefinition, key: SampleKey | None) -> list[LabelMatcher]:
    labels = metric.key_labels
    if key is None:
        return [
            LabelMatcher(label=label, value="", operator=MatchOperator.NOT_EQUAL)
            for label in labels
        ]
    pairs = zip(labels, key, strict=True)
    return [LabelMatcher(label=label, value=value) for label, value in pairs]


def _timestamps(elements: Iterable[VectorElement]) -> Generator[tuple[_Key, float]]:
    for element in elements:
        del element.metric[TIMESTAMP_LABEL]
        yield frozenset(element.metric.items()), float(element.value[1])


def _samples(
    elements: Iterable[VectorElement], times: dict[_Key, float]
) -> Generator[LabeledSample]:
    for element in elements:
        element.metric.pop(_NAME, None)
        sampled_s = times.get(frozenset(element.metric.items()))
        # A sample without a timestamp could be of any age.
        if sampled_s is not None:
            yield LabeledSample(labels=element.metric, text=element.value[1], unix_s=sampled_s)
