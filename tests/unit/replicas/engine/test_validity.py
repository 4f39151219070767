"""Validity checks of query results."""

from decimal import Decimal

import pytest
from msgspec.structs import replace

from springtide.replicas.engine.validity import (
    PartialTotal,
    UnknownReason,
    UnknownValue,
    ValidityContext,
    is_retryable,
    validate_result,
)
from springtide.replicas.model.policy import MetricPolicy, MultiSeriesMode, Reduction, Validity
from springtide.replicas.model.query_result import (
    HttpFailed,
    QueryRejected,
    QueryResult,
    QuerySucceeded,
    TimedSample,
    TimeSeries,
    Unreachable,
    Unreadable,
)

NOW_MS = 1_000_000
FOUR = ValidityContext(now_ms=NOW_MS, members_expected=4)
POLICY = MetricPolicy(name="cpu")
STRICT = MetricPolicy(name="cpu", validity=Validity(is_zero_unknown=True))
FOREIGN = MetricPolicy(name="x", query="rooms")


def series(row: str, *values: str, at_ms: int = NOW_MS) -> TimeSeries:
    """Return one series of a query result."""
    samples = tuple(TimedSample(at_ms, Decimal(value)) for value in values)
    return TimeSeries({"hpa_q": row}, samples)


def success(
    *values: str, count: str | None = "4", age: str | None = "5", warnings: tuple[str, ...] = ()
) -> QuerySucceeded:
    """Return a query result with a valid count and age by default."""
    rows = [series("v", value) for value in values]
    rows += [series("n", count)] if count is not None else []
    rows += [series("age", age)] if age is not None else []
    return QuerySucceeded(series=tuple(rows), warnings=warnings)


def outcome(
    policy: MetricPolicy, result: QueryResult, context: ValidityContext = FOUR
) -> tuple[str, str]:
    """Return the value or the reason for each direction."""
    values = validate_result(policy, result, context)
    up, down = (
        value.label if isinstance(value, UnknownValue) else f"{value:f}"
        for value in (values.up, values.down)
    )
    return up, down


LATE = QuerySucceeded(
    series=(series("v", "1", at_ms=NOW_MS + 40_000), series("n", "4"), series("age", "5"))
)
BOUNDED = MetricPolicy(name="x", validity=Validity(value_min=1, value_max=10))
EMPTY_IS_ZERO = MetricPolicy(name="x", validity=Validity(is_empty_zero=True))

ROWS: dict[str, tuple[MetricPolicy, QueryResult, tuple[str, str]]] = {
    "negative": (POLICY, success("-3"), ("negative", "negative")),
    "three of four members": (POLICY, success("600", count="3"), ("600", "coverage")),
    "NaN": (POLICY, success("NaN"), ("nan", "nan")),
    "zero counts as unknown": (STRICT, success("0"), ("zero", "zero")),
    "70 s old": (POLICY, success("600", age="70"), ("stale", "stale")),
    "two series": (POLICY, success("1", "2"), ("ambiguous", "ambiguous")),
    "maximum of two series": (replace(POLICY, multi=MultiSeriesMode.MAX), success("1", "2"), ("2", "2")),
    "sum of two series": (replace(POLICY, multi=MultiSeriesMode.SUM), success("1", "2"), ("3", "3")),
    "clock skew": (POLICY, LATE, ("clock", "clock")),
    "no count and no age": (POLICY, success("600", count=None, age=None), ("coverage", "coverage")),
    "90 s old": (POLICY, success("600", age="90"), ("stale", "stale")),
    "empty": (POLICY, success(), ("no_data", "no_data")),
    "empty counts as zero": (EMPTY_IS_ZERO, success(), ("0", "0")),
    "infinity": (POLICY, success("Infinity"), ("nan", "nan")),
    "rejected query": (POLICY, QueryRejected(kind="execution", message="m"), ("api_execution", "api_execution")),
    "unreadable response": (POLICY, Unreadable("it is a page"), ("parse", "parse")),
    "a warning": (POLICY, success("6", warnings=("away",)), ("6", "warning")),
    "custom query without count and age": (FOREIGN, success("42", count=None, age=None), ("42", "42")),
    "timeout": (POLICY, Unreachable("timed out after 10 s"), ("transport", "transport")),
    "a proxy": (POLICY, HttpFailed(502), ("http_502", "http_502")),
    "below its bound": (BOUNDED, success("0"), ("bounds", "bounds")),
    "above its bound": (BOUNDED, success("11"), ("bounds", "bounds")),
    "no age": (POLICY, success("6", age=None), ("stale", "stale")),
    "an age that is none": (POLICY, success("6", age="NaN"), ("stale", "stale")),
    "no count": (POLICY, success("6", count=None), ("coverage", "coverage")),
    "a count that is none": (POLICY, success("6", count="NaN"), ("coverage", "coverage")),
    "half": (POLICY, success("6", count="2"), ("6", "coverage")),
    "less than half": (POLICY, success("6", count="1"), ("coverage", "coverage")),
}  # fmt: skip


@pytest.mark.parametrize(("policy", "result", "verdict"), ROWS.values(), ids=ROWS)
def test_result_is_valid_or_unknown_with_a_reason(
    policy: MetricPolicy, result: QueryResult, verdict: tuple[str, str]
) -> None:
    assert outcome(policy, result) == verdict


