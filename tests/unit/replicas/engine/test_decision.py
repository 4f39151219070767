"""From metrics to a stored status: 60 s windows, 20 s interval, 100 per replica."""

from decimal import Decimal

import pytest
from msgspec.structs import replace

from springtide.replicas.engine.decision import (
    Command,
    DecisionConfig,
    DecisionState,
    Evaluated,
    EvaluationDue,
    Event,
    OverrideSet,
    step,
)
from springtide.replicas.engine.legacy_evaluation import LegacyWindow, LegacyWindows
from springtide.replicas.engine.providers import (
    CallProvider,
    ProviderFailed,
    ProviderRef,
    ProviderReturned,
)
from springtide.replicas.engine.round_messages import (
    LeadershipStarted,
    NotWritten,
    PutStatus,
    ReadStatus,
    ReportProblem,
    StatusSeen,
    Written,
)
from springtide.replicas.engine.rounds import RoundConfig
from springtide.replicas.engine.stabilization import StabilizationWindows
from springtide.replicas.engine.suggestions import ReplicaSuggestion
from springtide.replicas.engine.validity import (
    PolicyValue,
    PolicyValues,
    UnknownReason,
    UnknownValue,
)
from springtide.replicas.model.behavior import LEGACY
from springtide.replicas.model.limits import ReplicaLimits
from springtide.replicas.model.policy import MetricPolicy
from springtide.replicas.model.status import LowLoad, ScalingStatus

ROOMS = MetricPolicy(name="rooms", up_per_replica=100, down_per_replica=100)
CPU = MetricPolicy(name="cpu", up_per_replica=100, down_per_replica=100)
LIMITS = ReplicaLimits(replicas_min=2, replicas_max=40)
CONFIG = DecisionConfig(policies=(ROOMS,), rounds=RoundConfig(limits=LIMITS))
INITIAL = DecisionState(windows=StabilizationWindows(up_ms=60_000, down_ms=60_000))
TEN = ScalingStatus(current=10, expect=10, start_ms=0, end_ms=0, scaling_ms=0, generation=7)
STATUS_SEEN = StatusSeen(status=TEN, revision=5, now_ms=0, cause="watch")
STALE = UnknownValue(UnknownReason.STALE, "It is old.")


def both(value: PolicyValue | int) -> PolicyValues:
    """Return the same value for both directions."""
    converted = Decimal(value) if isinstance(value, int) else value
    return PolicyValues(up=converted, down=converted)


def due(at_s: int, *, floor: int = 0, **values: PolicyValue | int) -> EvaluationDue:
    """Return an evaluation at this second."""
    return EvaluationDue(
        values={name: both(value) for name, value in values.items()},
        observed=10,
        now_ms=at_s * 1000,
        monotonic_ms=at_s * 1000,
        cause=f"pull at {at_s}",
        floor=floor,
    )


def after(
    *events: Event, config: DecisionConfig = CONFIG, state: DecisionState = INITIAL
) -> tuple[DecisionState, tuple[Command, ...]]:
    """Return the state after events, and what the last one led to. Writes succeed in between."""
    commands: tuple[Command, ...] = ()
    for event in events:
        writing = state.rounds.writing
        if writing is not None and isinstance(event, EvaluationDue):
            state, _ = step(config, state, Written(revision=state.rounds.revision, cause="put"))
        state, commands = step(config, state, event)
    return state, commands


def writes(commands: tuple[Command, ...]) -> list[tuple[int, int]]:
    """Return the new counts with their generations, and not the writes of a running window."""
    return [
        (command.status.expect, command.status.generation)
        for command in commands
        if isinstance(command, PutStatus) and not command.status.low_loads
    ]


