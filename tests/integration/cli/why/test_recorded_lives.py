"""`why` on the recorded lives of workloads under real controllers."""

from pathlib import Path

import pytest

from tools.verification.lives import checker, recording
from tools.verification.lives.questions import ask_dump

LIVES = sorted((Path(__file__).parents[3] / "recorded/lives").glob(f"*{recording.SUFFIX}"))
LONG_WAIT_S = 900

each_life = pytest.mark.parametrize("path", LIVES, ids=lambda path: path.name.partition(".")[0])


def violations(life, moments):
    return [
        f"{violation.rule} at {violation.moment}: {violation.detail}"
        for moment in moments
        for violation in checker.check(life, moment, ask_dump)
    ]


def telling_moments(recorded):
    """Yield the end of each long wait, and the first moment after it at which a controller is due."""
    has_waited = False
    last = max(index for index, entry in enumerate(recorded.entries) if entry.lasts_s)
    for moment in checker.moments(recorded):
        progress = moment.progress
        if moment.is_settled:
            is_end = moment.age_s == recorded.entries[moment.index].lasts_s
            has_waited = moment.age_s > LONG_WAIT_S
            if is_end and (has_waited or progress.awaited or moment.index == last):
                yield moment
        elif has_waited and (progress.awaits_controller or progress.awaits_scheduler):
            has_waited = False
            yield moment


@each_life
def test_answers_at_the_end_of_long_waits_and_just_after_break_no_rule(path):
    recorded = recording.load(path)
    assert violations(recorded.life, telling_moments(recorded)) == []


@pytest.mark.exhaustive
@each_life
def test_answers_at_every_moment_break_no_rule(path):
    recorded = recording.load(path)
    assert violations(recorded.life, checker.moments(recorded)) == []
