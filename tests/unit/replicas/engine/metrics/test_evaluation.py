"""Adapter metric values and errors."""

from decimal import Decimal
from typing import Final

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from springtide.replicas.engine.metrics import (
    Aggregator,
    LabeledSample,
    MetricDefinition,
    MetricReason,
    MetricRejection,
    MetricRequest,
    MetricResult,
    MetricRole,
    SampleTable,
    WorkloadCounts,
    build_table,
    evaluate_metric,
    parse_metric_request,
)

NOW_UNIX_S: Final = 1_767_322_800.0
SEEN_S: Final = 1000.0
E: Final = MetricDefinition(
    name="hpa_expect_replicas", series=("hpa_expect_replicas",), role=MetricRole.EXPECTED
)
S: Final = MetricDefinition(
    name="hpa_stateful_index",
    series=("hpa_stateful_index",),
    role=MetricRole.INDEX,
    checks_members=True,
)
PLAIN: Final = MetricDefinition(name="load", series=("load",))
CHAT: Final = "hpa_target_name=chat"

Row = tuple[str, float]


def table(
    metric: MetricDefinition, *rows: Row, names: tuple[str, ...] = ("one",), **labels: str
) -> SampleTable:
    """Return the table of samples `(value, age)` of the members of chat in game."""
    samples = [
        LabeledSample(
            labels={
                "k8s_namespace_name": "game",
                "hpa_target_name": "chat",
                "instance": f"chat-{index}",
                **labels,
            },
            text=text,
            unix_s=NOW_UNIX_S - age_s,
        )
        for index, (text, age_s) in enumerate(rows)
    ]
    steps = build_table(
        metric, samples, names=names, unix_s=NOW_UNIX_S, seen_s=SEEN_S, is_partial=False
    )
    while True:
        try:
            next(steps)
        except StopIteration as done:
            built: SampleTable = done.value
            return built


def outcome(
    metric: MetricDefinition,
    *rows: Row,
    selector: str = CHAT,
    namespace: str = "game",
    later_s: float = 0.0,
    workload: WorkloadCounts | None = None,
) -> str:
    """Return the value, or the error status and reason."""
    request = parse_metric_request(metric, namespace, selector)
    if isinstance(request, MetricRejection):
        return f"{request.code} {request.reason}"
    result = evaluate_metric(
        metric, request, table(metric, *rows), now_s=SEEN_S + later_s, workload=workload
    )
    return (
        f"{result.code} {result.reason}"
        if isinstance(result, MetricRejection)
        else str(result.value)
    )


FOUR: Final = WorkloadCounts(members=4, replicas=4)
ROWS: Final = [
    pytest.param(outcome(E, ("8", 5), ("8", 6)), "8", id="equal samples"),
    pytest.param(outcome(E, ("8", 5), ("10", 7)), "10", id="older sample is higher"),
    pytest.param(
        outcome(S, ("1", 5), ("2", 5), ("3", 5), ("0", 5), workload=FOUR),
        "3",
        id="every member reports",
    ),
    pytest.param(
        outcome(S, ("1", 5), workload=WorkloadCounts(members=1, replicas=1)),
        "1",
        id="single member",
    ),
    pytest.param(
        outcome(E, ("8", 5), selector="a=b"), "400 UnboundSelector", id="selector without a target"
    ),
    pytest.param(outcome(E), "404 NoSamples", id="no samples of the expected count"),
    pytest.param(outcome(E, ("8", 90)), "503 StaleSamples", id="stale expected count"),
    pytest.param(outcome(E, ("0", 5)), "503 BelowLeast", id="expected count of zero"),
    pytest.param(outcome(E, ("NaN", 5), ("7", 5)), "7", id="NaN beside a number"),
    pytest.param(outcome(E, ("NaN", 5)), "503 NoValidSamples", id="only NaN"),
    pytest.param(
        outcome(S, ("1", 5), ("2", 5), ("3", 5), workload=FOUR),
        "503 MembersMissing",
        id="silent member",
    ),
    pytest.param(
        outcome(S, ("1", 5), ("2", 5), ("3", 5), workload=replace(FOUR, recorded=4)),
        "4",
        id="silent member has a record",
    ),
    pytest.param(
        outcome(S, ("3", 5), workload=replace(FOUR, recorded=2)),
        "3",
        id="silent members have no records",
    ),
    pytest.param(
        outcome(S, ("1", 5), ("2", 5), ("3", 5), ("0", 5), workload=replace(FOUR, recorded=2)),
        "3",
        id="more samples than records",
    ),
    pytest.param(outcome(S, workload=replace(FOUR, recorded=4)), "404 NoSamples", id="no samples"),
    pytest.param(
        outcome(S, ("2", 90), workload=replace(FOUR, recorded=4)),
        "503 StaleSamples",
        id="stale samples",
    ),
    pytest.param(outcome(E, ("8", 5), later_s=20), "8", id="last value is held"),
    pytest.param(
        outcome(E, ("8", 5), later_s=40), "503 SourceUnavailable", id="last value is too old"
    ),
    pytest.param(outcome(E, ("10.2", 5)), "11", id="fraction"),
    pytest.param(
        outcome(E, ("8", 5), selector="hpa_target_name in (chat,lobby)"),
        "400 UnboundSelector",
        id="selector with two targets",
    ),
    pytest.param(outcome(E, ("8", 5), namespace="other"), "404 NoSamples", id="other namespace"),
    pytest.param(
        outcome(S, ("9", 5), workload=WorkloadCounts(members=1, replicas=4, beyond_s=121)),
        "503 BeyondWorkload",
        id="beyond the workload for 121 s",
    ),
    pytest.param(
        outcome(S, ("9", 5), workload=WorkloadCounts(members=1, replicas=4, beyond_s=119)),
        "9",
        id="beyond the workload for 119 s",
    ),
]


