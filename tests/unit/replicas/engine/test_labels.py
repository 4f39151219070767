"""Target and Ready labels during a round from 12 to 10 that starts at 1060 s."""

from msgspec.structs import replace

from springtide.replicas.engine.gates import LabelPlan, LabelRules
from springtide.replicas.engine.label_messages import (
    CheckResult,
    ChecksPolled,
    Command,
    Drained,
    Event,
    IndexKnown,
    NotifyReady,
    NotifyTarget,
    Protect,
    PublishLabels,
    ShutdownPlanned,
    StatusKnown,
    StatusLost,
    StopRequested,
    WarnUnprotected,
)
from springtide.replicas.engine.labels import LabelState, step
from springtide.replicas.model.limits import RoundSchedule
from springtide.replicas.model.member import READY_LABEL, TARGET_LABEL
from springtide.replicas.model.status import ScalingStatus

MINUTES = RoundSchedule(start_delay_ms=60_000, period_ms=60_000, scaling_delay_ms=60_000)
RULES = LabelRules(schedule=MINUTES)
TO_TEN = ScalingStatus(
    current=12,
    expect=10,
    start_ms=1_060_000,
    end_ms=1_120_000,
    scaling_ms=1_180_000,
    generation=8,
)
TO_TWELVE = replace(
    TO_TEN, expect=12, start_ms=1_260_000, end_ms=1_320_000, scaling_ms=1_380_000, generation=9
)
PLAN = LabelPlan(booted_ms=0, index=12, status=TO_TEN, is_status_known=True)
BOOTING = LabelState(plan=LabelPlan(booted_ms=0, index=12))
SERVING = LabelState(plan=PLAN, is_target=True, is_ready=True, protected_index=12)
LEAVING = LabelState(plan=PLAN, is_ready=True, protected_index=12)
DRAINED = LabelState(plan=PLAN)


def poll(
    at_s: int,
    *,
    ready: CheckResult = CheckResult.ABSENT,
    stateful: CheckResult = CheckResult.ABSENT,
    ms: int = 0,
) -> ChecksPolled:
    """Return a poll of the checks at this second."""
    return ChecksPolled(now_ms=at_s * 1000 + ms, cause="tick", ready=ready, stateful=stateful)


def known(status: ScalingStatus) -> StatusKnown:
    return StatusKnown(status=status, cause="watch")


def apply_events(
    state: LabelState, *events: Event, rules: LabelRules = RULES
) -> tuple[LabelState, tuple[Command, ...]]:
    """Return the state after events, and all that they led to."""
    commands: list[Command] = []
    for event in events:
        state, new = step(rules, state, event)
        commands += new
    return state, tuple(commands)


def labels(state: LabelState, *events: Event, rules: LabelRules = RULES) -> str:
    """Return the labels after events."""
    state, _ = apply_events(state, *events, rules=rules)
    return f"{int(state.is_target)}/{int(state.is_ready)}"


def test_label_names_are_stable() -> None:
    assert (TARGET_LABEL, READY_LABEL) == ("hpa_scaling_target", "hpa_scaling_ready")


def test_without_a_status_a_member_serves_after_a_minute() -> None:
    polls = [poll(at_s) for at_s in (0, 1, 59, 60)]

    assert [labels(BOOTING, *polls[:count]) for count in (1, 2, 3, 4)] == [
        "0/0", "1/0", "1/0", "1/1",
    ]  # fmt: skip


def test_legacy_profile_is_a_second_later() -> None:
    legacy = replace(RULES, is_strict_time=True)
    polls = [poll(at_s) for at_s in (1, 2, 60, 61)]

    assert [labels(BOOTING, *polls[:count], rules=legacy) for count in (1, 2, 3, 4)] == [
        "0/0", "1/0", "1/0", "1/1",
    ]  # fmt: skip


def test_a_member_serves_when_its_application_is_ready() -> None:
    waiting = [poll(1), poll(99, ready=CheckResult.NO), poll(99, ready=CheckResult.UNKNOWN)]

    assert labels(BOOTING, *waiting) == "1/0"
    assert labels(BOOTING, *waiting, poll(100, ready=CheckResult.YES)) == "1/1"


def test_a_leaving_member_is_no_target_from_the_start_on() -> None:
    state, commands = apply_events(SERVING, poll(1060, stateful=CheckResult.YES))

    assert (state.is_target, state.is_ready) == (False, True)
    assert commands == (
        PublishLabels(is_target=False, is_ready=True),
        NotifyTarget(is_target=False),
    )


def test_a_member_that_holds_state_keeps_serving() -> None:
    state, commands = apply_events(LEAVING, poll(1120, stateful=CheckResult.YES))

    assert state.is_ready
    assert commands == ()
    assert state.overdue_ms(1_180_000) == 60_000


