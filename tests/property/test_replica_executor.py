"""Per-member executors with failed, hung and delayed operations.

No member starts twice or stops while needed, members stop one at a time, and the count converges.
"""

from collections import deque
from collections.abc import Sequence

from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, precondition, rule

from springtide.replicas.engine.executor import (
    ActionFailed,
    ActionTimedOut,
    Command,
    DesiredState,
    DesiredStateRead,
    Event,
    ExecutionRules,
    ExecutorAction,
    ExecutorPhase,
    ExecutorState,
    Kill,
    MembersObserved,
    ObservationFailed,
    Observe,
    ScaleTo,
    Start,
    Started,
    StopGracefully,
    Stopped,
    Tick,
    step,
)
from springtide.replicas.model.execution import InstanceState, MemberInstance, MemberObservation
from tests.support.sampling import examples

REPLICAS_MAX = 4
SETTLE_S = 30
ROUNDS_MAX = 300
INDEXES = st.integers(1, REPLICAS_MAX)
FAULTS = st.sampled_from(["fails", "hangs", "acts and hangs", "acts late", "is blind"])
COMMANDS_MAX = 100
RULES = ExecutionRules(
    least=1, most=REPLICAS_MAX, settle_ms=SETTLE_S * 1000, force_after_ms=90_000, grace_ms=30_000
)


class World:
    """Actual members and the latest set of protected ones."""

    def __init__(self) -> None:
        self.now_s = 0
        self.members: dict[int, InstanceState] = {}
        self.serving: set[int] = set()
        self.late: list[tuple[int, int]] = []
        self.desired = DesiredState()

    def start(self, index: int) -> None:
        """Start a member, which must not exist yet."""
        assert index not in self.members, f"{index} is started twice"
        self.members[index] = InstanceState.STARTING
        self.serving.add(index)

    def check_stop(self, index: int) -> None:
        """Check that a stop request spares protected members."""
        desired = self.desired
        assert desired.expect is not None, "it is unknown how many are wanted"
        assert desired.floor is not None, "it is unknown who must serve"
        assert desired.ready is not None, "it is unknown who must serve"
        assert index > desired.floor, f"{index} is protected by the floor"
        assert index not in desired.ready, f"{index} must serve"
        assert index not in self.serving, f"{index} has not drained"
        others = {
            member for member, state in self.members.items() if state is InstanceState.STOPPING
        }
        assert not others - {index}, "two stop at a time"
        assert index == max(self.members), f"{index} is not the highest"

    def stop(self, index: int) -> None:
        if index in self.members:
            self.members[index] = InstanceState.STOPPING

    def end(self, index: int) -> None:
        self.members.pop(index, None)
        self.serving.discard(index)

    def advance(self, seconds: int) -> None:
        """Advance time, completing starts and delayed operations."""
        self.now_s += seconds
        due = [index for at_s, index in self.late if at_s <= self.now_s]
        self.late = [entry for entry in self.late if entry[0] > self.now_s]
        for index in due:
            self.start(index)
        for index, state in self.members.items():
            if state is InstanceState.STARTING:
                self.members[index] = InstanceState.RUNNING

    def observation(self) -> MemberObservation:
        nodes = [
            MemberInstance(id=str(index), index=index, state=state)
            for index, state in sorted(self.members.items())
        ]
        return MemberObservation(replicas=len(nodes), nodes=tuple(nodes))