@pytest.mark.parametrize(("actual", "expected"), ROWS)
def test_metric_evaluates_to_its_value_or_error(actual: str, expected: str) -> None:
    assert actual == expected


def test_metric_with_two_series_names_is_ambiguous() -> None:
    request = parse_metric_request(E, "game", CHAT)
    assert isinstance(request, MetricRequest)

    result = evaluate_metric(E, request, table(E, ("8", 5), names=("a", "b")), now_s=SEEN_S)

    assert isinstance(result, MetricRejection)
    assert result.reason is MetricReason.AMBIGUOUS_SERIES
    assert "a, b" in result.message


def test_partial_samples_are_rejected() -> None:
    request = parse_metric_request(E, "game", CHAT)
    assert isinstance(request, MetricRequest)

    result = evaluate_metric(E, request, replace(table(E, ("8", 5)), is_partial=True), now_s=SEEN_S)

    assert isinstance(result, MetricRejection)
    assert result.reason is MetricReason.PARTIAL_ANSWER


def test_result_has_the_timestamp_of_the_oldest_fresh_sample() -> None:
    request = parse_metric_request(E, "game", CHAT)
    assert isinstance(request, MetricRequest)

    result = evaluate_metric(E, request, table(E, ("8", 5), ("8", 25), ("9", 90)), now_s=SEEN_S)

    assert isinstance(result, MetricResult)
    assert result.unix_s == NOW_UNIX_S - 25


@pytest.mark.parametrize(
    ("selector", "expected"),
    [
        (f"{CHAT},instance=chat-1", "2"),
        (f"{CHAT},instance==chat-0", "1"),
        (f"{CHAT},instance!=chat-1", "1"),
        (f"{CHAT},instance in (chat-0,chat-9)", "1"),
        (f"{CHAT},instance notin (chat-1)", "1"),
        (f"{CHAT},instance", "2"),
        (f"{CHAT},!zone", "2"),
        (f"{CHAT},zone", "404 NoSamples"),
        (f"{CHAT},game/room!=a", "2"),
        (f"{CHAT},load>5", "400 MalformedSelector"),
        ("hpa_target_name==chat", "2"),
        ("hpa_target_name in (chat)", "2"),
        ("=", "400 MalformedSelector"),
        ("a" * 5000, "400 MalformedSelector"),
        (",".join(f"a{index}=b" for index in range(21)), "400 MalformedSelector"),
        ("hpa_target_name=", "400 UnboundSelector"),
    ],
)
def test_selector_follows_kubernetes_semantics(selector: str, expected: str) -> None:
    assert outcome(PLAIN, ("1", 5), ("2", 5), selector=selector) == expected


@pytest.mark.parametrize(
    ("aggregator", "expected"),
    [(Aggregator.MAX, "2.5"), (Aggregator.MIN, "1"), (Aggregator.SUM, "3.5")],
)
def test_samples_are_aggregated_to_one_value(aggregator: Aggregator, expected: str) -> None:
    assert outcome(replace(PLAIN, aggregator=aggregator), ("1", 5), ("2.5", 5)) == expected


@pytest.mark.parametrize("text", ["-1", "+Inf", "-Inf", "NaN", "", "x", "1e999999999"])
def test_negative_non_finite_and_malformed_values_are_rejected(text: str) -> None:
    assert outcome(PLAIN, (text, 5)).startswith("503")


@pytest.mark.exhaustive
@given(
    st.lists(
        st.tuples(st.sampled_from(["NaN", "0", "0.4", "3", "17", "-2", "1e30"]), st.floats(0, 200)),
        max_size=5,
    )
)
def test_expected_count_is_the_rounded_up_maximum_of_fresh_samples_or_an_error(
    rows: list[Row],
) -> None:
    result = outcome(E, *rows)

    fresh = [Decimal(text) for text, age_s in rows if age_s <= E.age_s_max and text != "NaN"]
    if result.isdecimal():
        assert Decimal(result) >= 1
        assert Decimal(result) == max(fresh).to_integral_value("ROUND_CEILING")
    else:
        assert result[:3] in {"404", "503"}
