"""Recorded estimates of the Cluster Autoscaler, replayed."""

import gzip
import json
from pathlib import Path

import pytest

from tools.replay.autoscaler import Case, replay_estimate, skip_reason

RECORDING = Path(__file__).parents[3] / "recorded" / "autoscaler" / "estimate.jsonl.gz"
SLICE = 150


@pytest.fixture(scope="module")
def cases() -> list[Case]:
    with gzip.open(RECORDING, "rt", encoding="utf-8") as lines:
        return [json.loads(line) for line in lines]


@pytest.mark.exhaustive
def test_estimates_match_the_recordings(cases: list[Case], sample) -> None:
    eligible = [case for case in cases if skip_reason(case) is None]
    # Every ninth or so, so that all families of the recording take part.
    chosen = sample(eligible[:: len(eligible) // SLICE])

    failures = {
        case["id"]: differences for case in chosen if (differences := replay_estimate(case))
    }

    assert failures == {}
    assert len(chosen) >= sample.minimum(SLICE)


@pytest.mark.exhaustive
def test_no_recorded_case_is_skipped(cases: list[Case]) -> None:
    assert {skip_reason(case) for case in cases} == {None}


def test_replay_reports_a_difference(cases: list[Case]) -> None:
    case = next(entry for entry in cases if skip_reason(entry) is None)
    wrong = {**case, "result": {**case["result"], "nodeCount": -1}}

    (difference,) = replay_estimate(wrong)

    assert difference == f"nodeCount: recorded -1, ours {case['result']['nodeCount']}"
