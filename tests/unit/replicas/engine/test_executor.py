"""The state machine of executors outside Kubernetes."""

from collections.abc import Iterable
from itertools import pairwise

import pytest
from msgspec.structs import replace

from springtide.replicas.engine.executor import (
    ActionFailed,
    ActionTimedOut,
    Command,
    DesiredState,
    DesiredStateRead,
    Event,
    ExecutionRules,
    ExecutorPhase,
    ExecutorState,
    Kill,
    MembersObserved,
    ObservationFailed,
    Observe,
    ReportRejection,
    SaveGeneration,
    Scaled,
    ScaleTo,
    Start,
    Started,
    StopGracefully,
    Stopped,
    Tick,
    step,
)
from springtide.replicas.model.execution import InstanceState, MemberInstance, MemberObservation

RULES = ExecutionRules(least=1, most=10)
BY_NUMBER = ExecutionRules(least=1, most=10, by_number=True)
SECOND_MS = 1000


def desired(
    expect: int | None,
    floor: int | None = 0,
    *,
    generation: int | None = 8,
    ready: Iterable[int] | None = (),
    reporting: int | None = None,
) -> DesiredState:
    serving = None if floor is None or ready is None else frozenset(ready)
    return DesiredState(
        generation=generation,
        expect=expect,
        floor=floor,
        ready=serving,
        spoken=reporting,
        why="test",
    )


def members(*indexes: int, **states: InstanceState) -> MemberObservation:
    """Return running members; `m3=...` overrides a state."""
    nodes = [
        MemberInstance(
            id=f"chat-{index}", index=index, state=states.get(f"m{index}", InstanceState.RUNNING)
        )
        for index in indexes
    ]
    return MemberObservation(replicas=len(nodes), nodes=tuple(nodes))


class Executor:
    """Feeds the state machine one event per second."""

    def __init__(self, rules: ExecutionRules = RULES) -> None:
        self.rules = rules
        self.state = ExecutorState()
        self.now_ms = 0

    def send(self, event: Event) -> tuple[Command, ...]:
        self.state, commands = step(self.rules, self.state, event)
        return commands

    def set_desired(self, target: DesiredState) -> tuple[Command, ...]:
        """Set the desired state."""
        return self.send(DesiredStateRead(wish=target, now_ms=self.now_ms, cause="wish"))

    def observe(self, observation: MemberObservation, *, later_s: float = 0) -> tuple[Command, ...]:
        """Deliver an observation after a delay."""
        self.now_ms += round(later_s * SECOND_MS)
        now_ms = self.now_ms
        event = MembersObserved(
            observation=observation, asked_ms=now_ms, now_ms=now_ms, cause="look"
        )
        return self.send(event)

    def decide(
        self, target: DesiredState, observation: MemberObservation, *, later_s: float = 0
    ) -> tuple[Command, ...]:
        """Deliver a desired state and an observation, and return the commands."""
        self.now_ms += round(later_s * SECOND_MS)
        self.set_desired(target)
        return self.observe(observation)


def actions(commands: Iterable[Command]) -> list[tuple[str, int]]:
    """Return each command's name and number, and check that its reason is a sentence."""
    summary = []
    for command in commands:
        assert command.why.endswith(".")
        match command:
            case Start(index=index) | StopGracefully(index=index) | Kill(index=index):
                summary.append((type(command).__name__, index))
            case ScaleTo(order=request):
                summary.append(("ScaleTo", request.desired))
            case _:
                summary.append((type(command).__name__, 0))
    return summary


def test_missing_members_are_started_lowest_first() -> None:
    executor = Executor()

    commands = executor.decide(desired(3), members(1))

    assert actions(commands) == [("Start", 2), ("Start", 3)]
    assert executor.state.phase is ExecutorPhase.GROWING


def test_count_executor_gets_one_scale_request() -> None:
    commands = Executor(BY_NUMBER).decide(desired(3, 1, ready=[1]), MemberObservation(replicas=1))

    (command,) = commands
    assert isinstance(command, ScaleTo)
    assert command.order.desired == 3
    assert command.order.current == 1
    assert command.order.keep == (1,)


