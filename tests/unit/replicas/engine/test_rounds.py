"""Round phases: committed at 1000 s, 60 s per phase, 12 replicas."""

import msgspec
import pytest
from msgspec.structs import replace

from springtide.replicas.engine.phases import PHASE_BITS, RoundPhase, exported_replicas, phase
from springtide.replicas.engine.round_messages import (
    Command,
    Decided,
    Event,
    LeadershipStarted,
    NotWritten,
    PrimeWindows,
    PutStatus,
    ReadStatus,
    ReportProblem,
    Rescheduled,
    ResumeWindows,
    StatusSeen,
    Written,
)
from springtide.replicas.engine.rounds import RoundConfig, RoundState, step
from springtide.replicas.model.behavior import LEGACY, SAFE, Publication, ScalingBehavior
from springtide.replicas.model.limits import ReplicaLimits, RoundSchedule
from springtide.replicas.model.status import ScalingStatus

MINUTES = RoundSchedule(start_delay_ms=60_000, period_ms=60_000, scaling_delay_ms=60_000)
CONFIG = RoundConfig(
    schedule=MINUTES, limits=ReplicaLimits(replicas_max=40), cancel_after_ms=30_000
)
TWELVE = ScalingStatus(
    current=12, expect=12, start_ms=0, end_ms=0, scaling_ms=0, generation=7, reason="before"
)
TO_TEN = ScalingStatus(
    current=12,
    expect=10,
    start_ms=1_060_000,
    end_ms=1_120_000,
    scaling_ms=1_180_000,
    generation=8,
    reason="less load",
    written_ms=1_000_000,
)
EARLY = ScalingBehavior(publication=Publication.EARLY)


def decided(replicas: int, at_s: int, *, is_unknown: bool = False, observed: int = 12) -> Decided:
    """Return a decision."""
    return Decided(
        replicas=replicas,
        observed=observed,
        now_ms=at_s * 1000,
        why="less load",
        cause="evaluation",
        is_down_unknown=is_unknown,
    )


def seen(status: ScalingStatus | None, revision: int = 5, at_s: int = 1000) -> StatusSeen:
    """Return what the store holds."""
    return StatusSeen(status=status, revision=revision, now_ms=at_s * 1000, cause="watch")


def after(*events: Event, config: RoundConfig = CONFIG) -> tuple[RoundState, tuple[Command, ...]]:
    """Return the state after events, and what the last one led to."""
    state = RoundState()
    commands: tuple[Command, ...] = ()
    for event in events:
        state, commands = step(config, state, event)
    return state, commands


def written_status(commands: tuple[Command, ...]) -> ScalingStatus:
    """Return the status that is to be written."""
    return next(command.status for command in commands if isinstance(command, PutStatus))


def test_a_round_has_three_times() -> None:
    _, commands = after(seen(TWELVE), decided(10, 1000))

    assert commands == (PutStatus(TO_TEN, 5),)


E_ROWS = {
    "fewer before the end": (TO_TEN, SAFE, 1179, 12),
    "fewer at the end": (TO_TEN, SAFE, 1180, 10),
    "fewer after the end": (TO_TEN, SAFE, 1181, 10),
    "legacy at the end": (TO_TEN, LEGACY, 1180, 12),
    "legacy after the end": (TO_TEN, LEGACY, 1181, 10),
    "more at the start": (replace(TO_TEN, expect=14), SAFE, 1000, 12),
    "more at the end": (replace(TO_TEN, expect=14), SAFE, 1180, 14),
    "more are published early": (replace(TO_TEN, expect=14), EARLY, 1000, 14),
    "fewer are never early": (TO_TEN, EARLY, 1179, 12),
    "fewer in the end": (TO_TEN, EARLY, 1180, 10),
}


@pytest.mark.parametrize(("status", "knobs", "at_s", "exported"), E_ROWS.values(), ids=E_ROWS)
def test_exported_replicas_follow_the_round_and_the_profile(
    status: ScalingStatus, knobs: ScalingBehavior, at_s: int, exported: int
) -> None:
    assert exported_replicas(status, at_s * 1000, knobs=knobs) == exported


def test_a_round_passes_its_phases() -> None:
    times_s = (1059, 1060, 1120, 1180)

    phases = [phase(TO_TEN, at_s * 1000) for at_s in times_s]

    assert phases == list(RoundPhase)
    assert [PHASE_BITS[round_phase] for round_phase in phases] == [0x100, 0x200, 0x400, 0x800]


