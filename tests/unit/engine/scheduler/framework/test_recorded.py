"""Recorded filter and score results of kube-scheduler 1.37."""

import gzip
import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from tools.replay.kube import MIXED, TOPICS, Case, replay_filters
from tools.replay.kube_attempt import is_listed_difference

DIRECTORY = Path(__file__).parents[4] / "recorded" / "kube"


def cases(topic: str) -> Iterator[Case]:
    with gzip.open(DIRECTORY / f"filters-{topic}.jsonl.gz", "rt", encoding="utf-8") as lines:
        yield from map(json.loads, lines)


def topics() -> list[str]:
    files = sorted(DIRECTORY.glob("filters-*.jsonl.gz"))
    return [file.name.removeprefix("filters-").removesuffix(".jsonl.gz") for file in files]


@pytest.mark.parametrize("topic", TOPICS)
@pytest.mark.exhaustive
def test_results_match_the_recording(topic: str, sample) -> None:
    mismatches = {
        case["id"]: differences
        for case in sample(cases(topic))
        if (differences := replay_filters(case))
    }

    assert mismatches == {}


def test_every_topic_is_replayed() -> None:
    assert set(topics()) == {*TOPICS, MIXED}


@pytest.mark.exhaustive
def test_mixed_cases_match_the_recording(sample) -> None:
    mismatches = {
        case["id"]: differences
        for case in sample(cases(MIXED))
        if (differences := replay_filters(case)) and not is_listed_difference(case, differences)
    }

    assert mismatches == {}


WRONG = {"code": "Error"}


@pytest.mark.parametrize(
    ("field", "wrong"),
    [
        ("pre_filter_combined", WRONG),
        ("absent_status", WRONG),
        ("node_status", {"node-0": WRONG}),
        ("feasible", ["node-0"]),
        ("fit_error", "0/0 nodes are available:"),
        ("pre_filter", [{"plugin": "NodeName", **WRONG}]),
        ("filter", {}),
        ("outcome", "schedulable"),
        ("num_all_nodes", 0),
        ("event", "0/0 nodes are available:"),
        ("post_filter", {"code": "Success", "message": ""}),
        ("nominated_node_taken", True),
        ("unschedulable_plugins", []),
        ("pending_plugins", ["VolumeBinding"]),
    ],
)
def test_replay_detects_a_difference(field: str, wrong: object) -> None:
    case = next(
        case for case in cases("node-affinity-fields") if has_all_failure_fields(case["expect"])
    )
    corrupted = {**case, "expect": {**case["expect"], field: wrong}}

    differences = replay_filters(corrupted)

    assert replay_filters(case) == []
    assert any(text.startswith(field) for text in differences)


@pytest.mark.parametrize(
    ("topic", "field", "wrong"),
    [
        ("dra-basic", "allocations", {"node-0": []}),
        ("dra-first-available", "scores", {"node-0": {"DynamicResources": {"raw": 99}}}),
        ("dra-allocated", "post_filter", {"message": "deallocation of ResourceClaim completed"}),
        ("dra-basic", "pre_enqueue", [{"plugin": "DynamicResources", **WRONG}]),
        ("dra-selectors", "outcome", "nothing"),
    ],
)
def test_replay_detects_a_difference_in_devices(topic: str, field: str, wrong: object) -> None:
    case = next(
        case
        for case in cases(topic)
        if {"node-0"} <= case["expect"].get("allocations", {}).keys() or field == "post_filter"
    )
    corrupted = {**case, "expect": {**case["expect"], field: wrong}}

    differences = replay_filters(corrupted)

    assert replay_filters(case) == []
    assert any(text.startswith(field) for text in differences)


@pytest.mark.parametrize(
    ("field", "wrong"),
    [
        ("scores", {"node-0": {}}),
        ("score_skipped", ["ImageLocality"]),
        ("score_error", "why"),
        ("totals", {"node-0": 1}),
    ],
)
def test_replay_detects_a_difference_in_scores(field: str, wrong: object) -> None:
    case = next(case for case in cases("scores-images") if "totals" in case["expect"])
    corrupted = {**case, "expect": {**case["expect"], field: wrong}}

    differences = replay_filters(corrupted)

    assert replay_filters(case) == []
    assert any(text.startswith(field) for text in differences)


def has_all_failure_fields(expected: Case) -> bool:
    """Return whether nothing fits, for reasons inside and outside of the named nodes."""
    return (
        expected.keys() >= {"absent_status", "node_status", "fit_error"}
        and "reasons" in (expected["absent_status"])
    )