@pytest.mark.parametrize("rules", [RULES, BY_NUMBER])
def test_repeated_desired_state_is_idempotent(rules: ExecutionRules) -> None:
    executor = Executor(rules)
    first = executor.decide(desired(2), members(1))

    during = executor.set_desired(desired(2))
    for command in first:
        match command:
            case Start(index=index):
                executor.send(Started(index=index, now_ms=1, cause="done"))
            case ScaleTo(order=scale):
                executor.send(Scaled(desired=scale.desired, now_ms=1, cause="done"))
            case _:
                raise AssertionError(command)
    again = executor.decide(desired(2), members(1, 2), later_s=1)

    assert len(first) == 1
    assert during == ()
    assert again == ()
    assert executor.state.phase is ExecutorPhase.STEADY


@pytest.mark.parametrize("rules", [RULES, BY_NUMBER])
def test_members_that_must_serve_are_not_stopped(rules: ExecutionRules) -> None:
    executor = Executor(rules)

    by_floor = executor.decide(desired(2, 4), members(1, 2, 3, 4))
    by_ready = executor.decide(desired(2, 2, ready=[1, 4]), members(1, 2, 3, 4), later_s=1)

    assert by_floor == by_ready == ()
    assert "must keep serving" in executor.state.why


def test_drained_members_are_stopped_highest_first_one_at_a_time() -> None:
    executor = Executor()
    target = desired(2, 2, ready=[1, 2])

    first = executor.decide(target, members(1, 2, 3, 4))
    executor.send(Stopped(index=4, now_ms=0, cause="done"))
    waiting = executor.observe(members(1, 2, 3, 4, m4=InstanceState.STOPPING), later_s=10)
    second = executor.decide(target, members(1, 2, 3), later_s=1)
    executor.send(Stopped(index=3, now_ms=executor.now_ms, cause="done"))
    last = executor.decide(target, members(1, 2), later_s=1)

    assert actions(first) == [("StopGracefully", 4)]
    assert waiting == ()
    assert actions(second) == [("StopGracefully", 3)]
    assert last == ()
    assert executor.state.phase is ExecutorPhase.STEADY


def test_count_is_lowered_one_at_a_time() -> None:
    executor = Executor(BY_NUMBER)
    target = desired(2, 2, ready=[1, 2])

    first = executor.decide(target, members(1, 2, 3, 4))
    executor.send(Scaled(desired=3, now_ms=0, cause="done"))
    waiting = executor.observe(members(1, 2, 3, 4, m4=InstanceState.STOPPING), later_s=40)
    second = executor.decide(target, members(1, 2, 3), later_s=1)

    assert actions(first) == [("ScaleTo", 3)]
    assert waiting == ()
    assert actions(second) == [("ScaleTo", 2)]


@pytest.mark.parametrize("rules", [RULES, BY_NUMBER])
def test_unknown_outcome_triggers_an_observation_before_any_retry(
    rules: ExecutionRules,
) -> None:
    executor = Executor(rules)
    executor.decide(desired(2), members(1))

    on_timeout = executor.send(ActionTimedOut(index=2, words="late", now_ms=0, cause="done"))
    starting = executor.observe(members(1, 2, m2=InstanceState.STARTING), later_s=1)

    assert actions(on_timeout) == [("Observe", 0)]
    assert starting == ()


@pytest.mark.parametrize("rules", [RULES, BY_NUMBER])
def test_action_without_visible_effect_is_retried_only_after_a_delay(
    rules: ExecutionRules,
) -> None:
    executor = Executor(rules)
    executor.decide(desired(2), members(1))
    executor.send(ActionTimedOut(index=2, words="late", now_ms=0, cause="done"))

    early = executor.decide(desired(2), members(1), later_s=29)
    late = executor.decide(desired(2), members(1), later_s=1)

    assert early == ()
    assert len(late) == 1


def test_older_generation_is_rejected() -> None:
    executor = Executor()

    accepted = executor.set_desired(desired(4, generation=8))
    rejected = executor.set_desired(desired(2, generation=7))
    commands = executor.observe(members(1, 2, 3))

    assert actions(accepted) == [("SaveGeneration", 0), ("Observe", 0)]
    (rejection,) = rejected
    assert isinstance(rejection, ReportRejection)
    assert "Generation 7 is older than the applied generation 8" in rejection.why
    assert actions(commands) == [("Start", 4)]


