"""Holds block scale-down, and an outage ends only after a stabilization window."""

from decimal import Decimal

import pytest
from hypothesis import given
from hypothesis import strategies as st

from springtide.replicas.engine.decision import DecisionConfig, DecisionState, EvaluationDue, step
from springtide.replicas.engine.recovery import (
    DistributionSeen,
    OutageSource,
    RecoveryConfig,
    RecoveryState,
    SourceAvailable,
    SourceUnavailable,
)
from springtide.replicas.engine.recovery import step as recovery_step
from springtide.replicas.engine.round_messages import PutStatus, StatusSeen, Written
from springtide.replicas.engine.rounds import RoundConfig
from springtide.replicas.engine.stabilization import StabilizationWindows
from springtide.replicas.engine.validity import PolicyValues
from springtide.replicas.model.behavior import LEGACY, SAFE, ScalingBehavior
from springtide.replicas.model.limits import ReplicaLimits
from springtide.replicas.model.policy import MetricPolicy
from springtide.replicas.model.status import ScalingStatus

LOAD = MetricPolicy(name="load", up_per_replica=1, down_per_replica=1)
TEN = ScalingStatus(current=10, expect=10, start_ms=0, end_ms=0, scaling_ms=0, generation=1)
EVALUATIONS = st.lists(
    st.tuples(st.integers(1, 20), st.booleans(), st.integers(1, 90_000)), min_size=1, max_size=25
)
WINDOW_MS = 60_000
OUTAGE_MS = 30_000
EVENTS = st.lists(
    st.tuples(st.sampled_from(["away", "back", "equal", "other"]), st.integers(0, 40_000)),
    max_size=40,
)


@pytest.mark.exhaustive
@given(EVALUATIONS, st.sampled_from([SAFE, LEGACY]))
def test_no_scale_down_while_a_hold_is_active(
    evaluations: list[tuple[int, bool, int]], behavior: ScalingBehavior
) -> None:
    round_config = RoundConfig(limits=ReplicaLimits(replicas_max=20), knobs=behavior)
    config = DecisionConfig(policies=(LOAD,), rounds=round_config)
    state = DecisionState(windows=StabilizationWindows(down_ms=WINDOW_MS))
    state, _ = step(config, state, StatusSeen(status=TEN, revision=1, now_ms=0, cause="watch"))
    expect, now_ms, revision = 10, 0, 1
    for load, is_held, gap_ms in evaluations:
        now_ms += gap_ms
        due = EvaluationDue(
            values={"load": PolicyValues(up=Decimal(load), down=Decimal(load))},
            observed=expect,
            now_ms=now_ms,
            monotonic_ms=now_ms,
            cause="interval",
            holds=("The owners differ.",) if is_held else (),
        )

        state, commands = step(config, state, due)

        for put in (command.status for command in commands if isinstance(command, PutStatus)):
            assert put.expect >= expect or not is_held
            expect, revision = put.expect, revision + 1
            state, _ = step(config, state, Written(revision=revision, cause="put"))


@given(EVENTS)
def test_outage_ends_only_after_a_full_window_of_consistent_observations(
    events: list[tuple[str, int]],
) -> None:
    config, state, now_ms = RecoveryConfig(window_down_ms=WINDOW_MS), RecoveryState(), 0
    unavailable_since_ms: int | None = None
    stable_ms: int | None = None
    for kind, gap_ms in events:
        now_ms += gap_ms
        was_held = bool(state.holds)
        match kind:
            case "away":
                event: SourceUnavailable | SourceAvailable | DistributionSeen = SourceUnavailable(
                    source=OutageSource.STORE, monotonic_ms=now_ms, cause="store"
                )
                unavailable_since_ms = (
                    now_ms if unavailable_since_ms is None else unavailable_since_ms
                )
            case "back":
                event = SourceAvailable(
                    source=OutageSource.STORE, monotonic_ms=now_ms, cause="store"
                )
            case _:
                members = frozenset(range(1, 11 if kind == "equal" else 10))
                event = DistributionSeen(
                    status=TEN,
                    members=members,
                    owners=members,
                    now_ms=now_ms,
                    monotonic_ms=now_ms,
                    cause="look",
                )
                is_equal = kind == "equal"
                stable_ms = None if not is_equal else (now_ms if stable_ms is None else stable_ms)

        state, _ = recovery_step(config, state, event)

        if kind == "back":
            is_long = unavailable_since_ms is not None and now_ms - unavailable_since_ms > OUTAGE_MS
            assert state.holds or not is_long
            unavailable_since_ms, stable_ms = None, None if is_long else stable_ms
        if was_held and not state.holds:
            assert stable_ms is not None
            assert now_ms - stable_ms >= WINDOW_MS
