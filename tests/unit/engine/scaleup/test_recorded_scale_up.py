"""Recorded scale-up decisions of the Cluster Autoscaler, replayed."""

import gzip
import json
from pathlib import Path

import pytest

from tools.replay.autoscaler import Case, skip_reason
from tools.replay.autoscaler_scale_up import (
    ALL_OR_NOTHING,
    EXISTING,
    QUOTAS,
    listed_difference,
    replay_scale_up,
)

RECORDING = Path(__file__).parents[3] / "recorded" / "autoscaler" / "scale-up.jsonl.gz"
SLICE = 120


@pytest.fixture(scope="module")
def cases() -> list[Case]:
    with gzip.open(RECORDING, "rt", encoding="utf-8") as lines:
        recorded = [json.loads(line) for line in lines]
    return [case for case in recorded if skip_reason(case) is None]


def test_decisions_match_the_recordings(cases: list[Case], sample) -> None:
    chosen = sample(cases[:: len(cases) // SLICE])

    failures = {
        case["id"]: differences
        for case in chosen
        if (differences := replay_scale_up(case)) and not listed_difference(case)
    }

    assert failures == {}
    assert len(chosen) >= sample.minimum(SLICE)


def test_a_node_of_another_size_is_counted_as_it_is(cases: list[Case]) -> None:
    case = next(entry for entry in cases if entry["id"] == "su-0031")

    assert replay_scale_up(case)
    assert listed_difference(case) == QUOTAS


def test_an_existing_node_that_takes_a_pod_is_no_new_one(cases: list[Case]) -> None:
    case = next(entry for entry in cases if entry["id"] == "su-0106")

    assert replay_scale_up(case)
    assert listed_difference(case) == EXISTING


def test_zero_or_max_group_gets_no_partial_scale_up(cases: list[Case]) -> None:
    case = next(entry for entry in cases if entry["id"] == "su-x291")

    assert replay_scale_up(case)
    assert listed_difference(case) == ALL_OR_NOTHING


def test_replay_reports_a_difference(cases: list[Case]) -> None:
    case = cases[0]
    wrong = {**case, "result": {**case["result"], "bestOptions": ["none"]}}

    (difference,) = replay_scale_up(wrong)

    assert difference.startswith("bestOptions: recorded ['none'], ours [")
    assert listed_difference(wrong) is None
