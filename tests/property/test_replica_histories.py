"""Member invariants under any order of events, ticks, shutdowns and store losses."""

from decimal import Decimal
from itertools import pairwise
from typing import NamedTuple

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from springtide.replicas.engine.decision import DecisionConfig, DecisionState, EvaluationDue
from springtide.replicas.engine.decision import step as decision_step
from springtide.replicas.engine.gates import LabelPlan, LabelRules
from springtide.replicas.engine.label_messages import (
    CheckResult,
    ChecksPolled,
    Event,
    ShutdownPlanned,
    StatusKnown,
    StatusLost,
    StopRequested,
)
from springtide.replicas.engine.labels import LabelState
from springtide.replicas.engine.labels import step as label_step
from springtide.replicas.engine.protection import (
    BecameReady,
    DrainedFully,
    MembersSeen,
    ProtectionState,
    floor,
)
from springtide.replicas.engine.protection import step as protection_step
from springtide.replicas.engine.round_messages import (
    Decided,
    NotWritten,
    PutStatus,
    ReadStatus,
    StatusSeen,
    Written,
)
from springtide.replicas.engine.rounds import RoundConfig, RoundState
from springtide.replicas.engine.rounds import step as round_step
from springtide.replicas.engine.stabilization import StabilizationWindows
from springtide.replicas.engine.validity import PolicyValues, UnknownReason, UnknownValue
from springtide.replicas.model.limits import ReplicaLimits, RoundSchedule
from springtide.replicas.model.member import ProtectionRecord
from springtide.replicas.model.policy import MetricPolicy
from springtide.replicas.model.status import ScalingStatus
from springtide.replicas.store.fencing import StatusWrite, StoredStatus, check_fence
from tests.support.sampling import examples

MEMBERS = 4
SECONDS = RoundSchedule(start_delay_ms=3_000, period_ms=3_000, scaling_delay_ms=3_000)
RULES = LabelRules(schedule=SECONDS, init_wait_ms=2_000)
ROUND_CONFIG = RoundConfig(
    schedule=SECONDS, limits=ReplicaLimits(replicas_max=8), cancel_after_ms=2_000
)

CHECKS = st.sampled_from(list(CheckResult))


class Step(NamedTuple):
    """What happens to members, so long after the step before."""

    kind: str
    number: int
    gap_ms: int
    ready: CheckResult
    stateful: CheckResult


STEPS = st.lists(
    st.builds(
        Step,
        st.sampled_from(["status", "lost", "look", "stop", "shutdown"]),
        st.integers(1, MEMBERS),
        st.integers(0, 3_000),
        CHECKS,
        CHECKS,
    ),
    max_size=40,
)


def event_of(step: Step, *, now_ms: int, generation: int) -> Event:
    """Return the event of a step."""
    match step.kind:
        case "status":
            status = ScalingStatus(
                current=MEMBERS,
                expect=step.number,
                start_ms=now_ms + 3_000,
                end_ms=now_ms + 6_000,
                scaling_ms=now_ms + 9_000,
                generation=generation,
            )
            return StatusKnown(status=status, cause="watch")
        case "lost":
            return StatusLost(cause="store")
        case "stop":
            return StopRequested(now_ms=now_ms, cause="preStop", is_prestop=True)
        case "shutdown":
            return ShutdownPlanned(at_ms=now_ms + 1_000, cause="operator")
        case _:
            return ChecksPolled(
                now_ms=now_ms, cause="tick", ready=step.ready, stateful=step.stateful
            )


@given(STEPS, st.integers(1, MEMBERS))
def test_stateful_member_stays_ready_and_target_changes_before_ready(
    steps: list[Step], index: int
) -> None:
    state, now_ms = LabelState(plan=LabelPlan(booted_ms=0, index=index)), 0

    for generation, step in enumerate(steps):
        now_ms += step.gap_ms
        event = event_of(step, now_ms=now_ms, generation=generation)
        before, (state, _) = state, label_step(RULES, state, event)

        if before.is_ready and not state.is_ready:
            assert isinstance(event, ChecksPolled)
            assert event.stateful in {CheckResult.NO, CheckResult.ABSENT}
            assert not before.is_target
        if state.is_ready and not before.is_ready:
            assert before.is_target
        assert state.stateful_index == (index if state.is_ready else 0)


