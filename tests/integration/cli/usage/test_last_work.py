"""A held card is waste three days after its last work."""

import pytest

from tests.support.builders.card_cases import ALWAYS, one_card, profiled, said, series
from tests.support.builders.card_truth import DAY, ENCODER, HOUR
from tests.support.builders.dcgm import ENGINE_ACTIVE
from tests.support.builders.device_holders import holder
from tests.support.builders.gpu_clusters import GPU, plain_node


def runs(*hours_ago, then=()):
    """A card that has worked for three minutes at each of these times."""
    spans = [span for at in hours_ago for span in ((int(at * HOUR), 70), (int(at * HOUR) - 3, 0))]
    return [*profiled([(ALWAYS, 0), *spans, *then]), series(0, metric=ENCODER)]


def neighbor(hours_ago):
    own = series([(ALWAYS, 5), (hours_ago * HOUR, 0)], pod="q", pod_uid="q")
    return [series(60, pod=""), series(60, pod_uid="p"), own]


STOPPED = [(ALWAYS, 99), (73 * HOUR, 0)]
CASES = {
    "once": runs(84),
    "one-session": runs(84.5, 84),
    "several": runs(144, 120, 96),
    "trained": [*profiled(STOPPED), series(0, metric=ENCODER)],
    "gauge": [series(STOPPED), series(0, metric=ENCODER)],
    "gauge-silent": [series(0), series(0, metric=ENCODER)],
    "gauge-weekend": [series([(ALWAYS, 0), (71 * HOUR, 70), (71 * HOUR - 3, 0)])],
    "profiled-today": [
        series(0),
        series([(DAY, 0)], metric=ENGINE_ACTIVE),
        series(0, metric=ENCODER),
    ],
    "weekend": runs(96, 71),
    "outage": runs(100, then=[(90 * HOUR, None), (40 * HOUR, 0)]),
    "two-pauses": runs(140, then=[(96 * HOUR, None), (25 * HOUR, 0)]),
    "one-of-two": [*runs(144, 120), series(90, card="a-1")],
    "unnamed": [series(90, pod=""), series([(ALWAYS, 90), (4 * DAY, 0)], pod="", card="a-1")],
    "back-today": [series([(ALWAYS, 0), (4 * DAY, None), (2 * HOUR, 0)])],
    "neighbor-stopped": neighbor(84),
    "neighbor-paused": neighbor(64),
}
STOP = "Stop it, or let it request no device."


@pytest.mark.parametrize(
    ("case", "text"),
    [
        ("once", f"3.5 days ago. {STOP}"),
        ("one-session", f"3.5 days ago. {STOP}"),
        ("trained", f"3 days ago. {STOP}"),
        ("several", "4 days ago. There were 3 runs, so release the device between runs."),
    ],
)
def test_card_without_work_in_three_days_is_unused(usage, case, text):
    report = usage(case, *one_card())

    assert said(report) == [("Unused", f"The device last worked {text}")]
    assert report["summary"].startswith("1 of 1 device does no work")


@pytest.mark.parametrize(
    ("case", "time"),
    [
        ("gauge", "for 3 days"),
        ("gauge-silent", "in the last 7 days"),
        ("profiled-today", "in the last 7 days"),
    ],
)
def test_zeros_of_a_gauge_prove_only_little_use(usage, case, time):
    report = usage(case, *one_card())

    text = f"No sample has shown work {time}. Ask its owner; the samples can miss brief work."
    assert said(report) == [("Unused", text)]
    assert report["summary"].startswith("1 of 1 device does little or no work")


@pytest.mark.parametrize(
    ("case", "work"), [("trained", "without work"), ("gauge", "with little or no work")]
)
def test_summary_of_a_namespace_is_no_surer_than_the_samples(usage, case, work):
    report = usage(case, *one_card(), flags=("-n", "default", "-o", "json"))

    assert f"They leave 1 {work}," in report["summary"]


@pytest.mark.parametrize(
    ("case", "subject"),
    [("weekend", "It last worked"), ("gauge-weekend", "A sample last showed work")],
)
def test_weekend_is_no_waste(usage, case, subject):
    ((kind, text),) = said(usage(case, *one_card()))

    assert kind == "LowUse"
    assert f"{subject} 70 hours ago." in text


@pytest.mark.parametrize("case", ["outage", "two-pauses", "back-today"])
def test_time_without_samples_is_no_pause(usage, case):
    assert usage(case, *one_card())["waste"] == []


@pytest.mark.parametrize(("case", "count"), [("neighbor-stopped", 1), ("neighbor-paused", 0)])
def test_pod_that_has_stopped_on_a_busy_card_is_listed(usage, case, count):
    node = plain_node("a", {GPU: 2}, {f"{GPU}.replicas": "2"})

    report = usage(case, node, holder("p", "a", 1), holder("q", "a", 1))

    text = "No sample has shown work of its own in the last 3.5 days; other pods use its cards. Ask its owner."
    assert said(report) == [("LowUse", text)] * count


def test_workload_that_works_on_another_card_is_told_to_request_fewer(usage):
    (item,) = usage("one-of-two", plain_node("a", {GPU: 2}), holder("p", "a", 2))["waste"]

    assert item["remedy"].startswith("Request fewer devices")


@pytest.mark.parametrize(("age", "wasted"), [(20, 0), (2 * DAY, 1)])
def test_quiet_card_may_be_that_of_a_new_pod(usage, age, wasted):
    items = plain_node("a", {GPU: 2}), holder("p", "a", 1), holder("q", "a", 1)

    assert usage("unnamed", *items, ages={"p": age}, code=1)["bill"]["wasted"]["devices"] == wasted
