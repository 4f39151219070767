"""Query behavior that the adapter relies on, in the fake and in a real Prometheus."""

import shutil
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final

import pytest

from springtide.edge.machine import MachineClock, MachineWallClock
from springtide.replicas.apps.adapter.queries import (
    TIMESTAMP_LABEL,
    build_table_from_vector,
    metric_query,
    series_query,
)
from springtide.replicas.engine.metrics import SampleTable
from springtide.replicas.model.policy import LabelMatcher
from springtide.replicas.prometheus import (
    MalformedQueryResultError,
    PrometheusUnreachableError,
    QueryRejectedError,
)
from tests.support.fakes.prometheus_api import FakePrometheus, PromReply, prometheus
from tests.support.harness.adapter import EXPECTED, E
from tests.support.harness.polling import eventually
from tests.support.harness.prometheus import real_prometheus, run_query

EXPOSITION: Final = """
hpa_expect_replicas{k8s_namespace_name="game",hpa_target_name="chat",pod="chat-0"} 8
hpa_expect_replicas{k8s_namespace_name="game",hpa_target_name="chat",pod="chat-1"} 10.5
hpa_expect_replicas{k8s_namespace_name="game",hpa_target_name="lobby",pod="lobby-0"} NaN
hpa_expect_replicas{k8s_namespace_name="game",pod="stray-0"} 3
"""
SECOND_NAME: Final = (
    'hpa_expect_replicas_count{k8s_namespace_name="game",hpa_target_name="chat",pod="chat-0"} 8\n'
)

Start = Callable[[str], str]
"""Takes what pods export, and returns the URL of a Prometheus that has scraped it."""


@contextmanager
def fake_prometheus(text: str) -> Iterator[str]:
    """Run the fake with the samples of an exposition."""
    api = FakePrometheus()
    for line in text.strip().splitlines():
        name, _, rest = line.partition("{")
        labels, _, value = rest.partition("} ")
        pairs = dict(pair.split("=") for pair in labels.split(","))
        bare = {key: quoted.strip('"') for key, quoted in pairs.items()}
        api.put(name, value, age_s=0.0, instance="x", job="pods", **bare)
    with prometheus(api):
        yield api.url


@pytest.fixture(params=["standin", pytest.param("real", marks=pytest.mark.e2e)])
def start(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Start]:
    """Return a function that starts the fake or the real Prometheus."""
    program = shutil.which("prometheus")
    if request.param == "real" and program is None:
        pytest.skip("there is no prometheus on the path")
    with ExitStack() as stack:
        yield lambda text: stack.enter_context(
            fake_prometheus(text)
            if request.param == "standin"
            else real_prometheus(program or "", tmp_path, text)
        )


def table(url: str) -> SampleTable:
    """Return the sample table of the expected-replicas metric."""
    steps = build_table_from_vector(
        EXPECTED,
        run_query(url, metric_query(EXPECTED)),
        unix_s=MachineWallClock().unix_s(),
        fetched_s=MachineClock().monotonic_s(),
    )
    while True:
        try:
            next(steps)
        except StopIteration as done:
            result: SampleTable = done.value
            return result


def test_one_query_returns_samples_and_timestamps_of_all_workloads(start: Start) -> None:
    result = table(start(EXPOSITION))

    values = {
        key: sorted(sample.text for sample in samples) for key, samples in result.samples.items()
    }
    assert values == {("game", "chat"): ["10.5", "8"], ("game", "lobby"): ["NaN"]}
    assert result.names == (E,)
    ages = [
        result.unix_s - sample.unix_s for samples in result.samples.values() for sample in samples
    ]
    assert all(-1 <= age <= 30 for age in ages)
    assert abs(result.unix_s - time.time_ns() / 1e9) < 30


def test_metric_exported_under_two_names_reports_both(start: Start) -> None:
    url = start(EXPOSITION + SECOND_NAME)

    metric_names = eventually(lambda: table(url).names, lambda names: len(names) > 1)

    assert metric_names == (E, f"{E}_count")


def test_workload_query_returns_only_its_samples(start: Start) -> None:
    matchers = (LabelMatcher(label="hpa_target_name", value="chat"),)

    rows = run_query(start(EXPOSITION), series_query((E, f"{E}_count"), matchers)).elements

    values = [row.value[1] for row in rows if TIMESTAMP_LABEL not in row.metric]
    assert sorted(values) == ["10.5", "8"]
    assert {row.metric["hpa_target_name"] for row in rows} == {"chat"}
    assert len(rows) == 4


def test_query_without_matches_returns_an_empty_vector(start: Start) -> None:
    url = start(EXPOSITION)

    result = run_query(
        url, 'nothing{a!=""} or label_replace(timestamp(nothing{a!=""}), "b", "c", "", "")'
    )

    assert result.elements == []


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("reply", "error_type", "message"),
    [
        (PromReply(status=422, body=b'{"status":"error","errorType":"execution","error":"many"}'), QueryRejectedError, "execution"),
        (PromReply(status=400, body=b'{"status":"error","errorType":"bad_data","error":"x"}'), QueryRejectedError, "bad_data"),
        (PromReply(status=401, body=b"no"), QueryRejectedError, "http_401"),
        (PromReply(status=302, body=b""), QueryRejectedError, "http_302"),
        (PromReply(status=200, body=b"<html>"), MalformedQueryResultError, "JSON"),
        (PromReply(body=b'{"status":"success","data":{"resultType":"matrix","result":[]}}'), MalformedQueryResultError, "matrix"),
        (PromReply(body=b'{"status":"success"}'), MalformedQueryResultError, "data"),
        (
            PromReply(body=b'{"status":"success","data":{"resultType":"vector","result":[{"metric":{},"histogram":[1,{}]}]}}'),
            MalformedQueryResultError,
            "value",
        ),
    ],
)  # fmt: skip
def test_error_and_malformed_responses_raise(
    reply: PromReply, error_type: type[Exception], message: str
) -> None:
    api = FakePrometheus()
    api.fails_with = reply
    with prometheus(api), pytest.raises(error_type) as raised:
        run_query(api.url, "x")

    assert message in str(raised.value)


def test_a_scalar_is_one_value_without_labels() -> None:
    api = FakePrometheus()
    api.fails_with = PromReply(
        body=b'{"status":"success","data":{"resultType":"scalar","result":[1.5,"3"]}}'
    )

    with prometheus(api):
        (element,) = run_query(api.url, "3").elements

    assert (element.metric, element.value) == ({}, (1.5, "3"))


def test_unreachable_prometheus_raises() -> None:
    with pytest.raises(PrometheusUnreachableError):
        run_query("http://127.0.0.1:9", "x")