def test_scale_up_replaces_a_running_round() -> None:
    _, commands = after(seen(TO_TEN), decided(13, 1080))

    status = written_status(commands)
    assert (status.current, status.expect, status.start_ms) == (12, 13, 1_140_000)
    assert status.generation == 9


def test_legacy_profile_lets_a_round_finish_first() -> None:
    legacy = replace(CONFIG, knobs=LEGACY)

    _, commands = after(seen(TO_TEN), decided(13, 1080), config=legacy)

    assert commands == ()


def test_further_scale_down_waits_for_the_round_to_end() -> None:
    _, waiting = after(seen(TO_TEN), decided(9, 1130))
    _, done = after(seen(TO_TEN), decided(9, 1180))

    assert waiting == ()
    assert (written_status(done).current, written_status(done).expect) == (10, 9)


def test_scale_down_round_is_cancelled_when_inputs_stay_unknown() -> None:
    unknown = [decided(10, at_s, is_unknown=True) for at_s in (1010, 1030, 1041)]

    _, commands = after(seen(TO_TEN), *unknown)

    status = written_status(commands)
    assert (status.current, status.expect, status.generation) == (12, 12, 9)
    assert status.reason == "Scale-down cancelled because its inputs stayed unknown; keeping 12."


def test_an_input_that_is_known_again_keeps_the_round() -> None:
    events = (
        decided(10, 1010, is_unknown=True),
        decided(10, 1030),
        decided(10, 1041, is_unknown=True),
    )

    assert after(seen(TO_TEN), *events)[1] == ()


def test_started_round_is_not_cancelled() -> None:
    unknown = [decided(10, at_s, is_unknown=True) for at_s in (1010, 1061)]

    assert after(seen(TO_TEN), *unknown)[1] == ()


def test_the_same_number_is_not_written_again() -> None:
    assert after(seen(TWELVE), decided(12, 1000))[1] == ()


def test_write_conflict_causes_a_read_instead_of_a_retry() -> None:
    lost = (seen(TWELVE), decided(10, 1000), NotWritten(cause="put"))

    _, commands = after(*lost)
    _, meanwhile = after(*lost, decided(10, 1001))
    state, primed = after(*lost, seen(TO_TEN, 6))

    assert commands == (ReadStatus(),)
    assert meanwhile == ()
    assert primed == (ResumeWindows(),)
    assert state.revision == 6


def test_new_leader_reads_the_status_and_resumes_its_windows() -> None:
    begun = (seen(TWELVE), LeadershipStarted(cause="lock"))

    assert after(*begun)[1] == (ReadStatus(),)
    assert after(*begun, decided(10, 1000))[1] == ()
    assert after(*begun, seen(TO_TEN, 6))[1] == (ResumeWindows(),)
    assert after(*begun, seen(None, 0))[1] == (PrimeWindows(12),)


def test_an_operator_delays_a_round_and_never_hastens_it() -> None:
    def rescheduled(seconds: int) -> Rescheduled:
        ms = seconds * 1000
        schedule = RoundSchedule(start_delay_ms=ms, period_ms=ms, scaling_delay_ms=ms)
        return Rescheduled(schedule=schedule, now_ms=1_010_000, cause="operator")

    _, shorter = after(seen(TO_TEN), rescheduled(30))
    _, longer = after(seen(TO_TEN), rescheduled(90))

    assert written_status(shorter) == replace(TO_TEN, written_ms=1_010_000)
    assert written_status(longer).start_ms == 1_100_000
    assert written_status(longer).scaling_ms == 1_280_000


def test_a_round_that_is_over_is_settled_once() -> None:
    over = (seen(TO_TEN), decided(10, 1180))

    state, commands = after(*over)
    _, again = after(*over, Written(revision=6, cause="put"), decided(10, 1200))

    assert written_status(commands).current == 10
    assert written_status(commands).generation == 8
    assert state.writing == written_status(commands)
    assert again == ()


def test_first_status_has_the_observed_count() -> None:
    _, commands = after(seen(None, 0), decided(2, 1000, observed=10))

    status = written_status(commands)
    assert (status.current, status.expect, status.generation) == (10, 10, 1000)
    assert commands[1] == PrimeWindows(10)


BAD = {
    "expect 0": replace(TO_TEN, expect=0),
    "start after end": replace(TO_TEN, start_ms=1_130_000),
    "too many": replace(TO_TEN, expect=81),
    "fewer than none run": replace(TO_TEN, current=-1),
    "far ahead": replace(TO_TEN, scaling_ms=1_000_000 + 24 * 3_600_000 + 1),
    "an older generation": replace(TO_TEN, generation=6),
}