@given(STEPS)
def test_the_target_is_never_empty_while_the_first_member_lives(
    steps: list[Step],
) -> None:
    members = {
        index: LabelState(
            plan=LabelPlan(booted_ms=0, index=index),
            is_target=True,
            is_ready=True,
            protected_index=index,
        )
        for index in range(1, MEMBERS + 1)
    }
    now_ms = 0

    for generation, step in enumerate(steps):
        now_ms += step.gap_ms
        event = event_of(step, now_ms=now_ms, generation=generation)
        is_for_one = step.kind in {"stop", "shutdown"}
        recipients = {step.number} - {1} if is_for_one else members.keys()
        for index in recipients:
            members[index], _ = label_step(RULES, members[index], event)

        assert any(member.is_target for member in members.values())


DECISIONS = st.lists(
    st.tuples(
        st.sampled_from(["decide", "decide", "deliver", "lose", "watch", "delete", "rival"]),
        st.integers(1, 8),
        st.booleans(),
        st.integers(0, 4_000),
    ),
    max_size=40,
)


class Fleet:
    """Two members that both act as leader, and a store with compare-and-swap writes."""

    def __init__(self) -> None:
        self.now_ms = 0
        self.revision = 0
        self.writes = 0
        self.status: ScalingStatus | None = None
        self.histories: list[list[ScalingStatus]] = [[]]
        self.leaders = [RoundState(), RoundState()]
        self.pending: list[PutStatus | None] = [None, None]

    def decide(self, member: int, replicas: int, *, is_unknown: bool) -> None:
        """Deliver a replica decision to one member."""
        event = Decided(
            replicas=replicas,
            observed=4,
            now_ms=self.now_ms,
            why="load",
            cause="test",
            is_down_unknown=is_unknown,
        )
        self.leaders[member], commands = round_step(ROUND_CONFIG, self.leaders[member], event)
        puts = [command for command in commands if isinstance(command, PutStatus)]
        self.pending[member] = puts[0] if puts else self.pending[member]

    def deliver(self, *, is_lost: bool) -> None:
        """Deliver or lose the pending writes."""
        for member, put in enumerate(self.pending):
            if put is None:
                continue
            is_written = not is_lost and self._try_write(put)
            outcome = (
                Written(revision=self.revision, cause="put")
                if is_written
                else NotWritten(cause="put")
            )
            self.leaders[member], commands = round_step(ROUND_CONFIG, self.leaders[member], outcome)
            self.pending[member] = None
            if ReadStatus() in commands:
                self.read(member)

    def read(self, member: int) -> None:
        """Deliver the stored status to one member."""
        event = StatusSeen(
            status=self.status, revision=self.revision, now_ms=self.now_ms, cause="read"
        )
        self.leaders[member], _ = round_step(ROUND_CONFIG, self.leaders[member], event)

    def delete(self) -> None:
        """Delete the status and notify all members; revisions keep increasing."""
        self.revision, self.status = 0, None
        self.histories.append([])
        self.read(0)
        self.read(1)

    def _try_write(self, put: PutStatus) -> bool:
        stored = StoredStatus(token=1, revision=self.revision, status=self.status)
        if (
            check_fence(stored, StatusWrite(token=1, revision=put.revision, status=put.status))
            is not None
        ):
            return False
        self.writes += 1
        self.revision, self.status = self.writes, put.status
        self.histories[-1].append(put.status)
        return True


@pytest.mark.exhaustive
@settings(max_examples=examples(200))
@given(DECISIONS)
def test_generation_never_decreases_and_increases_with_each_new_count(
    steps: list[tuple[str, int, bool, int]],
) -> None:
    fleet = Fleet()

    for kind, replicas, is_unknown, gap_ms in steps:
        fleet.now_ms += gap_ms
        match kind:
            case "decide" | "rival":
                fleet.decide(int(kind == "rival"), replicas, is_unknown=is_unknown)
            case "deliver" | "lose":
                fleet.deliver(is_lost=kind == "lose")
            case "watch":
                fleet.read(0)
                fleet.read(1)
            case _:
                fleet.delete()

    for history in fleet.histories:
        for before, after in pairwise(history):
            assert after.generation >= before.generation
            assert after.expect == before.expect or after.generation > before.generation


