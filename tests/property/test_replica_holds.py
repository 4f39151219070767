"""Holds block scale-down, and an outage ends only after a stabilization window."""

from decimal import Decimal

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
DUES = st.lists(
    st.tuples(st.integers(1, 20), st.booleans(), st.integers(1, 90_000)), min_size=1, max_size=25
)
WINDOW_MS = 60_000
OUTAGE_MS = 30_000
NEWS = st.lists(
    st.tuples(st.sampled_from(["away", "back", "equal", "other"]), st.integers(0, 40_000)),
    max_size=40,
)


@given(DUES, st.sampled_from([SAFE, LEGACY]))
def test_nobody_shrinks_while_anything_holds(
    dues: list[tuple[int, bool, int]], knobs: ScalingBehavior
) -> None:
    """Covers R-50 in part."""
    course = RoundConfig(limits=ReplicaLimits(replicas_max=20), knobs=knobs)
    book = DecisionConfig(policies=(LOAD,), course=course)
    state = DecisionState(windows=StabilizationWindows(down_ms=WINDOW_MS))
    state, _ = step(book, state, StatusSeen(status=TEN, revision=1, now_ms=0, cause="watch"))
    expect, now_ms, revision = 10, 0, 1
    for load, is_held, gap_ms in dues:
        now_ms += gap_ms
        due = EvaluationDue(
            judged={"load": PolicyValues(up=Decimal(load), down=Decimal(load))},
            observed=expect,
            now_ms=now_ms,
            steady_ms=now_ms,
            cause="interval",
            holds=("The owners differ.",) if is_held else (),
        )

        state, commands = step(book, state, due)

        for put in (each.status for each in commands if isinstance(each, PutStatus)):
            assert put.expect >= expect or not is_held
            expect, revision = put.expect, revision + 1
            state, _ = step(book, state, Written(revision=revision, cause="put"))


@given(NEWS)
def test_an_outage_is_over_only_after_a_window_in_which_all_agreed(
    news: list[tuple[str, int]],
) -> None:
    """Covers R-50 in part."""
    checking, state, now_ms = RecoveryConfig(window_down_ms=WINDOW_MS), RecoveryState(), 0
    away_ms: int | None = None
    calm_ms: int | None = None
    for kind, gap_ms in news:
        now_ms += gap_ms
        was_held = bool(state.holds)
        match kind:
            case "away":
                event: SourceUnavailable | SourceAvailable | DistributionSeen = SourceUnavailable(
                    source=OutageSource.STORE, steady_ms=now_ms, cause="store"
                )
                away_ms = now_ms if away_ms is None else away_ms
            case "back":
                event = SourceAvailable(source=OutageSource.STORE, steady_ms=now_ms, cause="store")
            case _:
                members = frozenset(range(1, 11 if kind == "equal" else 10))
                event = DistributionSeen(
                    status=TEN,
                    members=members,
                    owners=members,
                    now_ms=now_ms,
                    steady_ms=now_ms,
                    cause="look",
                )
                is_equal = kind == "equal"
                calm_ms = None if not is_equal else (now_ms if calm_ms is None else calm_ms)

        state, _ = recovery_step(checking, state, event)

        if kind == "back":
            is_long = away_ms is not None and now_ms - away_ms > OUTAGE_MS
            assert state.holds or not is_long
            away_ms, calm_ms = None, None if is_long else calm_ms
        if was_held and not state.holds:
            assert calm_ms is not None
            assert now_ms - calm_ms >= WINDOW_MS
