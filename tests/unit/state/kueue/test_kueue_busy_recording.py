"""`why` against the recorded answers of the real Kueue on busy clusters."""

import pytest

from tests.support.harness import busy_answers


@pytest.mark.exhaustive
def test_verdicts_victims_and_latest_starts_agree_with_kueue(sample):
    # Half of the cases keep `make exhaustive` short.
    score = busy_answers.score(sample(busy_answers.read_recordings()[::2]))

    assert score.passes, str(score)


@pytest.mark.soak
def test_all_recorded_cases_agree_with_kueue():
    score = busy_answers.score(busy_answers.read_recordings())

    assert score.passes, str(score)