def test_saved_generation_rejects_older_ones_after_a_restart() -> None:
    executor = Executor()
    executor.state = ExecutorState(generation=8)

    rejected = executor.set_desired(desired(2, generation=7))
    same = executor.set_desired(desired(2, generation=8))

    assert actions(rejected) == [("ReportRejection", 0), ("Observe", 0)]
    assert not any(isinstance(command, SaveGeneration) for command in same)


@pytest.mark.parametrize("rules", [RULES, BY_NUMBER])
@pytest.mark.parametrize("observation", [members(1), members(1, 2, 3, 4, 5)])
def test_nothing_is_started_or_stopped_without_a_desired_count(
    rules: ExecutionRules, observation: MemberObservation
) -> None:
    executor = Executor(rules)

    for target in (desired(None, 2), desired(0, 2), desired(3, 2, generation=None)):
        assert executor.decide(target, observation, later_s=1) == ()
        assert "unknown" in executor.state.why


def test_without_a_floor_members_are_only_added() -> None:
    executor = Executor()

    scaled_up = executor.decide(desired(3, None), members(1, 2))
    executor.send(Started(index=3, now_ms=0, cause="done"))
    unchanged = executor.decide(desired(1, None), members(1, 2, 3), later_s=1)

    assert actions(scaled_up) == [("Start", 3)]
    assert unchanged == ()
    assert "are unknown" in executor.state.why


def test_floor_counts_only_if_all_members_have_reported() -> None:
    executor = Executor()

    some_reported = executor.decide(desired(2, 2, ready=[1, 2], reporting=3), members(1, 2, 3, 4))
    all_reported = executor.decide(
        desired(2, 2, ready=[1, 2], reporting=4), members(1, 2, 3, 4), later_s=1
    )
    unchecked = Executor(replace(RULES, checks_members=False))
    without_check = unchecked.decide(desired(2, 2, ready=[1, 2], reporting=3), members(1, 2, 3, 4))

    assert some_reported == ()
    assert actions(all_reported) == actions(without_check) == [("StopGracefully", 4)]


@pytest.mark.parametrize(("reporting", "expected"), [(2, [("ScaleTo", 3)]), (1, [])])
def test_member_that_never_started_need_not_report(reporting, expected) -> None:
    observation = replace(members(1, 2, 3, 4), unstarted=2)

    commands = Executor(BY_NUMBER).decide(
        desired(2, 2, reporting=reporting), observation, later_s=1
    )

    assert actions(commands) == expected


def test_desired_state_expires_without_updates() -> None:
    executor = Executor()
    executor.set_desired(desired(5))

    commands = executor.observe(members(1), later_s=61)

    assert commands == ()
    assert "no update for 60 s" in executor.state.why


def test_bounds_apply_but_do_not_stop_serving_members_above_them() -> None:
    executor = Executor(replace(RULES, least=2, most=3))

    low = executor.decide(desired(1), members(1))
    executor.send(Started(index=2, now_ms=0, cause="done"))
    above = executor.decide(desired(9, 4, ready=[4]), members(1, 2, 3, 4), later_s=1)

    assert actions(low) == [("Start", 2)]
    assert above == ()
    assert "bounds.max" in executor.state.why


def test_member_is_killed_only_if_force_is_configured() -> None:
    target = desired(1, 1, ready=[1])
    stopping = members(1, 2, m2=InstanceState.STOPPING)
    graceful, forcing = Executor(), Executor(replace(RULES, force_after_ms=40_000))

    for executor in (graceful, forcing):
        executor.decide(target, members(1, 2))
        executor.send(Stopped(index=2, now_ms=0, cause="done"))
    waits = [executor.decide(target, stopping, later_s=39) for executor in (graceful, forcing)]
    overdue = graceful.decide(target, stopping, later_s=60)
    killed = forcing.decide(target, stopping, later_s=1)
    forcing.send(Stopped(index=2, now_ms=forcing.now_ms, cause="done"))
    after = forcing.decide(target, stopping, later_s=10)

    assert waits == [(), ()]
    assert overdue == after == ()
    assert "still running" in graceful.state.why
    assert actions(killed) == [("Kill", 2)]