MATRIX = {"last": "3", "first": "1", "sum": "6", "avg": "2", "min": "1", "max": "3"}


@pytest.mark.parametrize(("reduction", "value"), MATRIX.items())
def test_several_samples_are_reduced_to_one_value(reduction: str, value: str) -> None:
    policy = replace(FOREIGN, reduction=Reduction(reduction))

    assert outcome(policy, QuerySucceeded(series=(series("v", "1", "2", "3"),))) == (value, value)


def test_one_nan_sample_invalidates_a_series() -> None:
    assert outcome(FOREIGN, QuerySucceeded(series=(series("v", "NaN", "2"),))) == ("nan", "nan")


def test_half_of_three_members_is_two() -> None:
    three = replace(FOUR, members_expected=3)

    assert outcome(POLICY, success("6", count="1"), three) == ("coverage", "coverage")
    assert outcome(POLICY, success("6", count="2"), three) == ("6", "coverage")


def test_of_several_counts_and_ages_the_worst_hold() -> None:
    rows = (series("v", "6"), series("n", "4"), series("n", "3"))

    old = QuerySucceeded(series=(*rows, series("age", "5"), series("age", "70")))
    fresh = QuerySucceeded(series=(*rows, series("age", "5")))

    assert outcome(POLICY, old) == ("stale", "stale")
    assert outcome(POLICY, fresh) == ("6", "coverage")


def test_result_received_long_ago_is_stale() -> None:
    old = replace(FOUR, received_ago_ms=70_000, received_ago_max_ms=50_000)

    assert outcome(POLICY, success("6"), old) == ("stale", "stale")


def test_coverage_is_required_even_when_no_member_is_expected() -> None:
    no_members = replace(FOUR, members_expected=0)

    assert outcome(POLICY, success("6", count=None, age=None), no_members) == (
        "coverage",
        "coverage",
    )


def test_exact_sums_keep_what_a_float_drops() -> None:
    policy = replace(POLICY, multi=MultiSeriesMode.SUM)

    up, _ = outcome(policy, success("100000000000000000000000000000", "0.0000001"))

    assert up == "100000000000000000000000000000.0000001"


RETRYABLE = {
    "unreachable": (Unreachable("refused"), True),
    "http": (HttpFailed(502), True),
    "overloaded": (QueryRejected(kind="timeout", message="m"), True),
    "bad query": (QueryRejected(kind="bad_data", message="m"), False),
    "no data": (success(), False),
    "fine": (success("5"), False),
}


@pytest.mark.parametrize(("result", "expected"), RETRYABLE.values(), ids=RETRYABLE)
def test_only_transient_errors_are_retryable(result: QueryResult, *, expected: bool) -> None:
    assert is_retryable(validate_result(POLICY, result, FOUR).down) is expected


def test_coverage_message_names_reporting_and_required_members() -> None:
    verdict = validate_result(POLICY, success("600", count="3"), FOUR).down

    assert isinstance(verdict, UnknownValue)
    assert verdict.reason is UnknownReason.COVERAGE
    assert verdict.message.startswith("3 of 4 members report; 4 are needed.")


def test_messages_name_the_selector_and_the_instance_label() -> None:
    selector = 'vllm:num_requests_waiting{hpa_target_name="llm"}'
    context = replace(FOUR, selector=selector, instance_label="pod")
    policy = MetricPolicy(name="vllm:num_requests_waiting", has_heartbeat=False)

    empty = validate_result(policy, success(), context).down
    partial = validate_result(policy, success("1", count="1"), context).down

    assert isinstance(empty, UnknownValue)
    assert isinstance(partial, UnknownValue)
    assert empty.message.startswith(f"No series matches {selector}. ")
    assert "page is late" in empty.message
    assert partial.message.endswith(f"by the label pod (metrics.instanceLabel) of {selector}.")


@pytest.mark.parametrize(
    ("changes", "down"),
    [
        ({}, "coverage"),
        ({"coverage_query": "count(rooms)"}, "7"),
        ({"validity": Validity(is_sparse=True)}, "7"),
        ({"down_per_replica": 0}, "7"),
    ],
    ids=["unchecked", "coverage query", "sparse", "scale-up only"],
)
def test_custom_query_allows_a_scale_down_only_if_its_coverage_is_checked_or_waived(
    changes: dict[str, object], down: str
) -> None:
    policy = replace(replace(FOREIGN, down_per_replica=5), **changes)

    assert outcome(policy, success("7")) == ("7", down)


def test_a_source_that_knows_its_members_decides_on_the_coverage() -> None:
    uncounted = success("600", count="1")

    assert outcome(POLICY, replace(uncounted, missing="")) == ("600", "600")
    assert outcome(POLICY, replace(uncounted, missing="A pod is silent.")) == ("600", "coverage")


@pytest.mark.parametrize(
    ("result", "partial"),
    [
        (success("600", count="3"), PartialTotal(known=Decimal(600), missing=1)),
        (success("600"), None),
        (success("600", count="1"), None),
        (success("600", count="3", warnings=("a shard is down",)), None),
    ],
    ids=["one is missing", "complete", "most are missing", "another fault too"],
)
def test_a_total_is_partial_if_only_a_few_members_are_missing(result, partial) -> None:
    assert validate_result(POLICY, result, FOUR).partial == partial