def test_a_member_that_is_empty_stops_serving() -> None:
    late = (poll(1200, stateful=CheckResult.YES), poll(1500, stateful=CheckResult.NO))

    state, commands = apply_events(LEAVING, *late)

    assert (state.is_target, state.is_ready) == (False, False)
    assert commands == (
        PublishLabels(is_target=False, is_ready=False),
        NotifyReady(is_ready=False),
        Drained(12),
    )
    assert state.overdue_ms(1_600_000) == 0


def test_member_without_a_stateful_check_is_unprotected_and_warns_once() -> None:
    rounds = (poll(1120), known(TO_TWELVE), poll(1320), poll(1320), known(TO_TEN), poll(1330))

    _, commands = apply_events(LEAVING, *rounds, poll(1330))

    assert commands[0] == WarnUnprotected()
    assert commands.count(WarnUnprotected()) == 1
    assert commands.count(NotifyReady(is_ready=False)) == 2


def test_a_new_round_takes_a_leaving_member_back() -> None:
    state, _ = apply_events(LEAVING, poll(1200, stateful=CheckResult.YES), known(TO_TWELVE))

    assert labels(state, poll(1259, stateful=CheckResult.YES)) == "0/1"
    assert labels(state, poll(1260, stateful=CheckResult.YES)) == "1/1"


def test_new_round_makes_a_drained_member_target_and_then_ready() -> None:
    start = (known(TO_TWELVE), poll(1260, ready=CheckResult.YES))

    assert labels(DRAINED, known(TO_TWELVE), poll(1259)) == "0/0"
    assert labels(DRAINED, *start) == "1/0"
    assert labels(DRAINED, *start, poll(1319, ready=CheckResult.YES)) == "1/0"
    assert labels(DRAINED, *start, poll(1320, ready=CheckResult.NO)) == "1/0"
    assert labels(DRAINED, *start, poll(1320, ready=CheckResult.YES)) == "1/1"


def test_member_with_a_check_is_ready_before_the_round_ends_if_configured() -> None:
    early = replace(RULES, is_ready_early=True)
    start = (known(TO_TWELVE), poll(1260, ready=CheckResult.YES))

    assert labels(DRAINED, *start, poll(1261, ready=CheckResult.YES), rules=early) == "1/1"


def test_a_member_without_a_check_waits_its_minute_although_the_round_is_over() -> None:
    late = LabelState(plan=replace(PLAN, booted_ms=2_000_000, status=TO_TWELVE))

    assert labels(late, poll(2000), poll(2059)) == "1/0"
    assert labels(late, poll(2000), poll(2060)) == "1/1"


def test_member_within_the_desired_count_stays() -> None:
    staying = replace(SERVING, plan=replace(PLAN, index=10))

    assert labels(staying, poll(1060), poll(1120), poll(1180)) == "1/1"


def test_no_event_carries_the_readiness_of_kubernetes() -> None:
    fields = {name for event_type in Event.__args__ for name in event_type.__struct_fields__}

    assert fields == {
        "is_available", "ready_ms",
        "at_ms", "cause", "index", "is_prestop", "now_ms", "ready", "ready_offset_ms", "stateful",
        "status", "target_offset_ms",
    }  # fmt: skip


def test_before_a_stop_a_member_drains() -> None:
    staying = replace(SERVING, plan=replace(PLAN, index=10))
    stop = StopRequested(now_ms=2_000_000, cause="preStop", is_prestop=True)
    full, empty = CheckResult.YES, CheckResult.NO

    assert labels(staying, stop, poll(2059, stateful=full)) == "1/1"
    assert labels(staying, stop, poll(2060, stateful=full)) == "0/1"
    assert labels(staying, stop, poll(2060), poll(2119, stateful=empty)) == "0/1"
    assert labels(staying, stop, poll(2060), poll(2120, stateful=full)) == "0/1"
    assert labels(staying, stop, poll(2060), poll(2121, stateful=empty)) == "0/0"


def test_a_stop_that_is_not_announced_is_at_once() -> None:
    stop = StopRequested(now_ms=500_000, cause="SIGTERM")

    assert labels(SERVING, stop, poll(500), poll(500, stateful=CheckResult.NO)) == "0/0"


def test_member_serves_after_a_second_when_disabled() -> None:
    off = replace(RULES, is_enabled=False)

    assert labels(BOOTING, poll(0), rules=off) == "0/0"
    assert labels(BOOTING, poll(1), poll(1, ms=100), rules=off) == "1/1"


def test_a_planned_shutdown_ends_serving_too() -> None:
    planned = ShutdownPlanned(at_ms=530_000, cause="operator")
    empty = CheckResult.NO

    assert labels(SERVING, planned, poll(529)) == "1/1"
    assert labels(SERVING, planned, poll(530)) == "0/1"
    assert labels(SERVING, planned, poll(530), poll(589, stateful=empty)) == "0/1"
    assert labels(SERVING, planned, poll(530), poll(590, stateful=empty)) == "0/0"