def test_failed_kill_is_retried_unless_the_member_must_serve_again() -> None:
    executor = Executor(replace(RULES, force_after_ms=30_000))
    stopping = members(1, 2, m2=InstanceState.STOPPING)
    executor.decide(desired(1, 1), members(1, 2))
    executor.send(Stopped(index=2, now_ms=0, cause="done"))

    first = executor.decide(desired(1, 1), stopping, later_s=30)
    executor.send(ActionFailed(index=2, words="no", now_ms=executor.now_ms, cause="done"))
    spared = executor.decide(desired(1, 2, ready=[1, 2]), stopping, later_s=20)
    again = executor.decide(desired(1, 1), stopping, later_s=20)

    assert actions(first) == actions(again) == [("Kill", 2)]
    assert spared == ()


def test_member_needed_again_while_stopping_is_started_after_it_exits() -> None:
    executor = Executor()
    executor.decide(desired(1, 1), members(1, 2))
    executor.send(Stopped(index=2, now_ms=0, cause="done"))

    during = executor.decide(desired(2, 1), members(1, 2, m2=InstanceState.STOPPING), later_s=1)
    after = executor.decide(desired(2, 1), members(1), later_s=1)

    assert during == ()
    assert actions(after) == [("Start", 2)]


def test_stop_without_effect_is_retried() -> None:
    executor = Executor()
    executor.decide(desired(1, 1), members(1, 2))
    executor.send(ActionFailed(index=2, words="no", now_ms=0, cause="done"))

    early = executor.decide(desired(1, 1), members(1, 2), later_s=1)
    late = executor.decide(desired(1, 1), members(1, 2), later_s=5)
    executor.send(ActionTimedOut(index=2, words="late", now_ms=executor.now_ms, cause="done"))
    unknown = executor.decide(desired(1, 1), members(1, 2), later_s=31)

    assert early == ()
    assert actions(late) == actions(unknown) == [("StopGracefully", 2)]


def test_stop_waits_for_another_member_that_is_stopping() -> None:
    executor = Executor()

    commands = executor.decide(desired(1, 1), members(1, 2, 3, m2=InstanceState.STOPPING))

    assert commands == ()
    assert "member 2" in executor.state.why


def test_crash_looping_member_is_restarted_with_exponential_backoff() -> None:
    executor = Executor()
    at_s = []

    for second in range(200):
        if executor.decide(desired(2), members(1), later_s=1):
            at_s.append(second)
            executor.send(Started(index=2, now_ms=executor.now_ms, cause="done"))

    gaps = [after - before for before, after in pairwise(at_s)]
    assert gaps == [5, 10, 20, 40, 80]


def test_gap_is_filled_before_any_member_is_stopped() -> None:
    executor = Executor()

    commands = executor.decide(desired(3), members(1, 3, 4))

    assert actions(commands) == [("Start", 2)]


def test_starts_per_observation_are_bounded() -> None:
    executor = Executor(replace(RULES, most=40))

    commands = executor.decide(desired(40), members())

    assert actions(commands) == [("Start", index) for index in range(1, 17)]


def test_serving_member_that_crashes_is_restarted_even_during_scale_down() -> None:
    executor = Executor()
    executor.decide(desired(2, 4, ready=[1, 2, 4]), members(1, 2, 3, 4))

    commands = executor.decide(desired(2, 4, ready=[1, 2, 4]), members(1, 2, 3), later_s=1)
    executor.send(Started(index=4, now_ms=executor.now_ms, cause="done"))
    recovering = executor.decide(desired(2, 2, ready=[1, 2]), members(1, 2, 3, 4), later_s=1)
    settled = executor.decide(desired(2, 2, ready=[1, 2]), members(1, 2, 3, 4), later_s=60)

    assert actions(commands) == [("Start", 4)]
    assert recovering == ()
    assert actions(settled) == [("StopGracefully", 4)]


def test_failed_observation_causes_no_action_and_is_retried() -> None:
    executor = Executor()
    executor.set_desired(desired(3))

    on_failure = executor.send(ObservationFailed(words="it is away.", now_ms=0, cause="look"))
    again = executor.send(Tick(now_ms=1000, cause="clock"))
    twice = executor.send(Tick(now_ms=1001, cause="clock"))

    assert on_failure == twice == ()
    assert actions(again) == [("Observe", 0)]
    assert "it is away." in executor.state.why