class Executors(RuleBasedStateMachine):
    """One executor and its members; injected faults hit the next actions."""

    def __init__(self) -> None:
        super().__init__()
        self.world = World()
        self.state = ExecutorState()
        self.generation = 1
        self.expect = 1
        self.faults: deque[str] = deque()

    @rule(
        expect=INDEXES,
        unknown=st.sampled_from(["", "low S", "E", "S"]),
        is_newer=st.booleans(),
        after_s=st.sampled_from([0, 10]),
    )
    def set_desired(self, expect: int, unknown: str, is_newer: bool, after_s: int) -> None:  # noqa: FBT001
        self.world.advance(after_s)
        self.generation += is_newer
        self.expect = expect
        self.send_desired_state(unknown)

    @rule()
    def send_outdated_desired_state(self) -> None:
        before = self.state
        desired = DesiredState(generation=self.generation - 1, expect=1, floor=0, ready=frozenset())

        self.dispatch(DesiredStateRead(wish=desired, now_ms=self.now_ms, cause="wish"))

        if before.generation > self.generation - 1:
            assert self.state.wish == before.wish

    @rule(index=INDEXES)
    def drain(self, index: int) -> None:
        self.world.serving -= set(range(max(index, self.expect + 1), REPLICAS_MAX + 1))

    @rule(index=INDEXES)
    def crash(self, index: int) -> None:
        self.world.end(index)

    @rule(seconds=st.integers(1, 40))
    def wait(self, seconds: int) -> None:
        self.world.advance(seconds)
        self.dispatch(Tick(now_ms=self.now_ms, cause="clock"))

    @rule(index=INDEXES)
    def exit(self, index: int) -> None:
        if self.world.members.get(index) is InstanceState.STOPPING:
            self.world.end(index)

    @rule(fault=FAULTS)
    def inject_fault(self, fault: str) -> None:
        self.faults.append(fault)

    @precondition(lambda self: not self.world.late)
    @rule()
    def restart(self) -> None:
        self.state = ExecutorState(generation=self.state.generation)

    def teardown(self) -> None:
        self.faults.clear()
        for _ in range(ROUNDS_MAX):
            self.world.advance(10)
            for index, state in list(self.world.members.items()):
                if index > self.expect:
                    self.world.serving.discard(index)
                if state is InstanceState.STOPPING:
                    self.world.end(index)
            self.send_desired_state("")
        assert set(self.world.members) == set(range(1, self.expect + 1)), self.state
        assert self.state.phase is ExecutorPhase.STEADY

    @property
    def now_ms(self) -> int:
        return self.world.now_s * 1000

    def send_desired_state(self, unknown: str) -> None:
        serving = frozenset(self.world.serving)
        is_floor_known = unknown != "S"
        floor = 0 if unknown == "low S" else max(serving, default=0)
        self.world.desired = DesiredState(
            generation=self.generation,
            expect=None if unknown == "E" else self.expect,
            floor=floor if is_floor_known else None,
            ready=serving if is_floor_known else None,
            spoken=len(self.world.members),
        )
        self.dispatch(DesiredStateRead(wish=self.world.desired, now_ms=self.now_ms, cause="wish"))

    def dispatch(self, event: Event) -> None:
        events = deque([event])
        for _ in range(COMMANDS_MAX):
            if not events:
                return
            self.state, commands = step(RULES, self.state, events.popleft())
            self.check(commands)
            events += [
                result for command in commands if (result := self.perform(command)) is not None
            ]
        raise AssertionError("it never comes to rest")

    def check(self, commands: Sequence[Command]) -> None:
        """Check that no member is started twice and that every command has a reason."""
        indexes = [command.index for command in commands if isinstance(command, Start)]
        assert len(indexes) == len(set(indexes))
        assert all(command.why.endswith(".") for command in commands)
        assert self.state.why.endswith(".")

    def perform(self, command: Command) -> Event | None:
        match command:
            case Observe():
                return self.observe()
            case Start() | StopGracefully() | Kill() | ScaleTo():
                return self.execute(command)
            case _:
                return None

    def observe(self) -> Event:
        now_ms = self.now_ms
        if self.faults and self.faults[0] == "is blind":
            self.faults.popleft()
            return ObservationFailed(words="It is dark.", now_ms=now_ms, cause="look")
        observation = self.world.observation()
        return MembersObserved(
            observation=observation, asked_ms=now_ms, now_ms=now_ms, cause="look"
        )

    def execute(self, action: ExecutorAction) -> Event:
        assert not isinstance(action, ScaleTo)
        index, now_ms = action.index, self.now_ms
        if not isinstance(action, Start):
            self.world.check_stop(index)
        fault = self.faults.popleft() if self.faults else ""
        match fault:
            case "fails":
                return ActionFailed(index=index, words="It broke.", now_ms=now_ms, cause="done")
            case "hangs" | "is blind":
                pass
            case "acts late" if isinstance(action, Start):
                assert index not in self.world.members
                self.world.late.append((self.world.now_s + SETTLE_S - 1, index))
            case _:
                self.act(action)
        if fault:
            return ActionTimedOut(index=index, words="It hung.", now_ms=now_ms, cause="done")
        done = Started if isinstance(action, Start) else Stopped
        return done(index=index, now_ms=now_ms, cause="done")

    def act(self, action: ExecutorAction) -> None:
        match action:
            case Start(index=index):
                self.world.start(index)
            case StopGracefully(index=index):
                self.world.stop(index)
            case Kill(index=index):
                self.world.end(index)
            case _:
                raise AssertionError(action)


Executors.TestCase.settings = settings(max_examples=examples(150), stateful_step_count=40)
TestExecutors = Executors.TestCase