@pytest.mark.parametrize("bad", BAD.values(), ids=BAD)
def test_invalid_status_is_reported_and_ignored(bad: ScalingStatus) -> None:
    state, commands = after(seen(TWELVE), seen(bad, 6))

    assert state.status == TWELVE
    assert isinstance(commands[0], ReportProblem)
    assert commands[0].message.endswith("Using the last valid one.")


@pytest.mark.parametrize("generation", [6, 7, 8, 50])
def test_a_bad_status_is_written_over_under_a_later_generation(generation: int) -> None:
    bad = replace(TO_TEN, expect=0, generation=generation)

    _, commands = after(seen(TWELVE), seen(bad, 6), decided(10, 1000))

    assert commands == (PutStatus(replace(TO_TEN, generation=max(8, generation + 1)), 6),)


def test_invalid_first_status_is_overwritten_with_the_observed_count() -> None:
    _, commands = after(seen(BAD["expect 0"]), decided(2, 1000, observed=10))

    assert written_status(commands).expect == 10
    assert written_status(commands).generation == 1000


def test_an_old_event_of_a_watch_changes_nothing() -> None:
    state, _ = after(seen(TO_TEN, 6), seen(TWELVE, 5))

    assert state.status == TO_TEN


def test_a_status_that_is_gone_is_written_again_from_memory() -> None:
    _, commands = after(seen(TO_TEN), seen(None, 0), decided(3, 1070))

    assert commands == (PutStatus(replace(TO_TEN, generation=1070, written_ms=1_070_000), 0),)


def test_generation_after_store_loss_exceeds_all_earlier_ones() -> None:
    _, first = after(seen(None, 0), decided(2, 1000, observed=10))
    initial = written_status(first)
    _, unaware = after(seen(None, 0), decided(2, 1100, observed=10))
    _, behind = after(seen(initial), seen(None, 0), decided(2, 1100))
    _, ahead = after(seen(replace(initial, generation=5000)), seen(None, 0), decided(2, 1100))

    assert written_status(unaware).generation == 1100
    assert written_status(behind).generation == 1100
    assert written_status(ahead).generation == 5001


def test_nothing_is_decided_while_a_status_is_being_written() -> None:
    writing = (seen(TWELVE), decided(10, 1000))

    assert after(*writing, decided(14, 1001))[1] == ()


def test_reschedule_without_a_round_is_ignored() -> None:
    late = Rescheduled(schedule=MINUTES, now_ms=0, cause="operator")

    assert after(late) == (RoundState(), ())


def test_round_can_be_replayed_from_serialized_events() -> None:
    events: list[Event] = [seen(TWELVE), decided(10, 1000), Written(revision=6, cause="put")]

    text = msgspec.json.encode(events)
    replayed = msgspec.json.decode(text, type=list[Event])

    assert after(*replayed) == after(*events)


WAITING = ScalingBehavior(waits_for_drain=True)
WAITING_CONFIG = replace(CONFIG, knobs=WAITING)


def test_lower_count_is_exported_only_after_leaving_members_have_drained() -> None:
    assert phase(TO_TEN, 9_000_000, knobs=WAITING) is RoundPhase.WAITING
    assert exported_replicas(TO_TEN, 9_000_000, knobs=WAITING) == 12
    assert exported_replicas(replace(TO_TEN, current=10), 9_000_000, knobs=WAITING) == 10
    assert exported_replicas(replace(TO_TEN, expect=14), 9_000_000, knobs=WAITING) == 14


@pytest.mark.parametrize(
    ("at_s", "replicas", "is_drained", "written"),
    [
        (1180, 10, False, None),
        (1179, 10, True, None),
        (1180, 10, True, (10, 10, 8)),
        (1180, 8, True, (10, 10, 8)),
        (1180, 11, True, (12, 11, 9)),
    ],
)
def test_waiting_round_ends_with_the_drain_unless_it_scales_up(
    at_s: int, replicas: int, *, is_drained: bool, written: tuple[int, int, int] | None
) -> None:
    event = replace(decided(replicas, at_s), are_victims_drained=is_drained)

    _, commands = after(seen(TO_TEN), event, config=WAITING_CONFIG)

    puts = [command.status for command in commands if isinstance(command, PutStatus)]
    summary = [(status.current, status.expect, status.generation) for status in puts]
    assert summary == ([written] if written else [])


def test_a_drain_ends_no_round_that_does_not_wait_for_it() -> None:
    event = replace(decided(9, 1180), are_victims_drained=True)

    status = written_status(after(seen(TO_TEN), event)[1])

    assert (status.current, status.expect, status.generation) == (10, 9, 9)