def test_observation_requested_before_an_action_finished_is_stale() -> None:
    executor = Executor()
    executor.decide(desired(2), members(1))
    executor.send(Started(index=2, now_ms=500, cause="done"))

    stale = MembersObserved(observation=members(1), asked_ms=400, now_ms=600, cause="look")
    commands = executor.send(stale)

    assert commands == (Observe(commands[0].why),)


def test_recently_started_member_is_stopped_after_a_backoff() -> None:
    executor = Executor()
    executor.decide(desired(2), members(1))
    executor.send(Started(index=2, now_ms=0, cause="done"))
    executor.decide(desired(2), members(1, 2), later_s=1)

    early = executor.decide(desired(1), members(1, 2), later_s=1)
    why = executor.state.why
    late = executor.decide(desired(1), members(1, 2), later_s=4)

    assert early == ()
    assert "backing off" in why
    assert actions(late) == [("StopGracefully", 2)]


UNKNOWN = DesiredState(why="no member reports")


@pytest.mark.parametrize(
    ("rules", "expected"),
    [(RULES, [("Start", 1), ("Start", 2), ("Start", 3)]), (BY_NUMBER, [("ScaleTo", 3)])],
)
@pytest.mark.parametrize(("least", "saved"), [(3, 0), (1, 3)], ids=["cold start", "host restart"])
def test_unknown_count_starts_the_minimum_and_the_members_that_ran_before(
    rules: ExecutionRules, expected: list[tuple[str, int]], least: int, saved: int
) -> None:
    executor = Executor(replace(rules, least=least))
    executor.state = ExecutorState(last_count=saved)

    assert actions(executor.decide(UNKNOWN, members())) == expected


def test_unknown_count_restarts_a_draining_member_but_not_a_drained_one() -> None:
    executor = Executor()
    executor.decide(desired(5, 5), members(1, 2, 3, 4, 5))
    executor.decide(desired(2, 3, ready=[1, 2, 3]), members(1, 2, 3, 4), later_s=1)
    executor.send(Stopped(index=4, now_ms=executor.now_ms, cause="done"))

    commands = executor.decide(UNKNOWN, members(1, 2), later_s=1)

    assert actions(commands) == [("Start", 3)]


def test_restored_members_get_time_to_declare_their_state() -> None:
    executor = Executor()
    executor.state = ExecutorState(last_count=2)
    executor.decide(UNKNOWN, members(1))
    executor.send(Started(index=2, now_ms=0, cause="done"))
    executor.observe(members(1, 2))

    early = executor.decide(desired(1, 1, ready=[1]), members(1, 2), later_s=30)
    late = executor.decide(desired(1, 1, ready=[1]), members(1, 2), later_s=30)

    assert early == ()
    assert actions(late) == [("StopGracefully", 2)]


def test_member_that_was_started_by_hand_is_not_started_again_until_it_exits() -> None:
    executor = Executor()
    by_hand = replace(desired(2), alive=frozenset({1, 2}))

    assert executor.decide(by_hand, members(1)) == ()
    assert "Not starting member 2" in executor.state.why
    assert executor.decide(UNKNOWN, members(1), later_s=1) == ()
    exited = executor.decide(replace(by_hand, alive=frozenset({1})), members(1), later_s=1)
    assert actions(exited) == [("Start", 2)]


def test_crashed_member_is_restarted_although_the_source_still_shows_it() -> None:
    executor = Executor()
    target = replace(desired(2), alive=frozenset({1, 2}))
    executor.decide(target, members(1, 2))

    assert actions(executor.decide(target, members(1), later_s=1)) == [("Start", 2)]


def test_member_that_stays_down_does_not_keep_the_drained_ones() -> None:
    executor = Executor()
    target = desired(3, 3, ready=[1, 2, 3])
    executor.decide(target, members(1, 3, 4))
    executor.send(ActionFailed(index=2, words="It broke.", now_ms=0, cause="done"))

    commands = executor.decide(target, members(1, 3, 4), later_s=1)

    assert actions(commands) == [("StopGracefully", 4)]