def test_count_recommended_for_a_whole_window_is_written_with_its_reason() -> None:
    dues = [due(at_s, rooms=400) for at_s in (20, 40, 60)]

    _, waiting = after(STATUS_SEEN, *dues)
    _, commands = after(STATUS_SEEN, *dues, due(80, rooms=400))

    assert writes(waiting) == []
    assert writes(commands) == [(4, 8)]
    assert commands[0] == Evaluated(
        4,
        ReplicaSuggestion(4, 4),
        "The load needs 4 replicas; the desired count was 10. Within the step limit. Within the "
        "bounds. Result: 4.",
    )


def test_scale_down_waits_for_a_whole_window_after_an_outage() -> None:
    before = [due(at_s, rooms=400) for at_s in (20, 40, 60)]
    outage = [due(at_s, rooms=STALE) for at_s in range(80, 600, 20)]
    back = [due(at_s, rooms=400) for at_s in (600, 620)]

    _, soon = after(STATUS_SEEN, *before, *outage, *back)
    _, late = after(STATUS_SEEN, *before, *outage, *back, due(640, rooms=400))

    assert writes(soon) == []
    assert writes(late) == [(4, 8)]


def test_unknown_metrics_are_reported_with_their_reasons() -> None:
    config = DecisionConfig(policies=(ROOMS, CPU), rounds=RoundConfig(limits=LIMITS))

    _, commands = after(STATUS_SEEN, due(20, rooms=STALE), config=config)

    assert isinstance(commands[0], Evaluated)
    assert commands[0].why == (
        "rooms is unknown (stale): It is old. cpu has no result yet. Scale-down inputs are "
        "unknown; keeping 10. Within the step limit. Within the bounds. Result: 10."
    )


def test_time_without_evaluations_does_not_count_toward_scale_down() -> None:
    silence: tuple[Event, ...] = (STATUS_SEEN, due(20, rooms=1000), due(1000, rooms=400))

    assert writes(after(*silence)[1]) == []
    assert writes(after(*silence, due(1059, rooms=400))[1]) == []
    assert writes(after(*silence, due(1059, rooms=400), due(1060, rooms=400))[1]) == [(4, 8)]


def test_unknown_required_metric_blocks_scale_down() -> None:
    config = DecisionConfig(policies=(ROOMS, CPU), rounds=RoundConfig(limits=LIMITS))
    dues = [due(at_s, rooms=400, cpu=STALE) for at_s in (20, 40, 60, 80, 100)]
    silent = [due(at_s, rooms=400) for at_s in (20, 40, 60, 80, 100)]

    assert writes(after(STATUS_SEEN, *dues, config=config)[1]) == []
    assert writes(after(STATUS_SEEN, *silent, config=config)[1]) == []


def test_first_status_has_the_observed_count_and_starts_the_window() -> None:
    no_status = StatusSeen(status=None, revision=0, now_ms=0, cause="watch")
    first: tuple[Event, ...] = (no_status, due(20, rooms=200), Written(revision=1, cause="put"))
    more = [due(at_s, rooms=200) for at_s in (40, 60)]

    assert writes(after(no_status, due(20, rooms=200))[1]) == [(10, 20)]
    assert writes(after(*first, *more)[1]) == []
    assert writes(after(*first, *more, due(80, rooms=200))[1]) == [(2, 21)]


def test_a_lost_write_does_not_restart_the_window() -> None:
    state, _ = after(STATUS_SEEN, *[due(at_s, rooms=400) for at_s in (20, 40, 60, 80)])
    reread = StatusSeen(status=state.rounds.status, revision=6, now_ms=80_000, cause="read")
    lost = NotWritten(cause="put")

    assert after(lost, state=state)[1] == (ReadStatus(),)
    assert writes(after(lost, reread, due(100, rooms=400), state=state)[1]) == [(4, 8)]


