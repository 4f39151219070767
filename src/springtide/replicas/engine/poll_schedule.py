"""Schedules metric polls, with a shorter, jittered delay after transient errors."""

from typing import Final

from springtide.replicas.engine.validity import PolicyValues, is_retryable
from springtide.replicas.model.settings import PullSettings

PERMILLE: Final = 1000
JITTER_PERMILLE: Final = 200
MISSED_POLLS_MAX: Final = 2


def next_pull_ms(
    pull: PullSettings, values: PolicyValues, *, now_ms: int, random_permille: int
) -> int:
    """Return the next poll time; `random_permille` is uniformly random from 0 to 1000."""
    assert 0 <= random_permille <= PERMILLE
    if not is_retryable(values.down):
        return now_ms + pull.interval_ms
    spread_permille = PERMILLE - JITTER_PERMILLE + 2 * JITTER_PERMILLE * random_permille // PERMILLE
    return now_ms + min(pull.retry_ms * spread_permille // PERMILLE, pull.interval_ms)


def received_ago_ms_max(pull: PullSettings) -> int:
    """Return how long a result stays valid after it arrives."""
    return MISSED_POLLS_MAX * pull.interval_ms + pull.timeout_ms