WINDOW_MS = 60_000
DECISION_CONFIG = DecisionConfig(
    policies=(
        MetricPolicy(name="a", up_per_replica=1, down_per_replica=1),
        MetricPolicy(name="b", down_per_replica=1),
    ),
    rounds=RoundConfig(limits=ReplicaLimits(replicas_max=30)),
)
VERDICTS = st.integers(1, 30) | st.just(UnknownValue(UnknownReason.STALE, "It is old."))


@pytest.mark.exhaustive
@settings(max_examples=examples(200))
@given(st.lists(st.tuples(VERDICTS, VERDICTS, st.integers(1, 90_000)), max_size=25))
def test_no_scale_down_on_an_unknown_value_or_below_a_known_one_of_the_window(
    samples: list[tuple[int | UnknownValue, int | UnknownValue, int]],
) -> None:
    first = ScalingStatus(current=9, expect=9, start_ms=0, end_ms=0, scaling_ms=0, generation=1)
    state = DecisionState(windows=StabilizationWindows(up_ms=0, down_ms=WINDOW_MS))
    event = StatusSeen(status=first, revision=1, now_ms=0, cause="watch")
    state, _ = decision_step(DECISION_CONFIG, state, event)
    now_ms, expect, known, revision = 0, 9, {}, 1

    for a, b, gap_ms in samples:
        now_ms += gap_ms
        values = {name: _policy_values(verdict) for name, verdict in (("a", a), ("b", b))}
        due = EvaluationDue(
            values=values, observed=9, now_ms=now_ms, monotonic_ms=now_ms, cause="pull"
        )
        state, commands = decision_step(DECISION_CONFIG, state, due)
        is_known = isinstance(a, int) and isinstance(b, int)
        if isinstance(a, int):
            known[now_ms] = min(expect, max(a, b) if is_known else a)
        for put in [command for command in commands if isinstance(command, PutStatus)]:
            revision += 1
            state, _ = decision_step(
                DECISION_CONFIG, state, Written(revision=revision, cause="put")
            )
            if put.status.expect < expect:
                recent = [need for at_ms, need in known.items() if at_ms > now_ms - WINDOW_MS]
                assert is_known
                assert put.status.expect >= max(recent)
            expect = put.status.expect


def _policy_values(verdict: int | UnknownValue) -> PolicyValues:
    value = Decimal(verdict) if isinstance(verdict, int) else verdict
    return PolicyValues(up=value, down=value)


@given(
    st.lists(
        st.tuples(st.sampled_from(["serve", "crash", "drain"]), st.integers(1, MEMBERS)),
        max_size=30,
    )
)
def test_only_a_drain_lowers_the_floor(steps: list[tuple[str, int]]) -> None:
    state, runs = ProtectionState(), dict.fromkeys(range(1, MEMBERS + 1), 0)
    holding: set[int] = set()

    for kind, index in steps:
        boot = f"{index}/{runs[index]}"
        record = ProtectionRecord(member=f"chat-{index - 1}", boot=boot, at_ms=0)
        if kind == "serve":
            state, _ = protection_step(
                state, BecameReady(index=index, record=record, cause="label")
            )
            holding.add(index)
        elif kind == "crash":
            runs[index] += 1
            live_boots = frozenset(f"{member}/{run}" for member, run in runs.items())
            state, _ = protection_step(state, MembersSeen(live_boots=live_boots, cause="members"))
        else:
            is_owner = index in state.records and state.records[index].boot == boot
            state, _ = protection_step(state, DrainedFully(index=index, boot=boot, cause="label"))
            holding -= {index} if is_owner else set()

        assert floor(state.records) == max(holding, default=0)
