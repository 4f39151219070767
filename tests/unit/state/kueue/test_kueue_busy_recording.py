"""`why` against the recorded answers of the real Kueue on busy clusters."""

from tests.support.harness import busy_answers


def test_verdicts_victims_and_latest_starts_agree_with_kueue(sample):
    score = busy_answers.score(sample(busy_answers.read_recordings()))

    assert score.passes, str(score)