def test_a_rise_whose_write_was_lost_still_restarts_the_window() -> None:
    state, _ = after(STATUS_SEEN, due(20, rooms=400), due(40, rooms=400), due(60, rooms=1000))
    reread = StatusSeen(status=state.rounds.status, revision=6, now_ms=60_000, cause="read")
    lost = (NotWritten(cause="put"), reread, due(80, rooms=400), due(100, rooms=400))

    assert writes(after(*lost, state=state)[1]) == []
    assert writes(after(*lost, due(120, rooms=400), state=state)[1]) == [(4, 8)]


def test_a_new_leader_continues_the_window_of_each_fall() -> None:
    falls = (due(20, rooms=1000), due(40, rooms=700), due(50, rooms=400), due(55, rooms=400))
    stored = after(STATUS_SEEN, *falls)[0].rounds.status
    events = [
        LeadershipStarted(cause="lock"),
        StatusSeen(status=stored, revision=6, now_ms=60_000, cause="read"),
    ]
    counts = []
    for at_s in (70, 79, 80, 99, 100):
        # Its monotonic clock has another origin.
        events.append(replace(due(at_s, rooms=400), monotonic_ms=(5000 + at_s) * 1000))
        counts.append(after(*events)[1][0].replicas)

    assert stored.low_loads == (LowLoad(20_000, 7), LowLoad(40_000, 4))
    assert counts == [10, 10, 7, 7, 4]


def test_a_new_leader_waits_a_whole_window_if_the_status_has_none() -> None:
    begun = (LeadershipStarted(cause="lock"), STATUS_SEEN, due(20, rooms=400), due(79, rooms=400))

    assert writes(after(*begun)[1]) == []
    assert writes(after(*begun, due(80, rooms=400))[1]) == [(4, 8)]


def test_a_steady_load_writes_no_status_also_while_a_window_runs() -> None:
    for rooms in (1000, 400):
        _, commands = after(STATUS_SEEN, due(20, rooms=rooms), due(40, rooms=rooms))

        assert [type(command) for command in commands] == [Evaluated]


def test_providers_are_called_before_the_decision() -> None:
    config = DecisionConfig(
        policies=(ROOMS,), rounds=RoundConfig(limits=LIMITS), providers=(ProviderRef("vip"),)
    )
    state = DecisionState()
    returned = ProviderReturned(name="vip", up=14, down=14, cause="vip")

    _, pending = after(STATUS_SEEN, due(20, rooms=400), config=config, state=state)
    _, commands = after(STATUS_SEEN, due(20, rooms=400), returned, config=config, state=state)

    assert pending == (CallProvider("vip", ReplicaSuggestion(4, 4)),)
    assert writes(commands) == [(14, 8)]


def test_failed_provider_is_reported_and_blocks_scale_down() -> None:
    config = DecisionConfig(
        policies=(ROOMS,), rounds=RoundConfig(limits=LIMITS), providers=(ProviderRef("vip"),)
    )
    failed = ProviderFailed(name="vip", why="late", cause="vip")

    _, commands = after(
        STATUS_SEEN, due(20, rooms=400), failed, config=config, state=DecisionState()
    )

    assert commands[0] == ReportProblem("Provider vip failed, so scale-down is blocked: late.")
    assert writes(commands) == []


def test_unexpected_provider_result_is_ignored() -> None:
    returned = ProviderReturned(name="vip", up=14, down=14, cause="vip")

    assert after(returned) == (INITIAL, ())


@pytest.mark.parametrize(("is_forced", "written"), [(True, [(6, 8)]), (False, [])])
def test_override_waits_for_the_windows_unless_forced(
    *, is_forced: bool, written: list[tuple[int, int]]
) -> None:
    override = OverrideSet(replicas=6, is_forced=is_forced, cause="operator")

    assert writes(after(STATUS_SEEN, override, due(20, rooms=STALE))[1]) == written


def test_scale_down_stops_at_the_floor() -> None:
    _, commands = after(STATUS_SEEN, due(20, floor=7, rooms=100), state=DecisionState())

    assert writes(commands) == [(7, 8)]