def test_without_the_store_nothing_changes() -> None:
    lost = StatusLost(cause="store")

    assert labels(SERVING, lost, poll(1060), poll(1700)) == "1/1"
    assert labels(LEAVING, lost, poll(1700)) == "0/1"
    assert labels(DRAINED, known(TO_TWELVE), lost, poll(1400)) == "0/0"


def test_without_the_store_a_member_can_stop() -> None:
    stop = StopRequested(now_ms=500_000, cause="SIGTERM")
    lost = StatusLost(cause="store")

    assert labels(SERVING, lost, stop, poll(500), poll(500, stateful=CheckResult.NO)) == "0/0"


def test_a_check_that_fails_protects() -> None:
    assert labels(LEAVING, poll(1500, stateful=CheckResult.UNKNOWN)) == "0/1"


def test_every_member_serves_when_labels_ignore_the_desired_count() -> None:
    unmanaged = replace(RULES, follows_desired_count=False)
    to_one = replace(TO_TEN, expect=1)

    assert labels(SERVING, known(to_one), poll(1500), rules=unmanaged) == "1/1"
    assert labels(BOOTING, known(to_one), poll(1060), poll(1120), rules=unmanaged) == "1/1"


def test_where_all_are_to_drain_every_member_leaves_and_keeps_its_state() -> None:
    draining = replace(RULES, drains_all=True)
    first = LabelState(
        plan=replace(PLAN, index=1, status=TO_TWELVE),
        is_target=True,
        is_ready=True,
        protected_index=1,
    )
    holding, empty = poll(1320, stateful=CheckResult.YES), poll(1330, stateful=CheckResult.NO)

    assert labels(first, poll(1260), rules=draining) == "0/1"
    assert labels(first, poll(1260), holding, rules=draining) == "0/1"
    assert labels(first, poll(1260), holding, empty, rules=draining) == "0/0"
    assert labels(BOOTING, known(TO_TWELVE), poll(1260), empty, rules=draining) == "0/0"


def test_index_above_the_desired_count_leaves() -> None:
    four = replace(TO_TEN, expect=4)
    fifth = LabelState(plan=replace(PLAN, index=5, status=four), is_target=True, is_ready=True)
    legacy = replace(RULES, slack=1)

    assert labels(fifth, poll(1060)) == "0/1"
    assert labels(fifth, poll(1060), rules=legacy) == "1/1"


def test_of_two_stops_the_earlier_times_hold() -> None:
    first = StopRequested(now_ms=100_000, cause="preStop", is_prestop=True)
    second = StopRequested(
        now_ms=101_000, cause="operator", target_offset_ms=4_000, ready_offset_ms=5_000
    )

    for stops in ((first, second), (second, first)):
        state, _ = apply_events(SERVING, *stops)

        assert state.plan.stop_target_ms == 105_000
        assert state.plan.stop_ready_ms == 110_000


def test_a_clock_that_is_ahead_does_not_lose_state() -> None:
    assert labels(SERVING, poll(1040 + 20)) == "0/1"
    assert labels(LEAVING, poll(1100 + 20, stateful=CheckResult.YES)) == "0/1"


def test_member_without_an_index_never_serves() -> None:
    no_index = IndexKnown(index=None, cause="members")

    assert labels(BOOTING, no_index, poll(1), poll(60)) == "0/0"


def test_protection_is_recorded_before_ready_is_published() -> None:
    state, _ = apply_events(BOOTING, poll(1))

    state, commands = apply_events(state, poll(60))

    assert commands == (
        Protect(12),
        PublishLabels(is_target=True, is_ready=True),
        NotifyReady(is_ready=True),
    )
    assert state.stateful_index == 12


def test_new_index_is_protected_before_the_old_one_is_released() -> None:
    moved = IndexKnown(index=9, cause="members")
    same = IndexKnown(index=12, cause="members")

    state, commands = apply_events(SERVING, moved)

    assert commands == (Protect(9), Drained(12))
    assert state.stateful_index == 9
    assert apply_events(SERVING, same)[1] == ()
    assert apply_events(DRAINED, moved)[1] == ()


def test_member_that_lost_its_index_stays_protected() -> None:
    no_index = IndexKnown(index=None, cause="members")

    state, commands = apply_events(SERVING, no_index)

    assert commands == ()
    assert state.stateful_index == 12
    assert apply_events(state, poll(1060), poll(1120, stateful=CheckResult.NO))[1][-1] == Drained(
        12
    )


def test_stateful_index_drops_only_with_ready() -> None:
    assert [LEAVING.stateful_index, DRAINED.stateful_index] == [12, 0]
