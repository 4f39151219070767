"""Schedules metric polls, with a shorter, jittered delay after transient errors."""

from typing import Final

from springtide.replicas.engine.validity import PolicyValues, is_retryable
from springtide.replicas.model.settings import PullSettings

PERMILLE: Final = 1000
JITTER_PERMILLE: Final = 200
PULLS_MISSED: Final = 2


def next_pull_ms(
    pull: PullSettings, judged: PolicyValues, *, now_ms: int, drawn_permille: int
) -> int:
    """Return the next poll time; `drawn_permille` is uniformly random from 0 to 1000."""
    assert 0 <= drawn_permille <= PERMILLE
    if not is_retryable(judged.down):
        return now_ms + pull.interval_ms
    spread_permille = PERMILLE - JITTER_PERMILLE + 2 * JITTER_PERMILLE * drawn_permille // PERMILLE
    return now_ms + min(pull.retry_ms * spread_permille // PERMILLE, pull.interval_ms)


def received_ago_ms_max(pull: PullSettings) -> int:
    """Return how long a result stays valid after it arrives."""
    return PULLS_MISSED * pull.interval_ms + pull.timeout_ms