def test_hold_blocks_scale_down_and_is_reported() -> None:
    held = replace(due(20, rooms=400), holds=("Indexes without a live member: 3.",))

    _, commands = after(STATUS_SEEN, held, state=DecisionState())

    assert writes(commands) == []
    assert isinstance(commands[0], Evaluated)
    assert commands[0].why.endswith(
        "Result: 4. Indexes without a live member: 3. Scale-down is blocked; keeping 10."
    )


def test_hold_allows_scale_up_and_ends_with_its_cause() -> None:
    def held(at_s: int, rooms: int) -> EvaluationDue:
        return replace(due(at_s, rooms=rooms), holds=("Indexes without a live member: 3.",))

    scaled_up = after(STATUS_SEEN, held(20, 1400), state=DecisionState())
    released = after(STATUS_SEEN, held(20, 400), held(40, 400), held(60, 400), due(80, rooms=400))

    assert writes(scaled_up[1]) == [(14, 8)]
    assert writes(released[1]) == [(4, 8)]


def test_hold_also_applies_in_the_legacy_profile() -> None:
    config = DecisionConfig(policies=(ROOMS,), rounds=RoundConfig(limits=LIMITS, knobs=LEGACY))
    held = replace(due(20, rooms=400), holds=("Indexes without a live member: 3.",))

    assert writes(after(STATUS_SEEN, held, config=config, state=DecisionState())[1]) == []


def test_legacy_profile_scales_down_after_one_dip() -> None:
    config = DecisionConfig(policies=(ROOMS,), rounds=RoundConfig(limits=LIMITS, knobs=LEGACY))
    minute = LegacyWindow(window_ms=60_000)
    state = DecisionState(legacy_windows=LegacyWindows(up=minute, down=minute))
    back = [due(at_s, rooms=1000) for at_s in (40, 60, 80)]

    _, commands = after(STATUS_SEEN, due(20, rooms=400), *back, config=config, state=state)

    assert writes(commands) == [(4, 8)]


def test_policy_window_delays_scale_up_and_is_reported() -> None:
    slow = replace(ROOMS, window_up_ms=60_000)
    config = DecisionConfig(policies=(slow,), rounds=RoundConfig(limits=LIMITS))
    dues = [due(at_s, rooms=1400) for at_s in (20, 40, 60)]

    _, waiting = after(STATUS_SEEN, *dues, config=config, state=DecisionState())
    _, commands = after(
        STATUS_SEEN, *dues, due(80, rooms=1400), config=config, state=DecisionState()
    )

    assert writes(waiting) == []
    assert isinstance(waiting[0], Evaluated)
    assert waiting[0].why.startswith("rooms suggests 14, but its own limits allow 10.")
    assert writes(commands) == [(14, 8)]


def test_policy_window_restarts_after_a_conflicting_write() -> None:
    slow = replace(ROOMS, window_down_ms=60_000)
    config = DecisionConfig(policies=(slow,), rounds=RoundConfig(limits=LIMITS))
    dues = [due(at_s, rooms=400) for at_s in (20, 40, 60, 80)]
    other_write = StatusSeen(status=TEN, revision=6, now_ms=80_000, cause="read")
    lost: tuple[Event, ...] = (STATUS_SEEN, *dues, NotWritten(cause="put"), other_write)
    again = [due(at_s, rooms=400) for at_s in (100, 120, 140)]

    assert writes(after(*lost, *again, config=config, state=DecisionState())[1]) == []
    assert writes(
        after(*lost, *again, due(160, rooms=400), config=config, state=DecisionState())[1]
    ) == [(4, 8)]


def test_a_window_shorter_than_the_time_between_evaluations_opens() -> None:
    slow = DecisionConfig(policies=(ROOMS,), rounds=RoundConfig(limits=LIMITS, idle_ms_max=360_000))

    assert writes(
        after(STATUS_SEEN, *[due(at_s, rooms=400) for at_s in (180, 360)], config=slow)[1]
    ) == [(4, 8)]
